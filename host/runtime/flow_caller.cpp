#include "host/runtime/flow_caller.hpp"

#include <condition_variable>
#include <exception>
#include <mutex>
#include <utility>

#include "host/model/damage.hpp"
#include "host/runtime/flow_step.hpp"

namespace stepd::runtime {

namespace {

engine::Outcome run_phase(const FlowCall& call) try {
  return call.request.phase == engine::Phase::compensate ? compensate_flow(call)
                                                         : execute_flow(call);
} catch (const engine::DamagedRecord& damage) {
  return engine::outcome_of_damage(damage, call.request.phase);
}

engine::Outcome unreadable_records(const std::exception& error) {
  return {.kind = engine::OutcomeKind::retry,
          .error = {"host_trouble",
                    std::string("the step's records could not be read: ") + error.what()}};
}

/// False: the call is to stop.
bool wait_for_database(const std::stop_token& stop) {
  constexpr std::chrono::milliseconds pause{100};
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any().wait_for(lock, stop, pause, [] { return false; });
  return !stop.stop_requested();
}

}  // namespace

engine::Outcome run_flow(const FlowCall& call) {
  try {
    return run_phase(call);
  } catch (const std::exception& error) {
    return unreadable_records(error);
  }
}

/// A flow's call writes nothing, so it is repeated while the database is away.
engine::Outcome FlowCaller::run(const engine::CallRequest& request, plugin::CallPorts& ports,
                                std::stop_token stop) {
  if (!request.flow_job) return caller_.run(request, ports, std::move(stop));
  // The host lends the job's permit to an undo that a compensation asks about.
  const auto awaits_undo = [&ports](const std::string& key) {
    static_cast<void>(ports.ask(plugin::TellUndo{key}));
  };
  while (true) {
    try {
      return run_phase({request, reader_, limits_, clock_.now().wall, stop, awaits_undo});
    } catch (const storage::StoreError& error) {
      const bool is_away = error.kind == storage::StoreError::Kind::away;
      if (!is_away || !wait_for_database(stop)) return unreadable_records(error);
    } catch (const std::exception& error) {
      return unreadable_records(error);
    }
  }
}

}  // namespace stepd::runtime
