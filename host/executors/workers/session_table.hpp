#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "host/executors/workers/call_table.hpp"

namespace stepd::workers {

/// The connections, sessions and pools of this host. The hub's lock guards it.
class SessionTable {
 public:
  /// The references are borrowed. The hub keeps `now` current.
  SessionTable(const Surroundings& surroundings, const Settings& settings, const engine::Now& now,
               Pending& pending, CallTable& calls);

  /// The table borrows a connection from `opened` to `closed`.
  void opened(Connection& connection) { ungreeted_.emplace(&connection, now_.steady); }
  void closed(Connection& connection);
  /// Begins or resumes a session. Throws Refusal and BadMessage.
  void greet(Connection& connection, Hello hello);
  /// Says whether this host should try to adopt the calls that the `hello` names (U12).
  [[nodiscard]] bool may_adopt(const Hello& hello);
  /// The two halves of `greet` for a new session, between which calls are adopted. The first throws
  /// Refusal.
  [[nodiscard]] Session& begin(const Connection& connection, Hello hello);
  void attach(Connection& connection, Session& session, bool is_resumed);
  /// Takes a message after `hello`. Throws BadMessage.
  void receive(Session& session, const Message& message);
  /// Sends `error`, and ends the connection and its session.
  void refuse(Connection& connection, const Refusal& refusal);

  /// If the host drains or stops, its workers leave or keep their calls (U7, U12).
  void follow_host();
  void begin_stop() { is_stopping_ = true; }
  /// Detaches the calls of the sessions that are out of reach and have a call of these jobs (U17).
  void follow_workers(const std::set<engine::JobId>& jobs);
  /// Reports those of these calls as lost whose sessions are out of reach (U25).
  void bury(const std::set<engine::CallId>& calls);
  /// Shortens the wait for the calls that a worker has not named on its new host (U24).
  void note_left(const engine::SessionLeft& left);
  /// Only the workers of these names are drained from now on (U22).
  void set_drained(std::set<std::string> names);
  void restart_plugin(const std::string& plugin);
  /// Applies all time limits.
  void check_times();
  /// Returns `Grant::is_revoked` with the id of each session that has one.
  [[nodiscard]] std::vector<std::pair<std::string, std::function<bool()>>> tokens() const;
  void revoke(const std::string& id);
  /// These surround the engine's answer; see Receipts. The first says whether to ask at all.
  bool begin_check();
  void end_check(const engine::OpenWorkerCalls& open);
  /// Ends all sessions, because the host has stopped.
  void end_all();

  /// Tells the host of changed pools and slots.
  void publish();
  [[nodiscard]] const Pools& pools() const { return pools_; }
  [[nodiscard]] bool is_empty() const { return pools_.empty() && ungreeted_.empty(); }
  [[nodiscard]] std::vector<WorkerLine> lines() const;
  [[nodiscard]] SilentCalls silent_calls() const;

 private:
  /// Returns the session that has adopted these calls without the worker's knowledge, or null.
  [[nodiscard]] Session* successor_of(const Hello& hello);
  /// Returns the session that this `hello` resumes, or null.
  [[nodiscard]] Session* resumable(const Hello& hello);
  [[nodiscard]] bool may_keep_calls(const Session& session) const;
  void keep_calls(Session& session);
  void hand_over(Session& session, const Refusal& refusal);
  void resume(Session& session, const Connection& connection, const Hello& hello);
  void require_slots(std::size_t slots, const Session* own) const;
  [[nodiscard]] std::string welcome(const Session& session, bool is_resumed) const;
  void renew(Session& session);
  void answer_ping(Session& session, const Message& ping);
  void check_times(Session& session);
  void expire(Session& session, engine::Duration silence);
  /// Returns when the call is lost unless its worker renews the lease.
  [[nodiscard]] engine::SteadyPoint lease_end(const Call& call) const;
  void report_left(Session& session);
  void end(Session& session, const Refusal& refusal);
  void close(Connection& connection, const Refusal* refusal = nullptr);
  void remove(Session& session, const engine::Outcome& of_its_calls);
  void note_change();
  void log(cluster::LogLine::Level level, std::string_view event, const Session& session,
           const std::string& reason = {});

  const Surroundings& at_;
  const Settings& settings_;
  const engine::Now& now_;
  Pending& pending_;
  CallTable& calls_;
  const std::string id_prefix_;  // The ids of this process's sessions begin with it.

  std::map<Connection*, engine::SteadyPoint> ungreeted_;  // The value says when it was opened.
  std::map<std::string, Session> sessions_;
  std::uint64_t last_serial_ = 0;
  Pools pools_;
  engine::SteadyPoint unanswered_at_{};  // The host was last without its own lease then.
  bool is_stopping_ = false;             // The host may also be draining or without its lease.
  bool has_dropped_pool_ = false;
  std::vector<engine::PoolSlots> published_slots_;
  engine::SteadyPoint members_due_at_{};
  std::set<std::string> drained_;
};

}  // namespace stepd::workers
