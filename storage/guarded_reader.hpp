#pragma once

#include <functional>
#include <utility>

#include "storage/store.hpp"

namespace stepd::storage {

/// Passes each read on to another reader, after calling a guard, which may wait or throw.
class GuardedReader final : public Reader {
 public:
  /// The reader is borrowed.
  GuardedReader(Reader& reader, std::function<void()> guard)
      : reader_(reader), guard_(std::move(guard)) {}

  std::optional<engine::SemaphorePolicy> policy(const engine::SemaphoreOwner& owner) override {
    return read().policy(owner);
  }
  std::optional<Semaphore> semaphore(const SemaphoreName& name) override {
    return read().semaphore(name);
  }
  std::vector<Semaphore> key_semaphores(const engine::SemaphoreOwner& owner,
                                        const std::optional<std::string>& after,
                                        std::size_t limit) override {
    return read().key_semaphores(owner, after, limit);
  }
  std::vector<Semaphore> open_breakers(std::size_t limit) override {
    return read().open_breakers(limit);
  }
  std::vector<engine::Permit> waiters(const SemaphoreName& name, std::size_t limit) override {
    return read().waiters(name, limit);
  }
  std::vector<engine::Permit> holders(const SemaphoreName& name, std::size_t limit) override {
    return read().holders(name, limit);
  }
  std::optional<engine::TimePoint> next_admission() override { return read().next_admission(); }
  std::vector<JobLine> page(const JobFilter& filter, std::optional<JobId> before,
                            std::size_t limit) override {
    return read().page(filter, before, limit);
  }
  FoundJobs search(const JobSearch& search) override { return read().search(search); }
  std::optional<std::string> pieces(const std::string& tenant, engine::PieceOwner owner,
                                    std::string_view digests) override {
    return read().pieces(tenant, owner, digests);
  }
  std::vector<bool> has_pieces(engine::PieceOwner owner, std::string_view digests) override {
    return read().has_pieces(owner, digests);
  }
  std::optional<LoadedJob> find(JobId id) override { return read().find(id); }
  std::vector<engine::StoredRow> journal(JobId id, std::uint64_t after,
                                         std::size_t limit) override {
    return read().journal(id, after, limit);
  }
  std::vector<engine::StepBlob> blobs(JobId id, engine::StepIndex step) override {
    return read().blobs(id, step);
  }
  std::vector<ChildLine> children(JobId parent, const std::optional<ChildPlace>& after,
                                  std::size_t limit) override {
    return read().children(parent, after, limit);
  }
  std::optional<ChildLine> child(JobId parent, const ChildPlace& place) override {
    return read().child(parent, place);
  }
  std::vector<ChildLine> settled_children(JobId parent, engine::StepIndex step, std::uint32_t after,
                                          std::size_t limit) override {
    return read().settled_children(parent, step, after, limit);
  }
  std::vector<JobId> unsettled_children(JobId parent, engine::StepIndex step) override {
    return read().unsettled_children(parent, step);
  }
  std::vector<ChildLine> busy_children(StepOfJob step, TimePoint now) override {
    return read().busy_children(step, now);
  }
  std::optional<JobId> troubled_body(JobId outermost) override {
    return read().troubled_body(outermost);
  }
  std::vector<EventLine> events(const EventFilter& filter,
                                std::optional<engine::EventNumber> before,
                                std::size_t limit) override {
    return read().events(filter, before, limit);
  }
  std::vector<MessageLine> messages(const MessageFilter& filter,
                                    std::optional<engine::EventNumber> before,
                                    std::size_t limit) override {
    return read().messages(filter, before, limit);
  }
  std::optional<MessageLine> message(const std::string& tenant, const std::string& id) override {
    return read().message(tenant, id);
  }
  std::vector<LetterLine> letters(const std::string& tenant, const std::string& message,
                                  std::size_t limit) override {
    return read().letters(tenant, message, limit);
  }
  std::vector<LetterLine> open_letters(JobId instance, std::size_t limit) override {
    return read().open_letters(instance, limit);
  }
  std::vector<LetterLine> dead_letters(const LetterFilter& filter,
                                       std::optional<engine::EventNumber> before,
                                       std::size_t limit) override {
    return read().dead_letters(filter, before, limit);
  }
  std::optional<LetterLine> dead_letter(const std::string& tenant,
                                        engine::EventNumber number) override {
    return read().dead_letter(tenant, number);
  }
  std::vector<InstanceLine> instances(const InstanceFilter& filter,
                                      const std::optional<InstancePlace>& after,
                                      std::size_t limit) override {
    return read().instances(filter, after, limit);
  }
  std::optional<InstanceLine> instance(const std::string& tenant,
                                       const InstancePlace& place) override {
    return read().instance(tenant, place);
  }
  std::vector<StateLine> instance_states(const InstanceFilter& filter,
                                         const std::optional<InstancePlace>& after,
                                         std::size_t limit) override {
    return read().instance_states(filter, after, limit);
  }
  std::optional<StateLine> instance_state(const std::string& tenant,
                                          const InstancePlace& place) override {
    return read().instance_state(tenant, place);
  }
  std::vector<engine::Subscription> subscriptions() override { return read().subscriptions(); }
  std::uint64_t definitions_revision() override { return read().definitions_revision(); }
  std::vector<engine::StoredDefinition> definitions(const std::string& tenant,
                                                    engine::DefinitionKind kind) override {
    return read().definitions(tenant, kind);
  }
  std::vector<engine::StoredDefinition> definitions_of_kind(engine::DefinitionKind kind) override {
    return read().definitions_of_kind(kind);
  }
  std::vector<engine::StoredDefinition> due_schedules(TimePoint until, std::size_t limit) override {
    return read().due_schedules(until, limit);
  }
  std::vector<engine::ScheduleTrouble> schedule_troubles() override {
    return read().schedule_troubles();
  }
  std::optional<engine::StoredDefinition> definition(const engine::DefinitionKey& key) override {
    return read().definition(key);
  }
  std::optional<Duplicate> job_of_key(const std::string& tenant, const engine::SubmitKey& key,
                                      TimePoint now) override {
    return read().job_of_key(tenant, key, now);
  }
  std::vector<DerivedLine> derived(JobId origin, std::size_t limit) override {
    return read().derived(origin, limit);
  }
  std::optional<JobId> undo_of(JobId origin) override { return read().undo_of(origin); }
  std::vector<Count> counts() override { return read().counts(); }
  Facts facts() override { return read().facts(); }
  std::vector<TenantLine> tenants(const std::string& after, std::size_t limit) override {
    return read().tenants(after, limit);
  }
  std::optional<JobId> oldest_unsettled() override { return read().oldest_unsettled(); }

 private:
  Reader& read() {
    guard_();
    return reader_;
  }

  Reader& reader_;
  const std::function<void()> guard_;
};

}  // namespace stepd::storage
