#include <chrono>
#include <string>
#include <utility>

#include "host/flow/functions/function_turn.hpp"
#include "host/model/codec.hpp"
#include "host/model/tags.hpp"
#include "host/text/instant.hpp"

/// The part of a turn that reports when a restore may have changed an idempotency key (H10).
namespace stepd::flow {
namespace {

/// This long after a restore, a cause of unknown age counts as new. By default, stepd also forgets
/// a message's id after this time.
constexpr std::chrono::days repeated_work_window{7};
constexpr int causes_followed_max = 8;

std::optional<engine::JobId> creator_of(const engine::JobDefinition& job) {
  if (job.enclosure) return job.enclosure->outermost;
  if (job.parent) return job.parent->job;
  if (!job.submitter.starts_with(engine::job_submitter_prefix)) return std::nullopt;
  return engine::parse_job_id(job.submitter.substr(engine::job_submitter_prefix.size()));
}

/// Returns whether the cause of this job, which was created after the restore, may also have
/// started it in the lost time (A11). Other jobs are read only while the restore is recent.
bool may_repeat_lost_job(const FlowCall& call, bool is_recent) try {
  const engine::JobDefinition* job = call.request.flow_job.get();
  engine::JobDefinition read;
  for (int followed = 0; followed < causes_followed_max; ++followed, job = &read) {
    if (job->message || job->from_outbox) return is_recent;
    if (job->key_root.empty()) return false;
    const std::optional<engine::JobId> creator = creator_of(*job);
    if (!creator) {
      const auto firing = job->admission ? job->admission->schedule : std::nullopt;
      return firing ? firing->scheduled_at <= call.restored_at : is_recent;
    }
    if (engine::created_at(*creator) <= call.restored_at) return true;
    if (!is_recent) return false;
    const auto loaded = call.reader.find(*creator);
    if (!loaded) return true;
    read = engine::decode_definition(loaded->definition);
  }
  return true;
} catch (const engine::UnreadableRecord&) {
  return true;
}

}  // namespace

void FunctionTurn::warn_after_restore(std::string_view operation) {
  const engine::JobDefinition& job = *call_.request.flow_job;
  const engine::TimePoint restored_at = call_.restored_at;
  if (restored_at == state_.checked_restore) return;
  const engine::TimePoint accepted_at =
      engine::created_at(job.enclosure ? job.enclosure->outermost : call_.request.id.job);
  // An id does not protect a job that the backup lacks, because release 1.0 may have run it.
  const bool is_in_backup = accepted_at <= restored_at;
  if (is_in_backup && job.has_stable_keys && is_named_by_id(operation)) return;
  const bool is_recent = accepted_at <= restored_at + repeated_work_window;
  const bool is_at_risk = is_in_backup || may_repeat_lost_job(call_, is_recent);
  if (is_recent || is_at_risk) state_.checked_restore = restored_at;
  if (!is_at_risk) return;
  warnings_.push_back(
      "idempotency keys may have changed: the store was restored, copied or failed over at " +
      text::to_text(restored_at) +
      ". If that lost records, this function may have run before with other results. Then " +
      std::string(operation_name(operation)) +
      " and later operations can get new keys or those of other work, if they have no id or first "
      "ran under stepd 1.0. Compare the job's operations with the records of its services");
}

}  // namespace stepd::flow
