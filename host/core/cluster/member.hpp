#pragma once

#include <atomic>
#include <condition_variable>
#include <filesystem>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "base/system/kill_timer.hpp"
#include "host/core/cluster/catalogue_exchange.hpp"
#include "host/core/cluster/database_clock.hpp"
#include "host/core/cluster/heartbeat.hpp"
#include "host/core/cluster/lease_guard.hpp"
#include "host/core/cluster/periodic_thread.hpp"
#include "host/core/cluster/verb_relay.hpp"
#include "host/core/runtime/live_host.hpp"

namespace stepd::cluster {

/// `HostIdentity::place` of a state folder on this machine. Throws std::system_error.
[[nodiscard]] std::string place_of(const std::filesystem::path& state_folder);

/// A host's membership of a shared store. The owner's thread calls, in this order:
///
///   guard().wrap(runner), with a runner that reports to guard()
///   try_join() until it is true
///   LiveHost::start(guard(), ...)
///   start(), then is_ready() until it is true
///   stop_waiting(), LiveHost::stop(...), stop()
///
/// `offer`, `is_draining`, `ask_for_jobs`, `report`, `other_hosts` and the functions of Peers are
/// for any thread.
class Member final : public runtime::Peers {
 public:
  /// Borrowed; all outlive it. `clock` is the host's.
  struct Surroundings {
    runtime::LiveHost& host;
    storage::SharedStore& store;
    storage::Reader& committer_reader;  // see LiveHost::share
    storage::Hosts& hosts;
    DatabaseClock& clock;
    Log log;
    std::function<void()> on_others_changed;  // a host has ended or begun to drain; must not block
    std::vector<std::string> single_host_types{};  // see CatalogueExchange
    std::function<std::string()> read_failure{};   // why the reader cannot connect; may be absent
    // It gets the hosts on record many times a second, on one thread at a time. It may be absent.
    std::function<void(const storage::HostList&)> on_hosts{};
  };
  /// The caller holds the state folder's lock, and has ended the last host's processes (A8).
  Member(Surroundings surroundings, storage::HostIdentity identity);

  [[nodiscard]] LeaseGuard& guard() { return guard_; }
  [[nodiscard]] CatalogueExchange& catalogues() { return catalogues_; }
  [[nodiscard]] bool is_draining() const { return is_draining_; }

  /// False: the hosts on record are silent, and it is too early to bury them. Call it several times
  /// a second. Throws StoreError, and may then be called again.
  [[nodiscard]] bool try_join();
  void start();
  /// All hosts know the subscriptions of this host's plugins (N14). Throws StoreError.
  [[nodiscard]] bool is_ready();
  /// Instead of `LiveHost::offer`.
  void offer(runtime::LiveHost::Plugins plugins);
  /// Before `start`: sets what is done when another host asks for jobs. It must not block.
  void on_jobs_wanted(std::function<void(engine::JobsWanted)> handler) {
    on_jobs_wanted_ = std::move(handler);
  }
  /// Asks the other hosts to release these jobs (U17), without waiting. Throws StoreError.
  void ask_for_jobs(engine::JobsWanted wanted);
  /// Before `start`: sets what is done with another host's `report`. It must not block.
  void on_report(std::function<void(std::string_view)> handler) { on_report_ = std::move(handler); }
  /// Sends the bytes to all other hosts, at most once. Throws StoreError.
  void report(std::string bytes) { send_to_others(HostReport{std::move(bytes)}); }
  /// Returns the other hosts as of the last heartbeat, including those that drain.
  [[nodiscard]] std::vector<engine::Epoch> other_hosts() const;
  /// Those who wait for another host soon get an answer.
  void stop_waiting();
  /// False: a thread still waits for the database, and the destructor would wait with it.
  [[nodiscard]] bool stop();

  [[nodiscard]] storage::Hosts& hosts() override { return at_.hosts; }
  [[nodiscard]] storage::Membership membership() const override;
  [[nodiscard]] bool shares_work() const override { return shares_work_; }
  [[nodiscard]] std::string clock_trouble() const override { return at_.clock.trouble(); }
  [[nodiscard]] std::string link_trouble() const override;
  [[nodiscard]] std::vector<engine::Verdict> act(std::vector<engine::VerbRequested> verbs) override;
  void tell(engine::VerbRequested verb) override;
  [[nodiscard]] std::optional<std::string> wait_for_confirmation() override;

 private:
  [[nodiscard]] bool knows_who_is_alive();
  bool bury(engine::Epoch epoch, std::int64_t beat);
  [[nodiscard]] std::string sample_trouble();
  engine::Duration watch();
  void relieve_troubled_hosts(const storage::HostList& list);
  void follow(const storage::HostList& list);
  engine::Duration enforce();
  void send_to_others(const VerbMessage& message);

  const Surroundings at_;
  const storage::HostIdentity identity_;
  plugin::KillTimer timer_;
  LeaseGuard guard_;
  Heartbeat heartbeat_;
  CatalogueExchange catalogues_;
  std::function<void(engine::JobsWanted)> on_jobs_wanted_ = [](const auto&) {};
  std::function<void(std::string_view)> on_report_ = [](std::string_view) {};
  VerbRelay relay_;
  std::atomic<bool> has_started_{false};
  std::atomic<bool> is_draining_{false};
  std::atomic<bool> shares_work_{false};

  // The owner's thread:
  bool has_logged_waiting_ = false;
  std::optional<std::uint64_t> first_revision_;  // of the settings, after the engine's first turn
  // The owner's thread until `start`, then the watcher's:
  std::map<engine::Epoch, storage::HostLine> others_;
  bool is_watch_failing_ = false;
  engine::SteadyPoint relieve_at_{};  // the next look for hosts that must give way
  // The heartbeat's:
  LastingTrouble write_failures_;
  LastingTrouble read_failures_;
  // The enforcer's:
  bool allowed_calls_ = true;

  mutable std::mutex mutex_;  // guards the next three
  std::string read_trouble_;
  storage::Membership membership_;
  bool is_ending_ = false;
  std::condition_variable ending_;

  PeriodicThread beater_;
  PeriodicThread watcher_;
  PeriodicThread enforcer_;
};

}  // namespace stepd::cluster
