#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "storage/backlogs.hpp"
#include "storage/claim_order.hpp"
#include "storage/hosts.hpp"
#include "storage/memory/memory_edit.hpp"

/// The ports of a shared store in memory. One thread drives all hosts.
namespace stepd::cluster_tests {

using engine::Epoch;
using engine::JobId;

enum class StoreBug : std::uint8_t {
  none,
  no_fence,              // a buried host can still write
  loses_mail_news,       // the holder is not told of mail
  loses_due_news,        // other hosts are not told of due jobs
  confirms_early,        // hosts are listed as if they had confirmed the current settings
  burial_loses_mail,     // events that the dead host had not read count as read
  buries_early,          // before the lease is over
  stale_fencing_token,   // it stays the host's epoch
  shared_host_number,    // all hosts make the same ids
  ignores_foreign_hold,  // a load takes a job from its holder
};

/// What the database holds: the record, who holds each job, the commit log and the hosts.
class SharedRecord final : public storage::Hosts {
 public:
  /// `clock` is the database's, and must outlive this.
  explicit SharedRecord(const engine::TimePoint& clock, StoreBug bug = StoreBug::none)
      : clock_(clock), bug_(bug) {}

  [[nodiscard]] const storage::MemoryRecord& record() const { return record_; }
  [[nodiscard]] const std::map<JobId, Epoch>& holders() const { return holders_; }
  [[nodiscard]] bool is_on_record(Epoch epoch) const { return hosts_.contains(epoch); }

  [[nodiscard]] storage::HostList beat(Epoch epoch, std::uint64_t calls_running) override;
  [[nodiscard]] storage::HostList list() override;
  bool bury(Epoch epoch, std::int64_t beat) override;
  bool set_draining(Epoch epoch, bool draining) override;
  void announce(Epoch epoch, const std::string& catalogue) override;
  [[nodiscard]] std::optional<std::string> catalogue(Epoch epoch) override;
  [[nodiscard]] std::optional<Epoch> holder(JobId job) override;
  void send(const std::vector<storage::HostMessage>& messages) override;
  [[nodiscard]] std::vector<storage::HostMessage> receive(Epoch epoch) override;

 private:
  friend class SharedMemoryStore;

  struct Host {
    storage::HostLine line{};
    std::optional<std::string> catalogue{};
    std::vector<storage::HostMessage> messages{};
  };
  struct LogRow {
    Epoch epoch{};
    std::vector<JobId> mail{};
    bool has_due_jobs = false;
    bool edits_settings = false;
  };

  [[nodiscard]] Host& live(Epoch epoch);
  void end(Epoch epoch);
  /// Replaces the job, which other copies of the record share, and returns its head for editing.
  [[nodiscard]] engine::JobHead& head_to_edit(JobId id);

  const engine::TimePoint& clock_;
  StoreBug bug_;
  storage::MemoryRecord record_;
  std::map<JobId, Epoch> holders_;
  std::map<Epoch, Host> hosts_;
  std::vector<LogRow> log_;  // numbered from 1
  std::uint64_t settings_revision_ = 0;
};

/// One host's connection to a SharedRecord. It does not report journal rows as news.
class SharedMemoryStore final : public storage::SharedStore {
 public:
  explicit SharedMemoryStore(SharedRecord& shared) : shared_(shared) {}

  [[nodiscard]] storage::Membership join(const storage::HostIdentity& identity,
                                         engine::StoreName name) override;
  void leave(Epoch epoch) override { shared_.end(epoch); }
  [[nodiscard]] storage::News news(Epoch epoch, storage::NewsWanted wanted) override;
  [[nodiscard]] storage::SharedLoad load_shared(Epoch epoch, JobId id) override;
  [[nodiscard]] Epoch fencing_token() const override { return last_row_; }
  void confirm_settings(Epoch epoch, std::uint64_t revision) override;
  void interrupt() override {}  // no call ever waits

  [[nodiscard]] Epoch acquire(engine::StoreName name) override;
  [[nodiscard]] std::vector<engine::Era> eras() override { return shared_.record_.eras; }
  [[nodiscard]] engine::StoreName lineage() override { return shared_.record_.lineage; }
  [[nodiscard]] storage::BatchResult commit(Epoch epoch, std::span<const engine::NewJob> submits,
                                            std::span<const engine::Change> changes,
                                            std::span<const engine::Posting> postings) override;
  void keep_pieces(Epoch epoch, std::span<const storage::Piece> pieces,
                   engine::TimePoint now) override;
  bool open_bundle(Epoch epoch, engine::EventNumber up_to) override;
  [[nodiscard]] std::optional<engine::EventNumber> last_bundled() override;
  [[nodiscard]] storage::Claim claim(Epoch epoch, engine::TimePoint now,
                                     const engine::ClaimJobs& ask) override;
  [[nodiscard]] std::optional<engine::LoadedJob> load(Epoch epoch, JobId id) override {
    return load_shared(epoch, id).job;
  }
  void move_waits(Epoch epoch, engine::TimePoint now, engine::Duration leap) override;
  std::size_t offer(Epoch epoch, const std::set<std::string>& types, engine::TimePoint now,
                    std::size_t limit) override;
  std::size_t expire(Epoch epoch, const storage::Expiry& expiry, std::size_t limit) override;
  bool tidy(storage::Lull /*lull*/) override { return false; }
  [[nodiscard]] JobId highest_id() override { return shared_.record_.highest_id; }

 private:
  void check_fence(Epoch epoch);
  /// The edit counts the jobs of all hosts as claimed, so that it reports mail for all of them.
  [[nodiscard]] storage::MemoryEdit begin_edit(Epoch epoch);
  void finish(storage::MemoryEdit& edit, SharedRecord::LogRow row);
  void append(SharedRecord::LogRow row);
  [[nodiscard]] bool is_held_elsewhere(Epoch epoch, JobId id) const;
  [[nodiscard]] engine::LoadedJob take(Epoch epoch, JobId id);

  SharedRecord& shared_;
  storage::ClaimOrder claim_order_;
  storage::Backlogs backlogs_;
  Epoch last_row_{};
  std::size_t rows_read_ = 0;
  std::size_t rows_reported_ = 0;
};

}  // namespace stepd::cluster_tests
