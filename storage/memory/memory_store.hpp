#pragma once

#include <mutex>
#include <set>

#include "storage/backlogs.hpp"
#include "storage/claim_order.hpp"
#include "storage/memory/memory_record.hpp"
#include "storage/store.hpp"

namespace stepd::storage {

/// A store that lives as long as its process: for simulations and tests, and the yardstick of what
/// the other backends do. It keeps the encoded bytes as they would. Store and Reader in one: the
/// writing side is one thread's, the reading side any thread's.
class MemoryStore final : public Store, public Reader, public JobLogWriter, public JobLogReader {
 public:
  MemoryStore() = default;
  /// What a crash leaves behind: the record alone, without what this process knew beside it.
  explicit MemoryStore(MemoryRecord record) : record_(std::move(record)) {}

  /// What is committed. Any thread.
  [[nodiscard]] MemoryRecord snapshot() const;

  using Store::acquire;
  [[nodiscard]] Epoch acquire(engine::StoreName name) override;
  [[nodiscard]] std::vector<engine::Era> eras() override;
  [[nodiscard]] engine::StoreName lineage() override;
  using Store::commit;
  [[nodiscard]] BatchResult commit(Epoch epoch, std::span<const NewJob> submits,
                                   std::span<const Change> changes,
                                   std::span<const Posting> postings) override;
  [[nodiscard]] BatchResult commit_with_logs(Epoch epoch, std::span<const LogChunk> chunks,
                                             std::span<const NewJob> submits,
                                             std::span<const Change> changes,
                                             std::span<const Posting> postings) override;
  void keep_pieces(Epoch epoch, std::span<const Piece> pieces, TimePoint now) override;
  bool open_bundle(Epoch epoch, engine::EventNumber up_to) override;
  [[nodiscard]] std::optional<engine::EventNumber> last_bundled() override;
  using Store::claim;
  [[nodiscard]] Claim claim(Epoch epoch, TimePoint now, const engine::ClaimJobs& ask) override;
  [[nodiscard]] std::optional<LoadedJob> load(Epoch epoch, JobId id) override;
  [[nodiscard]] std::vector<engine::StepRecords> step_records(
      std::span<const StepOfJob> steps) override;
  void move_waits(Epoch epoch, TimePoint now, engine::Duration leap) override;
  std::size_t offer(Epoch epoch, const std::set<std::string>& types, TimePoint now,
                    std::size_t limit) override;
  std::size_t expire(Epoch epoch, const Expiry& expiry, std::size_t limit) override;
  bool tidy(Lull /*lull*/) override { return false; }
  [[nodiscard]] JobId highest_id() override;

