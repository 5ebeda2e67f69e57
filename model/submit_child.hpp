#pragma once

#include <chrono>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "model/call_request.hpp"
#include "model/definition.hpp"
#include "model/flow.hpp"
#include "model/names.hpp"

/// A child of one step submits the job of `flow.submit` or `call.submit` (H8).
namespace stepd::engine {

/// The child is not validated, because the references and secrets belong to the submitted job.
[[nodiscard]] inline std::shared_ptr<const JobDefinition> submit_child(const CallRequest& call,
                                                                       std::string_view job) {
  JobDefinition child{.name = call.is_function ? call.step : std::string(submit_step_type),
                      .tenant = call.tenant};
  child.steps.push_back({.id = "submit",
                         .type = std::string(submit_step_type),
                         .args = text::JsonText(std::string(job)),
                         .snapshot = StepTypeSnapshot{.retry = {.max = std::chrono::seconds(10)}}});
  return std::make_shared<const JobDefinition>(std::move(child));
}

/// Names the child for the call's job of this number, counted from 1.
[[nodiscard]] inline std::string submit_key(Phase phase, std::size_t number) {
  return std::string(name_of(phase)) + "/submit/" + std::to_string(number);
}

/// Unlike a function's operation, the child of `call.submit` is no body.
[[nodiscard]] inline bool submits_for_call(const JobDefinition& child) {
  return !child.enclosure && child.steps.size() == 1 &&
         child.steps.front().type == submit_step_type;
}

}  // namespace stepd::engine
