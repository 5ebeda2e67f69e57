#pragma once

#include <atomic>
#include <set>
#include <string>
#include <unordered_set>
#include <utility>
#include <vector>

#include "storage/erasure.hpp"
#include "storage/hosts.hpp"
#include "storage/job_logs.hpp"
#include "storage/postgres/backlogs/backlog_jobs.hpp"
#include "storage/postgres/commit_log.hpp"
#include "storage/postgres/due_jobs.hpp"
#include "storage/postgres/opening.hpp"

namespace stepd::storage {

/// The writing side of a store in PostgreSQL, on one connection. What it keeps in memory follows
/// from committed transactions only.
class PostgresStore final : public SharedStore, public JobLogWriter, public Eraser {
 public:
  /// Checks the server, and creates the store if the schema is empty. Throws `away` if waiting may
  /// help, such as for a server that is not up yet; any other error needs an operator.
  explicit PostgresStore(postgres::Url url, const PostgresOptions& options = {});

  /// The store was a copy until this object opened it (D7).
  [[nodiscard]] bool was_copy() const { return was_copy_; }
  [[nodiscard]] std::uint64_t round_trips() const { return connection_.round_trips(); }

  using Store::acquire;
  using Store::claim;
  using Store::commit;

  [[nodiscard]] Epoch acquire(engine::StoreName name) override;
  [[nodiscard]] Membership join(const HostIdentity& identity, engine::StoreName name) override;
  void leave(Epoch epoch) override;
  [[nodiscard]] std::vector<engine::Era> eras() override;
  [[nodiscard]] engine::StoreName lineage() override;
  [[nodiscard]] TimePoint restored_at() const override { return log_.restored_at(); }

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
  [[nodiscard]] Claim claim(Epoch epoch, TimePoint now, const engine::ClaimJobs& ask) override;
  [[nodiscard]] std::optional<LoadedJob> load(Epoch epoch, JobId id) override;
  [[nodiscard]] SharedLoad load_shared(Epoch epoch, JobId id) override;
  [[nodiscard]] std::vector<SharedLoad> load_first(Epoch epoch,
                                                   std::span<const JobId> ids) override;
  [[nodiscard]] std::vector<engine::StepRecords> step_records(
      std::span<const StepOfJob> steps) override;
  void move_waits(Epoch epoch, TimePoint now, engine::Duration leap) override;
  std::size_t offer(Epoch epoch, const std::set<std::string>& types, TimePoint now,
                    std::size_t limit) override;
  std::size_t expire(Epoch epoch, const Expiry& expiry, std::size_t limit) override;
  [[nodiscard]] ErasureProgress erase(Epoch epoch, std::span<const RecordId> records) override;
  [[nodiscard]] std::vector<EventResult> erase_states(Epoch epoch,
                                                      std::span<const Posting> deletions) override {
    return commit(epoch, {}, {}, deletions).postings;
  }
  [[nodiscard]] bool wipe_files(Epoch /*epoch*/) override { return false; }
  bool tidy(Lull) override { return false; }
  [[nodiscard]] JobId highest_id() override;

  [[nodiscard]] News news(Epoch epoch, NewsWanted wanted) override;
  [[nodiscard]] Epoch fencing_token() const override { return {log_.fencing_token()}; }
  void confirm_settings(Epoch epoch, std::uint64_t revision) override;
  void interrupt() override { interrupted_.store(true); }
  [[nodiscard]] bool is_transferring() const override { return connection_.is_transferring(); }
  [[nodiscard]] LockUse lock_use() const override { return log_.lock_use(); }

 private:
  /// What the log has told since the last call of `news`.
  struct Unreported {
    std::set<JobId> mail{};
    std::set<JobId> marked{};
    std::vector<std::pair<JobId, std::uint64_t>> rows{};
    bool has_due_jobs = false;
  };

  /// A claim that is committed, until its jobs have been loaded.
  struct Taken {
    bool is_of_backlogs = false;  // This says which of the two choices is used.
    postgres::DueJobs::Choice due{};
    Backlogs::Choice waiting{};
    postgres::Rows ids{};  // empty if the answer to the commit was lost
    bool leaves_jobs = false;

    [[nodiscard]] const std::vector<JobId>& chosen() const {
      return is_of_backlogs ? waiting.jobs : due.jobs;
    }
  };

  [[nodiscard]] Taken take_jobs(Epoch epoch, engine::ClaimJobs ask);
  [[nodiscard]] std::vector<JobId> ids_of(const Taken& taken);
  void require_own(Epoch epoch) const;
  void write(Epoch epoch, const postgres::CommitLog::Work& work,
             postgres::Access needed = postgres::Access::store);
  void begin_epoch(const Membership& membership);
  void take_news(Epoch writer, const postgres::LogNews& news);
  void note_holders(std::span<const NewJob> submits, std::span<const Change> changes,
                    const BatchResult& result);
  [[nodiscard]] std::vector<Mail> read_mail();
  [[nodiscard]] std::vector<engine::Ancestor> read_marks();
  [[nodiscard]] std::vector<JournalNews> read_rows();

  std::atomic<bool> interrupted_ = false;
  postgres::Connection connection_;
  bool was_copy_;
  postgres::CommitLog log_;
  Epoch epoch_{};  // 0: it has not joined, or has left
  postgres::DueJobs due_;
  postgres::BacklogJobs backlogs_;
  std::optional<Taken> taken_;
  std::unordered_set<std::int64_t> held_;  // the ids of this host's jobs
  Unreported unreported_;
  std::uint64_t settings_reported_ = 0;
};

}  // namespace stepd::storage