  [[nodiscard]] std::vector<JobLine> page(const JobFilter& filter, std::optional<JobId> before,
                                          std::size_t limit) override;
  [[nodiscard]] FoundJobs search(const JobSearch& search) override;
  [[nodiscard]] std::optional<LoadedJob> find(JobId id) override;
  [[nodiscard]] std::vector<engine::StoredRow> journal(JobId id, std::uint64_t after,
                                                       std::size_t limit) override;
  [[nodiscard]] std::vector<engine::StepBlob> blobs(JobId id, engine::StepIndex step) override;
  [[nodiscard]] std::vector<ChildLine> children(JobId parent,
                                                const std::optional<ChildPlace>& after,
                                                std::size_t limit) override;
  [[nodiscard]] std::optional<ChildLine> child(JobId parent, const ChildPlace& place) override;
  [[nodiscard]] std::vector<ChildLine> settled_children(JobId parent, engine::StepIndex step,
                                                        std::uint32_t after,
                                                        std::size_t limit) override;
  [[nodiscard]] std::optional<JobId> troubled_body(JobId outermost) override;
  [[nodiscard]] std::vector<JobId> unsettled_children(JobId parent,
                                                      engine::StepIndex step) override;
  [[nodiscard]] std::vector<ChildLine> busy_children(StepOfJob step, TimePoint now) override;
  [[nodiscard]] std::vector<EventLine> events(const EventFilter& filter,
                                              std::optional<engine::EventNumber> before,
                                              std::size_t limit) override;
  [[nodiscard]] std::vector<MessageLine> messages(const MessageFilter& filter,
                                                  std::optional<engine::EventNumber> before,
                                                  std::size_t limit) override;
  [[nodiscard]] std::optional<MessageLine> message(const std::string& tenant,
                                                   const std::string& id) override;
  [[nodiscard]] std::vector<LetterLine> letters(const std::string& tenant,
                                                const std::string& message,
                                                std::size_t limit) override;
  [[nodiscard]] std::vector<LetterLine> open_letters(JobId instance, std::size_t limit) override;
  [[nodiscard]] std::vector<LetterLine> dead_letters(const LetterFilter& filter,
                                                     std::optional<engine::EventNumber> before,
                                                     std::size_t limit) override;
  [[nodiscard]] std::optional<LetterLine> dead_letter(const std::string& tenant,
                                                      engine::EventNumber number) override;
  [[nodiscard]] std::vector<InstanceLine> instances(const InstanceFilter& filter,
                                                    const std::optional<InstancePlace>& after,
                                                    std::size_t limit) override;
  [[nodiscard]] std::optional<InstanceLine> instance(const std::string& tenant,
                                                     const InstancePlace& place) override;
  [[nodiscard]] std::vector<StateLine> instance_states(const InstanceFilter& filter,
                                                       const std::optional<InstancePlace>& after,
                                                       std::size_t limit) override;
  [[nodiscard]] std::optional<StateLine> instance_state(const std::string& tenant,
                                                        const InstancePlace& place) override;
  [[nodiscard]] std::vector<engine::Subscription> subscriptions() override;
  [[nodiscard]] std::vector<engine::ScheduleTrouble> schedule_troubles() override;
  [[nodiscard]] std::uint64_t definitions_revision() override;
  [[nodiscard]] std::vector<engine::StoredDefinition> definitions(
      const std::string& tenant, engine::DefinitionKind kind) override;
  [[nodiscard]] std::vector<engine::StoredDefinition> due_schedules(TimePoint until,
                                                                    std::size_t limit) override;
  [[nodiscard]] std::optional<engine::StoredDefinition> definition(
      const engine::DefinitionKey& key) override;
  [[nodiscard]] std::optional<Duplicate> job_of_key(const std::string& tenant,
                                                    const engine::SubmitKey& key,
                                                    TimePoint now) override;
  [[nodiscard]] std::optional<std::string> pieces(const std::string& tenant,
                                                  engine::PieceOwner owner,
                                                  std::string_view digests) override;
  [[nodiscard]] std::vector<bool> has_pieces(engine::PieceOwner owner,
                                             std::string_view digests) override;
  [[nodiscard]] std::vector<DerivedLine> derived(JobId origin, std::size_t limit) override;
  [[nodiscard]] std::optional<JobId> undo_of(JobId origin) override;
  [[nodiscard]] std::vector<Count> counts() override;
  [[nodiscard]] Facts facts() override;
  [[nodiscard]] std::vector<TenantLine> tenants(const std::string& after,
                                                std::size_t limit) override;
  [[nodiscard]] std::optional<JobId> oldest_unsettled() override;
  [[nodiscard]] std::optional<engine::SemaphorePolicy> policy(
      const engine::SemaphoreOwner& owner) override;
  [[nodiscard]] std::optional<Semaphore> semaphore(const SemaphoreName& name) override;
  [[nodiscard]] std::vector<Semaphore> key_semaphores(const engine::SemaphoreOwner& owner,
                                                      const std::optional<std::string>& after,
                                                      std::size_t limit) override;
  [[nodiscard]] std::vector<Semaphore> open_breakers(std::size_t limit) override;
  [[nodiscard]] std::vector<engine::Permit> waiters(const SemaphoreName& name,
                                                    std::size_t limit) override;
  [[nodiscard]] std::vector<engine::Permit> holders(const SemaphoreName& name,
                                                    std::size_t limit) override;
  [[nodiscard]] std::optional<TimePoint> next_admission() override;
  [[nodiscard]] std::vector<engine::StoredDefinition> definitions_of_kind(
      engine::DefinitionKind kind) override;

  [[nodiscard]] std::vector<ListedChunk> log_chunks(const LogRange& range,
                                                    std::size_t limit) override;

 private:
  void require_current(Epoch epoch) const;
  [[nodiscard]] LoadedJob loaded(JobId id) const;

  mutable std::mutex mutex_;
  MemoryRecord record_;
  std::set<JobId> claimed_;
  ClaimOrder claim_order_;
  Backlogs backlogs_;
};

/// Chooses the jobs for a claim with `backlogs`. The caller must claim them.
[[nodiscard]] std::vector<JobId> take_from_backlogs(Backlogs& backlogs, const MemoryRecord& record,
                                                    const std::set<JobId>& claimed,
                                                    const engine::ClaimJobs& ask);

}  // namespace stepd::storage
