#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "host/core/call/call_question.hpp"
#include "host/core/engine/engine.hpp"

namespace stepd::runtime {

/// What calls say of themselves and ask while they run. Any thread. Implemented by the host, faked
/// by tests.
class AttemptSink {
 public:
  virtual ~AttemptSink() = default;

  /// The call is over and none of its code runs any more. Once per call.
  virtual void ended(std::vector<engine::CallReported> reports) = 0;
  /// The call lasted or was silent too long; it goes on until it returns.
  virtual void overran(engine::CallOverran overran) = 0;
  /// See the question: some are answered once something is on disk.
  [[nodiscard]] virtual plugin::HostAnswer answer(const engine::CallRequest& call,
                                                  plugin::CallQuestion question) = 0;
  /// Adds the checked jobs that start together with the messages of an outbox (Q16).
  virtual void add_outbox_jobs(const engine::CallRequest& call, engine::Outcome& outcome) = 0;
  virtual void progressed(const engine::CallRequest& call, std::uint32_t permille,
                          std::string note) = 0;
};

/// How calls are run, in this process or in that of their plugin. Values only, so
/// that both look alike. Any thread.
class AttemptRunner {
 public:
  virtual ~AttemptRunner() = default;

  /// Takes the calls on; each ends with one report to the sink, also when no module can run it.
  virtual void start(std::vector<engine::BoxedCall> requests) = 0;
  /// Asks a call to stop; unknown calls are none of its business.
  virtual void stop(const engine::CallId& call, engine::StopCause cause) = 0;
  /// Takes on nothing more and returns once every call is over. May be called twice.
  virtual void shut_down() = 0;
};

}  // namespace stepd::runtime
