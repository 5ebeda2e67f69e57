#pragma once

#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "storage/erasure.hpp"
#include "storage/retention_periods.hpp"
#include "storage/sqlite/database.hpp"
#include "storage/sqlite/disk/commit_count.hpp"
#include "storage/sqlite/folder_lock.hpp"
#include "storage/sqlite/job_file.hpp"
#include "storage/sqlite/job_rows.hpp"
#include "storage/sqlite/job_writer.hpp"
#include "storage/store.hpp"

namespace stepd::storage {

/// The file in a state folder.
[[nodiscard]] std::filesystem::path sqlite_file(const std::filesystem::path& folder);

/// Throws what would keep a store from the file that is there, and changes nothing.
/// `is_moved` as in SqliteOptions.
void require_usable(const std::filesystem::path& folder, bool is_moved);

/// Jobs in one SQLite file. It holds the state folder and the only connection that writes and
/// checkpoints: SQLite before 3.51.3 can damage a file whose WAL two connections restart at once.
/// One thread, the committer's. After damage or a failed sync everything fails as `broken`.
class SqliteStore final : public Store, public JobLogWriter, public Eraser {
 public:
  explicit SqliteStore(const std::filesystem::path& folder, const SqliteOptions& options = {});

  using Store::acquire;
  [[nodiscard]] Epoch acquire(engine::StoreName name) override;
  [[nodiscard]] std::vector<engine::Era> eras() override;
  [[nodiscard]] engine::StoreName lineage() override;
  [[nodiscard]] TimePoint restored_at() const override { return restored_at_; }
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
  [[nodiscard]] ErasureProgress erase(Epoch epoch, std::span<const RecordId> records) override;
  [[nodiscard]] std::vector<EventResult> erase_states(Epoch epoch,
                                                      std::span<const Posting> deletions) override {
    return commit(epoch, {}, {}, deletions).postings;
  }
  [[nodiscard]] bool wipe_files(Epoch epoch) override;
  bool tidy(Lull lull) override;
  [[nodiscard]] JobId highest_id() override;

  /// Records what the starting host states (D16).
  [[nodiscard]] RetentionChange adopt_retention(const RetentionPeriods& stated);

  /// The file is a copy of the one that was used last, or was moved from another file system.
  [[nodiscard]] bool is_another_file() const { return file_.is_another(); }
  /// The number of acknowledged commits that were missing when the store was opened (D10).
  [[nodiscard]] std::int64_t missing_commits() const { return commits_.missing(); }

 private:
  enum class Sync : std::uint8_t { at_commit, with_next_commit };

  template <typename Work>
  auto unless_broken(const Work& work);
  template <typename Work>
  auto read(Epoch epoch, const Work& work);
  template <typename Work>
  auto with_room(sqlite::Purpose purpose, const Work& work, Sync sync = Sync::at_commit);
  template <typename Work>
  auto write(Epoch epoch, sqlite::Purpose purpose, const Work& work);

  void require_current(Epoch epoch);
  void checkpoint_after_commit();
  [[nodiscard]] Claim claim_backlogs(Epoch epoch, const engine::ClaimJobs& ask);
  [[nodiscard]] Claim claim_all(std::span<const JobId> ids);
  [[nodiscard]] std::optional<LoadedJob> load_claimed(JobId id);

  const sqlite::FolderLock lock_;
  sqlite::JobFile file_;
  sqlite::CommitCount commits_;
  sqlite::TransactionWords transactions_;
  sqlite::JobWriter jobs_;
  sqlite::JobRows rows_;
  const std::unique_ptr<LetterRows> letters_;
  const std::unique_ptr<ExchangeRows> exchange_;
  sqlite::Statement epoch_;
  sqlite::Statement raise_epoch_;
  sqlite::Statement highest_id_;
  const TimePoint restored_at_;
  Sync sync_ = Sync::at_commit;  // The connection is set to this.
  std::string broken_;           // why; empty: it is not
};

}  // namespace stepd::storage
