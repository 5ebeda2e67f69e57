#pragma once

#include <mutex>
#include <optional>

#include "host/core/runtime/host.hpp"
#include "host/core/values/large_values.hpp"
#include "storage/store.hpp"

namespace stepd::http::testing {

/// The part of a reader that has no definitions and no large values; end-to-end tests cover those.
class ReaderWithoutDefinitions : public storage::Reader {
 public:
  std::vector<storage::ChildLine> busy_children(storage::StepOfJob, engine::TimePoint) override {
    return {};
  }
  std::optional<std::string> pieces(const std::string&, engine::PieceOwner,
                                    std::string_view) override {
    return {};
  }
  std::vector<bool> has_pieces(engine::PieceOwner, std::string_view digests) override {
    return std::vector<bool>(digests.size() / engine::digest_bytes);
  }
  std::vector<storage::StateLine> instance_states(const storage::InstanceFilter&,
                                                  const std::optional<storage::InstancePlace>&,
                                                  std::size_t) override {
    return {};
  }
  std::optional<storage::StateLine> instance_state(const std::string&,
                                                   const storage::InstancePlace&) override {
    return {};
  }
  std::uint64_t definitions_revision() override { return 0; }
  std::vector<engine::StoredDefinition> definitions(const std::string&,
                                                    engine::DefinitionKind) override {
    return {};
  }
  std::optional<engine::StoredDefinition> definition(const engine::DefinitionKey&) override {
    return {};
  }
  std::optional<storage::Duplicate> job_of_key(const std::string&, const engine::SubmitKey&,
                                               engine::TimePoint) override {
    return {};
  }
  std::vector<engine::StoredDefinition> definitions_of_kind(engine::DefinitionKind) override {
    return {};
  }
  std::vector<engine::StoredDefinition> due_schedules(engine::TimePoint, std::size_t) override {
    return {};
  }
  std::vector<engine::ScheduleTrouble> schedule_troubles() override { return {}; }
  std::optional<engine::SemaphorePolicy> policy(const engine::SemaphoreOwner&) override {
    return {};
  }
  std::optional<storage::Semaphore> semaphore(const storage::SemaphoreName&) override { return {}; }
  std::vector<storage::Semaphore> key_semaphores(const engine::SemaphoreOwner&,
                                                 const std::optional<std::string>&,
                                                 std::size_t) override {
    return {};
  }
  std::vector<storage::Semaphore> open_breakers(std::size_t) override { return {}; }
  std::vector<engine::Permit> waiters(const storage::SemaphoreName&, std::size_t) override {
    return {};
  }
  std::vector<engine::Permit> holders(const storage::SemaphoreName&, std::size_t) override {
    return {};
  }
  std::optional<engine::TimePoint> next_admission() override { return {}; }
};

/// The part of a fake host that refuses to change definitions or their breakers, and to store
/// pieces.
class HostWithoutDefinitions : public runtime::Host {
 public:
  runtime::EventAnswer try_breakers(std::vector<engine::BreakerName>) override {
    return runtime::NotStored{"this host has no breakers"};
  }
  runtime::EventAnswer define(engine::DefinitionEdit) override {
    return runtime::NotStored{"this host stores no definitions"};
  }
  runtime::EventAnswer edit_instance(engine::InstanceEdited) override {
    return runtime::NotStored{"this host stores no instances"};
  }
  values::LargeValues& large_values() override {
    std::call_once(has_large_values_, [this] { large_values_.emplace(reader()); });
    return large_values_.value();  // NOLINT(bugprone-unchecked-optional-access): it is set above
  }
  void store_pieces(std::span<const engine::NewPieces> pieces) override {
    if (pieces.empty()) return;
    throw storage::StoreError(storage::StoreError::Kind::refused, "this host stores no pieces");
  }

 private:
  std::once_flag has_large_values_;
  std::optional<values::LargeValues> large_values_;
};

}  // namespace stepd::http::testing
