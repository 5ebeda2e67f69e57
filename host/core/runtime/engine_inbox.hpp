#pragma once

#include <cstddef>
#include <functional>
#include <future>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "host/core/engine/engine.hpp"
#include "host/core/runtime/mailbox.hpp"

namespace stepd::runtime {

/// Returns what the threads of these calls are doing now. It must not wait for any of them.
using ObserveCalls = std::function<engine::CallsObserved(const std::vector<engine::CallId>&)>;

using StepsByType = std::map<std::string, engine::Engine::StepsNow, std::less<>>;

/// What the engine thread is told. An outcome is always put in before any event that its effects
/// bring about, so the engine may take in all outcomes of a handful first.
struct EngineMail {
  std::vector<engine::Event> events;
  std::vector<engine::BatchOutcome> outcomes;
  bool winding_down = false;                    // ShutdownAsked is among the events
  bool finishing_requests = false;              // likewise, but it spares requests
  std::optional<engine::Duration> events_kept;  // It is set if the retention has changed.
  std::vector<std::promise<StepsByType>> asked_for_steps;
  std::vector<std::promise<engine::JobsInMemory>> asked_for_jobs;
  std::vector<std::promise<engine::CallsByTenant>> asked_for_calls;
  std::vector<std::promise<engine::OpenWorkerCalls>> asked_for_worker_calls;

  [[nodiscard]] std::size_t size() const { return events.size(); }
  void clear() {
    events.clear();
    outcomes.clear();
    winding_down = false;
    finishing_requests = false;
    events_kept.reset();
    asked_for_steps.clear();
    asked_for_jobs.clear();
    asked_for_calls.clear();
    asked_for_worker_calls.clear();
  }
};

using EngineInbox = Mailbox<EngineMail>;

}  // namespace stepd::runtime
