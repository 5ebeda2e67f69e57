#include "host/core/engine/job_head.hpp"

#include <algorithm>
#include <set>
#include <string>

#include "host/core/engine/call_quotas.hpp"
#include "host/core/engine/instance_jobs.hpp"
#include "host/core/rules/function_rules.hpp"
#include "host/core/rules/label_choice.hpp"
#include "host/core/rules/label_rules.hpp"
#include "host/core/rules/pool_rules.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/why.hpp"
#include "host/core/rules/withdrawn_builds.hpp"
#include "model/worker_pool.hpp"

namespace stepd::engine {
namespace {

bool starts_quick_call(const EffectAction& effect) {
  const auto* start = std::get_if<StartCall>(&effect);
  return start != nullptr && start->request->quick;
}

/// Returns the `JobHead::needs` of a step that no present build can run.
std::string need_of(const JobState& job, StepIndex step, const Catalogue& catalogue) {
  if (lacks_labelled_worker(job, step, catalogue)) return backlog_key(job, step);
  const std::string& type = job.definition->steps[step].type;
  if (lacks_label_choice(job, step, catalogue))
    return backlog_key(type, label_pattern_of(job, step));
  const StepType* loaded = catalogue.find(type);
  return loaded != nullptr && loaded->pool == PoolState::serving ? other_build_of(type) : type;
}

/// Says whether nothing offers this ready step of an outbox's job, whose sender got no warning.
bool is_unserved_from_outbox(const JobState& job, StepIndex step, const Catalogue& catalogue) {
  return job.definition->from_outbox && std::holds_alternative<Ready>(job.steps[step].condition) &&
         obstacle(job, step, catalogue) == Obstacle::type_missing;
}

/// A job on disk gets no timer, so its due time brings it back to be looked at (J8, U13).
void watch_unserved_steps(const JobState& job, JobHead& head, const HostContext& host) {
  for (const StepIndex step : job.progress.active) {
    const bool is_unserved = is_unserved_from_outbox(job, step, *host.catalogue);
    const auto overdue_at = is_unserved ? job.steps[step].ready_since + unfit_attention_after
                                        : label_overdue_at(job, step);
    if (!overdue_at) continue;
    const bool is_overdue = *overdue_at <= host.now.wall;
    if (is_overdue && (is_unserved || lacks_labelled_worker(job, step, *host.catalogue))) {
      head.attention = true;
    } else if (!head.due) {
      head.due = is_overdue ? host.now.wall + unfit_attention_after : *overdue_at;
    }
  }
}

/// The flag is raised once, as the job settles, because a rerun clears it in the store (P16).
bool is_flagged_once_settled(const ActiveJob& active, bool is_flagged) {
  if (active.draft().entries.empty()) return active.head_on_record.attention;
  return is_flagged || failed_after_commit(active.state()) || leaves_period_open(active.state());
}

}  // namespace

JobHead head_of(const ActiveJob& active, bool is_held, const WorkerSteps& worker_steps,
                const Builds& builds, const HostContext& host) {
  const JobState& job = active.state();
  JobHead head{
      .word = word_of(job), .attention = is_flagged_for_effect(job), .priority = job.priority};
  if (job.settled) {
    head.settled_at = job.last_at;
    head.attention =
        is_flagged_once_settled(active, head.attention || awaits_resume(job, *host.catalogue));
    return head;
  }
  bool can_go_on = is_held || active.permits.awaits_answer();  // in a moment
  can_go_on = can_go_on || has_conditions_left(job);
  bool lacks_permit = false;
  std::set<std::string> also_needs;
  for (const StepIndex step : job.progress.active) {
    const StepState& state = job.steps[step];
    const bool ready = std::holds_alternative<Ready>(state.condition);
    const auto* parked = std::get_if<Parked>(&state.condition);
    const Obstacle hindered = ready ? obstacle(job, step, *host.catalogue) : Obstacle::none;
    const bool has_build = hindered == Obstacle::none || hindered == Obstacle::elsewhere;
    const bool lacks_build = !has_build && hindered != Obstacle::paused &&
                             hindered != Obstacle::gate && hindered != Obstacle::bodies;
    const bool is_undecidable = lacks_build && is_prepared(job);  // (P7)
    const bool is_outdated =
        hindered == Obstacle::version_unfit || hindered == Obstacle::build_missing;  // (M20, J8)
    head.attention = head.attention || is_undecidable || is_outdated || wants_attention(state);
    const bool waits_for_type =
        lacks_build || (parked != nullptr &&
                        (parked->reason == ParkReason::crashes || awaits_untried_build(*parked)));
    const bool waits_for_permit = active.permits.waits(step);
    const bool is_callable = ready && has_build && !waits_for_permit;
    const bool waits_for_slot =
        active.worker_use.is_in_backlog && (is_callable || hindered == Obstacle::gate);
    if (waits_for_type || waits_for_slot || (state.unfit_since && missing_type_of(state))) {
      std::string need =
          waits_for_slot ? backlog_key(job, step) : need_of(job, step, *host.catalogue);
      if (const auto missing = missing_type_of(state)) need = other_build_of(*missing);
      if (waits_for_slot && (job.gate || !worker_steps.is_for_workers(job, step)))
        need = quota_need;
      if (head.needs.empty()) head.needs = need;
      if (head.needs != need) also_needs.insert(std::move(need));
      if (has_open_label_choice(job, step)) also_needs.emplace(label_choice_need);
    }
    lacks_permit = lacks_permit || waits_for_permit;
    can_go_on = can_go_on || (is_callable && !waits_for_slot) || is_in_call(state);
  }
  const bool stays_queued = active.awaits_quota() && job.rows == 1 && !lacks_permit;
  const bool is_idle =
      (head.word == JobWord::queued && !stays_queued) || head.word == JobWord::running;
  if (is_idle && !can_go_on && (!head.needs.empty() || lacks_permit)) head.word = JobWord::waiting;
  head.due = can_go_on ? std::optional(host.now.wall) : active.due();
  if (!head.needs.empty()) watch_unserved_steps(job, head, host);
  if (builds.has_foreign_targets() && active.awaits_quota() &&
      (head.needs == quota_need || also_needs.contains(std::string(quota_need)))) {
    also_needs.insert(own_quota_need(builds.foreign_targets()));
  }
  head.also_needs.assign(also_needs.begin(), also_needs.end());
  return head;
}

bool needs_to_be_seen(const ActiveJob& active, const JobHead& head) {
  if (active.acceptance) return true;
  if (active.owes_marks && active.state().progress.broods_open != 0) return true;
  const auto stands_out = [](JobWord word) {
    return word == JobWord::compensating || word == JobWord::paused;
  };
  const JobHead& known = active.head_on_record;
  if (known.wait > Duration::zero()) return true;
  if (known.attention != head.attention || known.priority != head.priority) return true;
  // Whoever takes over after a crash must not find it waiting longer than it does.
  if (head.due && (!known.due || *head.due < *known.due)) return true;
  const bool needs_others = known.needs != head.needs || known.also_needs != head.also_needs;
  if (!known.due && needs_others) return true;
  const bool waited = known.word == JobWord::waiting || known.word == JobWord::prepared;
  // It goes on; but a saga's instance is likely to wait again within a moment.
  const bool is_brief = is_instance(active.state()) && head.word == JobWord::running &&
                        std::ranges::any_of(active.draft().effects, starts_quick_call);
  if (waited && head.word != known.word && !is_brief) return true;
  if (head.word == JobWord::waiting && !head.needs.empty() && known.word != head.word) return true;
  return known.word != head.word && (stands_out(head.word) || stands_out(known.word));
}

}  // namespace stepd::engine
