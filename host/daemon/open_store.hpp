#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "host/config/config.hpp"
#include "host/core/cluster/member.hpp"
#include "host/core/runtime/skipping_clock.hpp"
#include "host/daemon/end_watch.hpp"
#include "host/features/egress/cluster_listeners.hpp"
#include "storage/access_store.hpp"
#include "storage/erasure.hpp"
#include "storage/hosts.hpp"
#include "storage/job_logs.hpp"
#include "storage/postgres/connection_pool.hpp"
#include "storage/sqlite/folder_lock.hpp"
#include "storage/survey.hpp"

namespace stepd::storage {
class SqliteStore;
}

namespace stepd::daemon {

class StoreRetention;

void log_line(const cluster::LogLine& line);

/// The store that the configuration names, SQLite or PostgreSQL, with the state folder's lock and
/// the clock that goes with it. For the main thread.
class OpenStore {
 public:
  /// Throws StoreError and std::system_error.
  OpenStore(const Config& config, const TokenFreeListeners& listeners);

  [[nodiscard]] storage::Store& store() { return *store_; }
  [[nodiscard]] storage::Reader& reader() { return *reader_; }
  [[nodiscard]] storage::Survey& survey() { return *survey_; }
  [[nodiscard]] storage::JobLogWriter& log_writer() { return *log_writer_; }
  [[nodiscard]] storage::JobLogReader& log_reader() { return *log_reader_; }
  [[nodiscard]] storage::Eraser& eraser() { return *eraser_; }
  [[nodiscard]] storage::LinkReader& links() { return *links_; }
  [[nodiscard]] storage::AccessStore& access() { return *access_; }
  [[nodiscard]] const runtime::Clock& clock() const;
  /// Returns the same clock, or null on PostgreSQL.
  [[nodiscard]] runtime::SkippingClock* own_clock() {
    return shared_ != nullptr ? nullptr : &own_clock_;
  }
  /// Null on SQLite, like the next.
  [[nodiscard]] storage::Hosts* hosts() { return hosts_.get(); }
  [[nodiscard]] std::unique_ptr<cluster::Member> member_for(
      runtime::LiveHost& host, StoreRetention& retention, std::function<void()> on_others_changed);
  /// Records the stated retention in a SQLite store. A host of a shared store does so as it joins.
  [[nodiscard]] storage::RetentionChange adopt_retention(const storage::RetentionPeriods& stated);
  [[nodiscard]] const storage::Installation& installation() const { return installation_; }
  /// See HostIdentity.
  [[nodiscard]] const std::string& place() const { return identity_.place; }

 private:
  void open_sqlite(const Config& config);
  void open_postgres(const Config& config);
  void warn_of_store(const std::string& sentence);

  const runtime::SystemClock system_clock_;
  runtime::SkippingClock own_clock_{system_clock_};
  cluster::DatabaseClock database_clock_{system_clock_};
  std::optional<plugin::KillTimer> lock_timer_;  // ends a host that freezes under the lock (N17)
  std::mutex warning_mutex_;                     // guards the next two
  std::string last_warning_;
  engine::SteadyPoint warned_at_{};
  std::function<std::string()> read_failure_;
  std::optional<storage::sqlite::FolderLock> lock_;  // a SQLite store takes it itself
  storage::postgres::SpareConnections spares_;
  std::unique_ptr<storage::Store> store_;
  std::unique_ptr<storage::Reader> reader_;
  storage::Survey* survey_ = nullptr;            // `reader_`
  storage::JobLogWriter* log_writer_ = nullptr;  // `store_`
  storage::JobLogReader* log_reader_ = nullptr;  // `reader_`
  storage::Eraser* eraser_ = nullptr;            // `store_`
  storage::LinkReader* links_ = nullptr;         // `reader_`
  std::unique_ptr<storage::AccessStore> access_;
  storage::SharedStore* shared_ = nullptr;  // `store_`, if it is one
  storage::SqliteStore* sqlite_ = nullptr;  // likewise
  std::unique_ptr<storage::Reader> committer_reader_;
  std::unique_ptr<storage::Hosts> hosts_;
  storage::HostIdentity identity_;
  storage::Installation installation_;
  ClusterListeners cluster_listeners_;
  std::vector<std::string> single_host_types_;
};

/// Repeats a part of the start until it returns true, and waits out a full disk and a database that
/// cannot be reached. `on_full` is called with the reason after each try that found no room. The
/// answer is an end that came meanwhile. Other errors are thrown.
[[nodiscard]] std::optional<End> repeat_until_done(
    EndWatch& ends, const std::function<bool()>& work,
    const std::function<void(const std::string&)>& on_full = {});

}  // namespace stepd::daemon
