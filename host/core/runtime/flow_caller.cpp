#include "host/core/runtime/flow_caller.hpp"

#include <algorithm>
#include <condition_variable>
#include <exception>
#include <mutex>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/flow_step.hpp"
#include "host/core/flow/functions/function_turn.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "host/core/runtime/work_floor.hpp"
#include "host/core/values/job_values.hpp"

namespace stepd::runtime {

namespace {

/// False: the call is to stop.
bool wait_for_database(const std::stop_token& stop) {
  constexpr std::chrono::milliseconds pause{100};
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any().wait_for(lock, stop, pause, [] { return false; });
  return !stop.stop_requested();
}

/// The message may quote arguments, and the daemon's log leaves this field out (D15).
std::string fields_of(const engine::Error& error) {
  return R"({"error_message":)" + text::in_quotes(error.message) + '}';
}

}  // namespace

/// The engine has admitted the arguments, but only this thread knows the size of a turn (Z6).
engine::Outcome FlowCaller::run_whole(const engine::CallRequest& request, plugin::CallPorts& ports,
                                      const std::stop_token& stop) {
  const auto call = [&](const engine::CallRequest& whole) {
    return is_submit(whole) ? submits_.run(whole) : caller_.run(whole, ports, stop);
  };
  if (!values::needs_filling(request)) return call(request);
  plugin::ByteBudget::Lease lease;
  if (const std::size_t bytes = engine::whole_size(request.turn.view());
      bytes > engine::readable_bytes_max) {
    lease = large_values_.outgoing().lease(bytes, stop);
    if (!lease) return stopped_before_it_began();
  }
  auto values = std::make_shared<values::CallValues>(large_values_, request);
  engine::CallRequest whole = request;
  if (auto refusal = values->fill(whole)) return *std::move(refusal);
  engine::Outcome outcome = call(whole);
  outcome.cutter = std::move(values);
  return outcome;
}

engine::Outcome FlowCaller::run_function(const engine::CallRequest& request,
                                         plugin::CallPorts& ports, const std::stop_token& stop) {
  flow::FunctionTurn turn(
      {.request = request, .reader = reader_, .limits = limits_, .now = clock_.now().wall},
      [&ports](plugin::CheckJob wish) { return ports.ask(std::move(wish)); });
  if (auto outcome = turn.begin()) return *std::move(outcome);
  engine::CallRequest whole = request;
  whole.turn = turn.json();
  whole.has_blobs = false;
  engine::Outcome answer = plugin_turns_.run(
      std::move(whole), [&turn](std::string_view operations) { return turn.history(operations); },
      [&](const engine::CallRequest& given) { return run_whole(given, ports, stop); });
  engine::Outcome outcome = turn.end(answer);
  outcome.cutter = std::move(answer.cutter);
  outcome.memory = std::move(answer.memory);
  // Unlike an old worker, a replaced build takes turns without anyone having kept it running (H3).
  if (engine::is_workflow_changed(outcome.kind, outcome.error)) {
    ports.log(STEPD_LOG_WARNING,
              "a build of the plugin does not fit this job, so the function continues on a "
              "replaced build that does, or else parks",
              fields_of(outcome.error));
  } else if (outcome.kind == engine::OutcomeKind::retry && outcome.error.code != "host_trouble") {
    ports.log(STEPD_LOG_ERROR, "the workflow function has a bug", fields_of(outcome.error));
  }
  return outcome;
}

StepCaller::Share FlowCaller::send_ahead(std::span<const engine::CallRequest* const> calls,
                                         engine::TimePoint now) {
  const auto function = std::ranges::find_if(calls, &engine::CallRequest::is_function);
  if (function == calls.begin()) return {.count = 1};
  return caller_.send_ahead({calls.begin(), function}, now);
}

/// A flow's call writes nothing, so it is repeated while the database is away.
engine::Outcome FlowCaller::run(const engine::CallRequest& request, plugin::CallPorts& ports,
                                std::stop_token stop) {
  if (is_submit(request) || !request.flow_job) return run_whole(request, ports, stop);
  if (request.is_function) return run_function(request, ports, stop);
  // The host lends the job's permit to an undo that a compensation asks about.
  const auto awaits_undo = [&ports](const std::string& key) {
    static_cast<void>(ports.ask(plugin::TellUndo{key}));
  };
  while (true) {
    try {
      std::vector<engine::Notice> notices;
      engine::Outcome outcome = flow::run_phase({.request = request,
                                                 .reader = reader_,
                                                 .limits = limits_,
                                                 .now = clock_.now().wall,
                                                 .stop = stop,
                                                 .awaits_undo = awaits_undo,
                                                 .notices = &notices,
                                                 .memory = &large_values_.outgoing()});
      if (!notices.empty()) outcome.flow.ensure().notices = std::move(notices);
      return outcome;
    } catch (const storage::StoreError& error) {
      const bool is_away = error.kind == storage::StoreError::Kind::away;
      if (!is_away || !wait_for_database(stop)) return flow::unreadable_records(error);
    } catch (const std::exception& error) {
      return flow::unreadable_records(error);
    }
  }
}

}  // namespace stepd::runtime
