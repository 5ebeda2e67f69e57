#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "host/core/call/call_question.hpp"
#include "host/core/rules/job_machine.hpp"
#include "host/core/runtime/batch.hpp"
#include "host/core/runtime/host.hpp"

// Nothing calls these functions. They make a precompiled header instantiate the copies and moves of
// the large variants, which most units would otherwise compile again. A type that is missing here
// only costs compile time.
namespace stepd::shared_instantiations {

template <class Value>
void use_moves(Value (*make)()) {
  std::vector<Value> values;
  values.reserve(1);
  values.push_back(make());
  values.clear();
  values = std::vector<Value>{};
  std::optional<Value> maybe;
  maybe = make();
  auto moved = std::move(maybe);
  maybe = std::move(moved);
}

template <class Value>
void use_copies(const Value& value, std::vector<Value>& values, std::optional<Value>& maybe) {
  use_moves<Value>(nullptr);
  auto copies = values;
  copies.push_back(value);
  values = copies;
  auto copy = maybe;
  copy = value;
  maybe = copy;
}

template <class... Value>
void instantiate_moves() {
  (static_cast<void>(&use_moves<Value>), ...);
}

template <class... Value>
void instantiate_copies() {
  (static_cast<void>(&use_copies<Value>), ...);
}

inline void instantiate_all(engine::Turn& turn, runtime::Batch& batch,
                            storage::BatchResult& result) {
  instantiate_copies<std::string, engine::Entry, engine::Posting, engine::StepState,
                     engine::JobState, engine::JobDefinition, engine::NewJob, engine::Change,
                     engine::LoadedJob, engine::Outcome>();
  instantiate_moves<engine::Event, engine::CommitEffect, engine::StoreRequest, engine::JobEvent,
                    engine::Decision, runtime::Reply>();
  turn = engine::Turn{};
  batch = runtime::Batch{};
  result = storage::BatchResult{};
}

}  // namespace stepd::shared_instantiations
