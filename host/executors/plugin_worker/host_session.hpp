#pragma once

#include <condition_variable>
#include <deque>
#include <filesystem>
#include <functional>
#include <mutex>
#include <optional>
#include <set>

#include "base/system/file_descriptor.hpp"
#include "host/core/cluster/log_line.hpp"
#include "host/core/runtime/call_secrets.hpp"
#include "host/core/runtime/work_floor.hpp"
#include "host/executors/plugin_worker/call_threads.hpp"
#include "host/executors/plugin_worker/outbox.hpp"
#include "host/executors/workers/fragments.hpp"
#include "host/executors/workers/message.hpp"
#include "model/plugin_grants.hpp"

namespace stepd::plugin_worker {

/// What the sessions of one worker have in common. The functions are for any thread.
struct Settings {
  std::string name{};
  std::vector<std::string> labels{};
  std::filesystem::path files{};  // If it is empty, the folder is where the daemon has it.
  runtime::CallSecrets& secrets;  // These are the secrets of the worker's own configuration.
  cluster::Log log{};
  std::function<void(const runtime::CallLogLine&)> log_output{};
  /// stepd asks for new processes of this plugin (A13). The function must not block.
  std::function<void(const std::string& plugin)> restart{};
};

/// One build of a plugin, as a session offers it.
struct Offer {
  std::string plugin{};
  std::string build{};
  std::string source{};  // This is the field `plugin` of `hello`.
  Steps steps{};
  Connectors connectors{};
  engine::Grants grants{};  // These come from the worker's own configuration.
  std::size_t slots = 0;
  engine::Duration stop_limit{};
};

/// A build shares each of its sessions with the thread that keeps it connected.
using HostSessions = std::vector<std::shared_ptr<HostSession>>;

/// What a Session and its sessions of the protocol have in common.
struct SharedState {
  struct Ask {
    const Call* call = nullptr;
    std::string question{};
    std::string answer{};
  };

  const Settings& settings;
  const Offer offer;
  CallThreads& steps;
  CallThreads& turns;
  const text::JsonText labels{workers::json_list(settings.labels)};
  const Clock::time_point created_at = Clock::now();

  std::mutex mutex{};  // It guards the rest, and all sessions.
  std::condition_variable answered{};
  HostSessions sessions{};  // Only the last one may get new calls.
  bool is_leaving = false;
  bool is_refused = false;
  std::string refusals = "[]";  // This is the field `files` of the message `refusals`.
  std::map<const Call*, Clock::time_point> dropped{};  // Each of these must have ended by its time.
  std::map<std::uint64_t, Ask> asks{};
  std::set<std::string> unsupported{};  // The log has named these calls that it cannot serve.
  /// It ends the worker, and with it all calls, if the worker is stopped and cannot end one in
  /// time.
  plugin::KillTimer kill_timer{};
  Clock::time_point killed_at = Clock::time_point::max();

  /// The maximum disarms the timer.
  void kill_at(Clock::time_point time);
  /// Sets the timer to when the first of all calls must have ended.
  void update_kill_timer();

  void report(cluster::LogLine::Level level, std::string_view event,
              const std::string& reason) const;
};

inline constexpr std::size_t turn_slots = 4;

/// One session of the protocol at a time, over any number of connections, with its lease and its
/// calls. Once it is draining, it ends with those calls (U18). It does no network I/O, so a blocked
/// socket cannot delay the end of its lease (U6).
class HostSession {
 public:
  /// The state is borrowed. Throws std::system_error.
  explicit HostSession(SharedState& shared);

  [[nodiscard]] const SharedState& shared() const { return shared_; }

  // The thread of the connection calls these, and they take the lock.
  [[nodiscard]] bool wants_connection();
  /// Returns how long a connection may be silent.
  [[nodiscard]] Clock::duration patience();
  /// Begins a connection, and returns its first frame.
  [[nodiscard]] std::string hello();
  /// Returns the next frame, which may be empty, or nothing if the connection is to end.
  [[nodiscard]] std::optional<std::string> next_frame();
  /// This eventfd becomes readable when `next_frame` is worth calling.
  [[nodiscard]] int wakeups() const { return wakeups_.number(); }
  /// Throws workers::BadMessage, and std::runtime_error if stepd is unavailable.
  void receive(std::string_view frame);
  /// Ends a connection, and returns whether stepd had welcomed it.
  bool disconnected();
  void refuse(const std::string& reason);

  // The callers of the rest hold the lock.
  /// Applies the time limits.
  void tick();
  /// Tells stepd if the calls of other sessions have changed the number of slots.
  void offer_slots(std::size_t slots);
  /// The message is sent after the next `wake` or `tick`.
  void post(Outbox::Entry entry) { outbox_.post(std::move(entry)); }
  void send_beat(Call& call);
  void end_call(Call& call, const engine::Outcome& outcome);
  void wake() const;

  [[nodiscard]] const std::map<std::uint64_t, SharedCall>& calls() const { return calls_; }
  [[nodiscard]] std::size_t unacknowledged_bytes() const { return outbox_.bytes(); }
  [[nodiscard]] bool has_lease() const { return Clock::now() - renewed_at_ < lease_ / 2; }
  /// The call must have ended by then (U15).
  [[nodiscard]] Clock::time_point exit_at(const Call& call) const;
  [[nodiscard]] bool is_open() const { return !id_.empty(); }
  [[nodiscard]] bool is_connected() const { return link_ != Link::down; }
  [[nodiscard]] bool takes_calls() const {
    return link_ == Link::up && !is_draining_ && has_lease();
  }
  [[nodiscard]] bool is_draining() const { return is_draining_; }

 private:
  enum class Link : std::uint8_t { down, greeting, up };
  using Numbers = std::set<std::uint64_t>;

  void take(std::string_view line);
  void take(const workers::Fragment& fragment);
  void take_welcome(const workers::Message& welcome);
  void take_error(const workers::Message& error);
  void take_call(const workers::Message& message);
  void send_refusals();
  void split_off(const Numbers& calls);
  void keep_only(const Numbers& calls);
  void end_session();
  void give_up(const std::string& reason);
  [[nodiscard]] std::string named_calls() const;
  /// The session is to end, and none of its calls runs.
  [[nodiscard]] bool is_done() const;
  [[nodiscard]] bool is_ping_due() const;

  SharedState& shared_;
  const plugin::FileDescriptor wakeups_;
  Link link_ = Link::down;
  bool is_draining_ = false;
  std::string id_;  // It is empty between two sessions of the protocol.
  Clock::duration lease_ = engine::worker_lease;
  Clock::time_point renewed_at_{};
  Clock::time_point greeted_at_{};
  Clock::time_point pinged_at_{};
  std::uint64_t received_ = 0;
  std::uint64_t last_call_ = 0;
  std::size_t offered_slots_ = shared_.offer.slots;
  std::string sent_refusals_;
  Outbox outbox_;
  std::string incomplete_;           // These are the fragments of stepd's next message so far.
  std::deque<std::string> replies_;  // These uncounted frames go before all others.
  std::map<std::uint64_t, SharedCall> calls_;
};

}  // namespace stepd::plugin_worker
