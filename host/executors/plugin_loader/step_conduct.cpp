#include "host/executors/plugin_loader/step_conduct.hpp"

#include <algorithm>
#include <array>
#include <string_view>

namespace stepd::plugin {
namespace {

using engine::OutcomeKind;

/// Not an answer about the arguments, nor something that happened to the call from outside.
bool is_failure(OutcomeKind kind) {
  switch (kind) {
    case OutcomeKind::retry:
    case OutcomeKind::failed:
    case OutcomeKind::effect_unknown:
    case OutcomeKind::timed_out:
    case OutcomeKind::crashed:
    case OutcomeKind::bad_answer:
      return true;
    case OutcomeKind::succeeded:
    case OutcomeKind::refused:
    case OutcomeKind::suspended:
    case OutcomeKind::lost:
    case OutcomeKind::cancelled:
    case OutcomeKind::no_effect:
    case OutcomeKind::not_started:
    case OutcomeKind::interrupted:
      return false;
  }
  return false;
}

/// The message of an escaped exception begins with its exact type. Only the standard types for a
/// programming error count: any other may report an outage, a bad answer or a job's bad input.
bool is_programming_error(const engine::Error& error) {
  constexpr auto types = std::to_array<std::string_view>(
      {"std::logic_error", "std::out_of_range", "std::length_error", "std::bad_cast",
       "std::bad_any_cast", "std::bad_function_call", "std::bad_weak_ptr"});
  const std::string_view message = error.message;
  return error.code == "exception" &&
         std::ranges::count(types, message.substr(0, message.find(": "))) != 0;
}

}  // namespace

void StepConduct::put_on_trial(engine::TimePoint since) {
  const std::lock_guard lock(mutex_);
  trial_since_ = since;
  is_unproven_ = true;
}

std::optional<engine::TimePoint> StepConduct::trial_since() const {
  const std::lock_guard lock(mutex_);
  return trial_since_;
}

bool StepConduct::is_on_trial(engine::TimePoint now) const {
  const auto since = trial_since();
  return is_unproven_ && since && now < *since + trial_duration;
}

bool StepConduct::ended(const engine::Outcome& outcome) {
  const OutcomeKind kind = outcome.kind;
  const bool succeeded = kind == OutcomeKind::succeeded || kind == OutcomeKind::suspended;
  if (!succeeded && !is_failure(kind)) return false;
  // Read first: the line stays shared between the threads that call.
  if (succeeded_last_ != succeeded) succeeded_last_ = succeeded;
  if (succeeded) {
    if (is_unproven_) end_trial();
    return false;
  }
  return kind == OutcomeKind::crashed ||
         (kind == OutcomeKind::retry && is_programming_error(outcome.error));
}

bool StepConduct::count_bug_in(engine::JobId job) {
  const std::lock_guard lock(mutex_);
  if (jobs_with_bug_.size() < trial_jobs) jobs_with_bug_.insert(job);
  return jobs_with_bug_.size() == trial_jobs;
}

}  // namespace stepd::plugin
