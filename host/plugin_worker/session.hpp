#pragma once

#include <condition_variable>
#include <functional>
#include <mutex>
#include <optional>
#include <set>

#include "host/cluster/log_line.hpp"
#include "host/plugin_worker/call_threads.hpp"
#include "host/plugin_worker/outbox.hpp"
#include "host/runtime/call_secrets.hpp"
#include "host/runtime/work_floor.hpp"
#include "host/system/file_descriptor.hpp"
#include "host/workers/message.hpp"

namespace stepd::plugin_worker {

/// What the sessions of one worker have in common. The functions are for any thread.
struct Settings {
  std::string name{};
  std::vector<std::string> labels{};
  runtime::CallSecrets& secrets;  // These are the secrets of the worker's own configuration.
  cluster::Log log{};
  std::function<void(const runtime::CallLogLine&)> log_output{};
};

/// One build of a plugin, as a session offers it.
struct Offer {
  std::string plugin{};
  std::string build{};
  Steps steps{};
  Connectors connectors{};
  std::size_t slots = 0;
  engine::Duration stop_limit{};
};

/// Serves one build until it is told to leave, over any number of connections, and with a new
/// session of the protocol whenever stepd has lost the last one. It does no network I/O, so a
/// blocked socket cannot delay the end of its lease (U6). Any thread may call it.
class Session {
 public:
  /// The settings are borrowed. Throws std::system_error.
  Session(const Settings& settings, Offer offer);

  [[nodiscard]] const Settings& settings() const { return settings_; }
  [[nodiscard]] const Offer& offer() const { return offer_; }
  void report(cluster::LogLine::Level level, std::string_view event,
              const std::string& reason) const;

  enum class State : std::uint8_t {
    working,
    left,
    refused,  // stepd does not accept the worker, and no call runs.
    overdue   // A call has outlived the lease, so the process must exit now.
  };
  /// Applies the time limits. The owner calls it every few milliseconds.
  [[nodiscard]] State tick();
  /// Takes no more calls, and leaves when the running ones have ended (U7).
  void leave();
  void interrupt_calls();

  // The thread of the connection calls these.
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

  // The threads of the calls call these.
  void started(const Call& call);
  void beat(Call& call, std::optional<std::uint32_t> permille, const std::string& note);
  void log(const runtime::CallLogLine& line, Call& call);
  /// Returns stepd's answer. Throws std::runtime_error if the lease or the session ends first.
  [[nodiscard]] std::string ask(const Call& call, workers::MessageWriter question);
  /// The result is sent after the next `wake` or `tick`.
  void finish(Call& call, engine::Outcome outcome);
  void wake() const;

 private:
  enum class Link : std::uint8_t { down, greeting, up };
  struct Ask {
    std::uint64_t call = 0;
    std::string question{};
    std::string answer{};
  };

  // The callers of these hold the lock.
  void take(std::string_view line);
  void take_welcome(const workers::Message& welcome);
  void take_error(const workers::Message& error);
  void take_call(const workers::Message& message);
  void end_call(Call& call, const engine::Outcome& outcome);
  void send_beat(Call& call);
  void keep_only(const std::set<std::uint64_t>& calls);
  void end_session();
  void give_up(const std::string& reason);
  [[nodiscard]] std::string named_calls() const;
  [[nodiscard]] bool has_lease() const { return Clock::now() - renewed_at_ < lease_ / 2; }
  [[nodiscard]] bool has_lapsed() const { return Clock::now() - renewed_at_ >= lease_ * 3 / 4; }
  /// The call must have ended by then (U15).
  [[nodiscard]] Clock::time_point exit_at(const Call& call) const;
  [[nodiscard]] bool is_ping_due() const;

  const Settings& settings_;
  const Offer offer_;
  const text::JsonText labels_;
  const Clock::time_point created_at_ = Clock::now();
  const plugin::FileDescriptor wakeups_;

  std::mutex mutex_;  // It guards all that follows but the threads.
  std::condition_variable answered_;
  Link link_ = Link::down;
  bool is_leaving_ = false;
  bool is_refused_ = false;
  bool is_drained_by_host_ = false;
  bool has_call_leases_ = false;  // stepd then decides when the session is over.
  int refusals_ = 0;              // So many hosts in a row have not known the session.
  std::string id_;                // It is empty between two sessions of the protocol.
  Clock::duration lease_ = engine::worker_lease;
  Clock::time_point renewed_at_{};
  Clock::time_point greeted_at_{};
  Clock::time_point pinged_at_{};
  std::uint64_t received_ = 0;
  std::uint64_t last_call_ = 0;
  std::uint64_t last_ask_ = 0;
  Outbox outbox_;
  std::map<std::uint64_t, SharedCall> calls_;
  std::map<const Call*, Clock::time_point> dropped_;  // Each of these must have ended by its time.
  std::map<std::uint64_t, Ask> asks_;

  CallThreads steps_;
  CallThreads turns_;
};

}  // namespace stepd::plugin_worker
