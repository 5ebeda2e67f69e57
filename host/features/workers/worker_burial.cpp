#include <algorithm>
#include <thread>

#include "base/encoding/utf8.hpp"
#include "base/time/span.hpp"
#include "host/core/rules/rules.hpp"
#include "host/features/json_body.hpp"
#include "host/features/routes.hpp"
#include "host/features/workers/worker_figures.hpp"

/// An operator says that a worker is dead, so its calls need not wait for their leases (U25).
namespace stepd::http {
namespace {

/// Another process may have taken the dead worker's name since that was last heard.
void require_disconnected(const std::vector<workers::WorkerLine>& lines, const std::string& name,
                          engine::TimePoint silent_since) {
  const auto is_alive = [&](const workers::WorkerLine& line) {
    return line.name == name && line.state != workers::WorkerState::disconnected &&
           line.started_at < silent_since;
  };
  if (std::ranges::none_of(lines, is_alive)) return;
  refuse(409, "worker_connected",
         "worker " + text::in_quotes(name) +
             " is connected, and its calls may still run: drain it and stop it instead");
}

/// After a restart, the calls of healthy workers have no name either until these have returned.
void require_time_to_return(const Scope& scope, engine::TimePoint silent_since) {
  const auto left = silent_since + scope.settings.workers->return_time() - scope.host.now().wall;
  if (left <= engine::Duration{}) return;
  refuse(409, "not_possible",
         "a host has only just ended, and healthy workers may still return with their calls: try "
         "again in " +
             text::to_text(std::chrono::ceil<std::chrono::seconds>(left)));
}

[[noreturn]] void refuse_without_calls(const std::string& name, const workers::SilentCalls& calls) {
  std::string others;
  for (const AwaitedWorker& each : awaited_workers(calls))
    others += (others.empty() ? "; calls wait for " : ", ") + text::in_quotes(each.name);
  refuse(404, "unknown_worker",
         "no call waits for a worker named " + text::in_quotes(name) + text::readable(others, 500) +
             " (see: stepctl worker list)");
}

bool is_open_on_record(storage::Reader& reader, const engine::CallId& call) {
  const auto loaded = reader.find(call.job);
  return loaded && std::ranges::any_of(engine::fold(*loaded).steps, [&call](const auto& step) {
           return engine::is_in_call(step) && step.last_call == call.number;
         });
}

/// The holders of the jobs send no answer, so the journals show what they have done.
void await_records(const Scope& scope, const std::string& name, std::vector<engine::CallId> calls) {
  using namespace std::chrono_literals;
  const engine::SteadyPoint until = scope.host.now().steady + 5s;
  while (true) {
    while (!calls.empty() && !is_open_on_record(scope.host.reader(), calls.back()))
      calls.pop_back();
    if (calls.empty()) return;
    if (scope.host.now().steady >= until) break;
    std::this_thread::sleep_for(20ms);
  }
  refuse(409, "not_possible",
         "the call of job " + engine::to_text(calls.back().job) + " is still open: worker " +
             text::in_quotes(name) +
             " has returned, or the job's host does not answer (see: stepctl worker list)");
}

}  // namespace

api::WorkerBurial bury_worker(const Scope& scope, const api::BuryWorkerRequest& request) {
  const std::string actor = checked_name(scope, "actor", request.body.actor);
  const std::string& name = request.subject;
  const workers::SilentCalls silent = silent_calls(scope);
  std::vector<engine::CallId> calls;
  engine::TimePoint silent_since = engine::TimePoint::min();
  for (const auto& [id, call] : silent) {
    if (call.worker != name) continue;
    calls.push_back(id);
    silent_since = std::max(silent_since, call.since);
  }
  require_disconnected(listed_workers(scope), name,
                       calls.empty() ? engine::TimePoint::max() : silent_since);
  if (calls.empty()) refuse_without_calls(name, silent);
  if (name == workers::unknown_worker) require_time_to_return(scope, silent_since);
  scope.settings.workers->bury(calls);
  scope.settings.note("worker buried by request worker=" + text::in_quotes(name) +
                      " actor=" + text::in_quotes(actor));
  await_records(scope, name, calls);
  return {.name = name, .calls_ended = calls.size()};
}

}  // namespace stepd::http
