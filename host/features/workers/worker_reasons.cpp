#include "host/features/workers/worker_reasons.hpp"

#include <fnmatch.h>

#include <algorithm>
#include <utility>

#include "host/core/rules/label_choice.hpp"
#include "model/worker_pool.hpp"

namespace stepd::http {
namespace {

/// A worker's default name is HOST:PID, but a colon in a path begins the verb.
std::string for_path(std::string name) {
  for (auto at = name.find(':'); at != std::string::npos; at = name.find(':', at)) {
    name.replace(at, 1, "%3A");
  }
  return name;
}

}  // namespace

std::string running_worker(const workers::Workers* workers, const engine::JobState& job,
                           engine::StepIndex step) {
  const engine::StepState& state = job.steps[step];
  if (workers == nullptr || !engine::is_in_call(state) || !engine::is_pool_build(state.module))
    return {};
  return workers->worker_of({job.id, state.last_call});
}

engine::Reason WorkerReasons::completed(engine::Reason reason, const engine::JobState& job) {
  const bool is_in_call = reason.code == "running" || reason.code == "stopping";
  if (workers_ == nullptr || (!is_in_call && reason.code != "waiting_for_worker")) return reason;
  const auto step = engine::find_step(*job.definition, reason.step);
  if (!step) return reason;
  return is_in_call ? of_call(std::move(reason), job, *step)
                    : of_wait(std::move(reason), job, *step);
}

engine::Reason WorkerReasons::of_call(engine::Reason reason, const engine::JobState& job,
                                      engine::StepIndex step) {
  const bool is_on_worker = engine::is_pool_build(job.steps[step].module);
  if (!is_on_worker && job.steps[step].worker.lease == engine::Duration{}) return reason;
  if (!calls_) calls_ = workers_->silent_calls();
  const auto found = calls_->find({job.id, job.steps[step].last_call});
  const std::string name =
      found == calls_->end() ? running_worker(workers_, job, step) : found->second.worker;
  if (!name.empty() && name != workers::unknown_worker) reason.message += " on worker " + name;
  if (found == calls_->end()) return reason;
  if (is_on_worker) {
    reason.message += "; its worker is out of reach, and may still be running it. Unless you bury ";
    reason.message +=
        name == workers::unknown_worker ? "all workers that have not returned" : "that worker";
    reason.message += " as dead,";
    reason.hints = {{"bury_worker", for_path(name)}};
  } else {
    reason.message += "; its host has ended, and its request may still be open, so";
  }
  reason.message += " the call counts as lost only when its lease ends";
  reason.until = found->second.until;
  return reason;
}

engine::Reason WorkerReasons::of_wait(engine::Reason reason, const engine::JobState& job,
                                      engine::StepIndex step) {
  if (!lines_) lines_ = workers_->list();
  const std::string& type = job.definition->steps[step].type;
  const std::string_view label = engine::label_of(job, step);
  const std::string pattern(label.empty() ? engine::label_pattern_of(job, step) : label);
  const auto fits = [&pattern](const std::string& each) {
    return fnmatch(pattern.c_str(), each.c_str(), 0) == 0;
  };
  const auto drained = std::ranges::find_if(*lines_, [&](const workers::WorkerLine& line) {
    return line.is_drained && std::ranges::count(line.step_types, type) != 0 &&
           (pattern.empty() || std::ranges::any_of(line.labels, fits));
  });
  if (drained == lines_->end()) return reason;
  reason.message = "waiting for a worker of step type " + type + ": worker " + drained->name +
                   " offers it, but is drained (see: stepctl worker resume " + drained->name + ")";
  return reason;
}

}  // namespace stepd::http
