#include "host/daemon/open_store.hpp"

#include <cerrno>
#include <system_error>
#include <utility>

#include "base/system/durable_files.hpp"
#include "base/version/version.hpp"
#include "host/config/log.hpp"
#include "host/daemon/config.hpp"
#include "host/daemon/service_manager.hpp"
#include "host/features/access/token_file.hpp"
#include "host/features/backup/remembered_store.hpp"
#include "host/features/doctor/integrity/damaged_records.hpp"
#include "host/features/hosts/store_config.hpp"
#include "host/features/retention/store_retention.hpp"
#include "storage/move/move_jobs.hpp"
#include "storage/postgres/postgres_access.hpp"
#include "storage/postgres/postgres_hosts.hpp"
#include "storage/postgres/postgres_reader.hpp"
#include "storage/postgres/postgres_store.hpp"
#include "storage/sqlite/sqlite_access.hpp"
#include "storage/sqlite/sqlite_reader.hpp"
#include "storage/sqlite/sqlite_store.hpp"

namespace stepd::daemon {
namespace {

bool is_for_want_of_room(const std::error_code& code) {
  return code.value() == ENOSPC || code.value() == EDQUOT;
}

}  // namespace

void log_line(const cluster::LogLine& line) {
  std::string text(line.event);
  for (const auto& [name, value] : line.fields) text += log::field(name, value);
  if (line.level == cluster::LogLine::Level::warning) return log::warn(text);
  log::info(text);
}

OpenStore::OpenStore(const Config& config, const TokenFreeListeners& listeners)
    : cluster_listeners_(config.state_dir) {
  config.store.url.empty() ? open_sqlite(config) : open_postgres(with_current_login(config));
  installation_ = survey_->installation();
  identity_.listeners = cluster_listeners_.announcement(listeners);
  find_damaged_definitions(*reader_, [](const engine::DamagedRecord& damage) {
    log::error("record damaged" + log::field("reason", damage.what()));
  });
}

void OpenStore::open_sqlite(const Config& config) {
  require_store_present(config);
  auto store = std::make_unique<storage::SqliteStore>(config.state_dir);
  require_remembered_store(config, store->lineage());
  if (const std::int64_t missing = store->missing_commits(); missing != 0) {
    log::error("acknowledged commits are missing from the store; see: stepctl doctor" +
               log::field("commits", std::to_string(missing)));
  }
  const bool is_another_file = store->is_another_file();
  sqlite_ = store.get();
  log_writer_ = store.get();
  eraser_ = store.get();
  store_ = std::move(store);
  auto reader = std::make_unique<storage::SqliteReader>(config.state_dir);
  survey_ = reader.get();
  log_reader_ = reader.get();
  links_ = reader.get();
  reader_ = std::move(reader);
  access_ = std::make_unique<storage::SqliteAccess>(config.state_dir,
                                                    storage::sqlite::Database::Access::write);
  // SQLite ignores a failed sync of the folder, and nobody else syncs the folder's own name.
  system::sync_with_parents(config.state_dir);
  clear_restore(config.state_dir);
  if (!is_another_file) return;
  log::warn("state folder copied or moved, a store of its own from here on" +
            log::field("state_dir", config.state_dir.string()));
}

void OpenStore::open_postgres(const Config& config) {
  using storage::postgres::Url;
  const Url url =
      config.store.url_source ? Url(logged_source(config.store.url_source)) : Url(config.store.url);
  lock_.emplace(config.state_dir);
  storage::require_moved_to(config.state_dir, config.store.url);
  require_store_present(config);
  const auto warn = [this](const std::string& sentence) { warn_of_store(sentence); };
  const auto watch = [&timer = lock_timer_.emplace(), lease = config.store.lease](bool is_locked) {
    is_locked ? timer.arm(plugin::time_since_boot() + lease) : timer.disarm();
  };
  auto store = std::make_unique<storage::PostgresStore>(
      url, storage::PostgresOptions{.listeners = {warn, watch}, .spares = &spares_});
  shared_ = store.get();
  log_writer_ = store.get();
  eraser_ = store.get();
  store_ = std::move(store);
  auto reader = std::make_unique<storage::PostgresReader>(url, 4, &spares_);
  read_failure_ = [&reads = *reader] { return reads.trouble(); };
  survey_ = reader.get();
  log_reader_ = reader.get();
  links_ = reader.get();
  reader_ = std::move(reader);
  access_ = std::make_unique<storage::PostgresAccess>(url, &spares_);
  committer_reader_ = std::make_unique<storage::PostgresReader>(url, 1, &spares_);
  hosts_ = std::make_unique<storage::PostgresHosts>(
      url, storage::postgres::ConnectionListeners{.on_warning = warn}, &spares_);
  // A receiver keeps its connection, and unconfirmed messages, from one call to the next.
  for (const BrokerConfig& broker : config.brokers) {
    single_host_types_.push_back(broker.driver + ".receive");
    single_host_types_.push_back(broker.driver + ".rewind");  // It uses that connection (M32).
  }
  identity_ = {.name = config.store.host_name,
               .place = cluster::place_of(config.state_dir),
               .version = program_version(),
               .configuration = shared_settings_hash(config),
               .lease = config.store.lease,
               .workers = static_cast<std::uint32_t>(config.workers),
               .retention = config.retention};
  const engine::SteadyPoint asked_at = system_clock_.steady();
  database_clock_.adjust(hosts_->list().now, asked_at);
}

/// The same sentence is logged once a minute at most.
void OpenStore::warn_of_store(const std::string& sentence) {
  {
    const std::scoped_lock lock(warning_mutex_);
    const engine::SteadyPoint now = system_clock_.steady();
    if (sentence == last_warning_ && now - warned_at_ < std::chrono::minutes(1)) return;
    last_warning_ = sentence;
    warned_at_ = now;
  }
  log::warn("trouble in the database" + log::field("reason", sentence));
}

const runtime::Clock& OpenStore::clock() const {
  if (shared_ != nullptr) return database_clock_;
  return own_clock_;
}

std::unique_ptr<cluster::Member> OpenStore::member_for(runtime::LiveHost& host,
                                                       StoreRetention& retention,
                                                       std::function<void()> on_others_changed) {
  if (shared_ == nullptr) return nullptr;
  const auto follow = [this, &retention](const storage::HostList& list) {
    retention.follow(list.retention);
    cluster_listeners_.follow(list);
  };
  return std::make_unique<cluster::Member>(
      cluster::Member::Surroundings{host, *shared_, *committer_reader_, *hosts_, database_clock_,
                                    log_line, std::move(on_others_changed), single_host_types_,
                                    read_failure_, follow},
      identity_);
}

storage::RetentionChange OpenStore::adopt_retention(const storage::RetentionPeriods& stated) {
  return sqlite_->adopt_retention(stated);
}

std::optional<End> repeat_until_done(EndWatch& ends, const std::function<bool()>& work,
                                     const std::function<void(const std::string&)>& on_full) {
  using std::chrono::milliseconds;
  std::string logged_outage;
  while (true) {
    milliseconds pause(25);
    std::string no_room;
    try {
      if (work()) return std::nullopt;
    } catch (const storage::StoreError& error) {
      if (error.kind == storage::StoreError::Kind::away) {
        pause = milliseconds(500);
        if (std::exchange(logged_outage, error.what()) != error.what()) {
          log::warn("waiting for the database" + log::field("reason", error.what()));
          notify_service_manager("STATUS=waiting" + log::field("reason", error.what()));
        }
      } else {
        if (error.kind != storage::StoreError::Kind::full) throw;
        no_room = error.what();
      }
    } catch (const std::system_error& error) {
      if (!is_for_want_of_room(error.code())) throw;
      no_room = error.what();
    }
    if (!no_room.empty()) {
      pause = milliseconds(2000);
      log::error("cannot start until disk space is freed" + log::field("reason", no_room));
      if (on_full) on_full(no_room);
    }
    if (auto end = ends.wait(pause)) return end;
  }
}

}  // namespace stepd::daemon
