#pragma once

#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <mutex>
#include <vector>

#include "storage/erasure.hpp"
#include "storage/job_logs.hpp"
#include "storage/store.hpp"
#include "storage/survey.hpp"

namespace stepd::storage {

/// Reads what a SqliteStore has committed, over a few connections of its own that never write and
/// never checkpoint. Any thread; one more than there are connections waits for one to be free.
/// It is made after the store and ends before it.
class SqliteReader final : public Reader, public Survey, public JobLogReader, public LinkReader {
 public:
  /// A backup has no writer, so its reader keeps the file's lock. Locking it for each read would
  /// cost more than the reads.
  enum class Source : std::uint8_t { store, backup };

  explicit SqliteReader(const std::filesystem::path& folder, std::size_t connections_max = 4,
                        Source source = Source::store);
  ~SqliteReader() override;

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

  [[nodiscard]] std::vector<JobFacts> job_facts(const JobRange& range, std::size_t limit) override;
  [[nodiscard]] std::vector<RerunLine> reruns(const std::vector<JobId>& origins) override;
  [[nodiscard]] std::vector<ChildLine> numbered_children(JobId parent, const ChildFilter& filter,
                                                         const std::optional<ChildPlace>& after,
                                                         std::size_t limit) override;
  [[nodiscard]] std::optional<LetterLine> letter_of_job(JobId job) override;
  [[nodiscard]] std::vector<BacklogLine> backlogs() override;
  [[nodiscard]] Installation installation() override;
  [[nodiscard]] std::optional<TimePoint> earliest_due(std::span<const JobId> held) override;
  [[nodiscard]] std::vector<std::vector<JobEnd>> latest_ends(const std::vector<TenantTag>& tags,
                                                             std::size_t limit) override;
  [[nodiscard]] JobsByTenant unsettled_jobs() override;
  [[nodiscard]] std::vector<engine::EventNumber> dead_letter_numbers(
      const DeadLetterFilter& filter, std::optional<engine::EventNumber> before,
      std::size_t limit) override;

  [[nodiscard]] std::vector<ListedChunk> log_chunks(const LogRange& range,
                                                    std::size_t limit) override;

  [[nodiscard]] std::vector<JobLinks> job_links(const LinkRange& range) override;
  [[nodiscard]] std::vector<MessageLinks> message_links(const LinkRange& range) override;
  [[nodiscard]] std::vector<EventLinks> event_links(const LinkRange& range) override;

  /// Returns the jobs that are linked to an owner of pieces. It reads all links.
  [[nodiscard]] std::set<JobId> jobs_with_pieces();

 private:
  class Connection;
  class Borrowed;
  [[nodiscard]] std::unique_ptr<Connection> take();
  void give_back(std::unique_ptr<Connection> connection);

  const std::filesystem::path file_;
  const std::size_t connections_max_;
  const Source source_;

  std::mutex mutex_;
  std::condition_variable given_back_;
  std::vector<std::unique_ptr<Connection>> free_;
  std::size_t connections_ = 0;
};

}  // namespace stepd::storage
