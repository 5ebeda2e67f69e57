#pragma once

#include "host/core/runtime/plugin_turns.hpp"
#include "host/executors/plugin_worker/host_session.hpp"

namespace stepd::plugin_worker {

/// Serves one build until it is told to leave. It has one session of the protocol for new calls,
/// and further ones for calls that are bound to other hosts (U18). Any thread may call it.
class Session {
 public:
  /// The settings are borrowed. Throws std::system_error.
  Session(const Settings& settings, Offer offer);

  [[nodiscard]] const Settings& settings() const { return shared_.settings; }
  [[nodiscard]] const Offer& offer() const { return shared_.offer; }
  /// Each of these needs a connection.
  [[nodiscard]] HostSessions host_sessions();

  enum class State : std::uint8_t {
    working,
    left,
    refused,  // stepd does not accept the worker, and no call runs.
    overdue   // A call has outlived the lease, so the process must exit now.
  };
  /// Applies the time limits. The owner calls it every few milliseconds.
  [[nodiscard]] State tick();
  /// Returns whether stepd has welcomed it, and may send it calls.
  [[nodiscard]] bool takes_calls();
  /// Takes no more calls, and leaves when the running ones have ended (U7).
  void leave();
  void interrupt_calls();
  /// Leaves this many slots to the plugin's earlier builds, and returns how many its own calls may
  /// need. After `leave` that number only falls.
  [[nodiscard]] std::size_t share_slots(std::size_t taken);
  /// Sets the field `files` of the message `refusals`, which each session sends when it changes.
  void set_refusals(const std::string& files);

  // The threads of the calls call these.
  void started(const Call& call);
  void beat(Call& call, std::optional<std::uint32_t> permille, const std::string& note);
  void log(const runtime::CallLogLine& line, Call& call);
  void stream(std::string_view chunk, Call& call);
  /// Returns stepd's answer. Throws std::runtime_error if the lease or the session ends first, or
  /// if the question is too long for a frame.
  [[nodiscard]] std::string ask(const Call& call, workers::MessageWriter question);
  /// The result is sent after the next `wake` or `tick`.
  void finish(Call& call, engine::Outcome outcome);
  void wake();
  [[nodiscard]] runtime::PluginTurns& plugin_turns() { return plugin_turns_; }

 private:
  /// The caller holds the lock.
  void offer_free_slots();

  SharedState shared_;
  std::uint64_t last_ask_ = 0;               // The lock guards it, and `slots_`.
  std::size_t slots_ = shared_.offer.slots;  // Earlier builds have the others.
  runtime::PluginTurns plugin_turns_;
  CallThreads steps_;
  CallThreads turns_;
};

}  // namespace stepd::plugin_worker
