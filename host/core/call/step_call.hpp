#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>
#include <variant>

#include "host/core/call/call_question.hpp"
#include "host/core/call/step_module.hpp"
#include "host/core/engine/engine.hpp"

namespace stepd::plugin {

/// Says what a call has had of a processor so far; nothing when that is not known, or not any more.
/// Any thread, also after the call.
using CpuClock = std::function<std::optional<engine::Duration>()>;

/// The host as a running call has it. Called from the plugin's threads, several at once. What it
/// throws reaches the plugin as STEPD_UNAVAILABLE.
class CallPorts {
 public:
  virtual ~CallPorts() = default;
  /// The answer is of the question's own type; see `ask`.
  [[nodiscard]] virtual HostAnswer answer(CallQuestion question) = 0;
  template <class Question>
  [[nodiscard]] AnswerTo<Question> ask(Question question) {
    return std::get<AnswerTo<Question>>(answer(std::move(question)));
  }
  virtual void heartbeat() = 0;
  /// The call's code is about to run. `clock` makes what measures it, for a host that wants that.
  virtual void begins(const std::function<CpuClock()>& clock) { static_cast<void>(clock); }
  virtual void progress(std::uint32_t permille, std::string note) = 0;
  /// `fields_json` is an object or empty.
  virtual void log(std::int32_t level, std::string_view message, std::string_view fields_json) = 0;
  /// Logs a line that the plugin's process printed while it ran only this call. The line may
  /// concern another tenant, for example if a background thread printed it.
  virtual void log_process_output(std::string_view line) { log(STEPD_LOG_INFO, line, {}); }
  /// `chunk` satisfies `is_chunk`, or is empty in place of one that does not.
  virtual void stream(std::string_view chunk) { static_cast<void>(chunk); }
  /// Waits until the host has room to receive so many bytes from the call, or the call is to stop.
  /// The room is taken while the result lives. The wait does not count for time-outs (Z6).
  [[nodiscard]] virtual std::shared_ptr<void> lease_memory(std::size_t bytes) {
    static_cast<void>(bytes);
    return {};
  }
  [[nodiscard]] virtual engine::Now now() = 0;
};

/// Runs one call of a step from start to end, on the calling thread, and says how it ended. Never
/// throws what the plugin throws. The request and the ports must outlive it.
///
/// The plugin may use its context from any thread until its callback returns. A host function that
/// is still running then is waited for; one that begins afterwards is answered STEPD_FENCED as long
/// as the context is there at all. Once run_call has returned it is not.
[[nodiscard]] engine::Outcome run_call(const StepModule& step, const engine::CallRequest& request,
                                       CallPorts& ports, std::stop_token stop,
                                       const engine::Limits& limits = {});

}  // namespace stepd::plugin
