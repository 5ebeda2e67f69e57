#include "host/features/jobs/reruns/prepared_reruns.hpp"

#include <algorithm>
#include <chrono>
#include <memory>
#include <span>
#include <string>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/functions/rerun_plan.hpp"
#include "host/core/rules/derived_job.hpp"
#include "host/core/values/job_values.hpp"
#include "model/codec.hpp"
#include "model/function_instance.hpp"
#include "model/names.hpp"
#include "model/resumption.hpp"

namespace stepd::http {
namespace {

using engine::JobId;
using engine::JobState;
using engine::Refused;
using engine::Verb;
using Prepared = std::variant<engine::PreparedRerun, Refused>;

Refused not_resumable(JobId job, const std::string& fact) {
  return {.message = "job " + engine::to_text(job) + " cannot be resumed: " + fact};
}

/// An instance cannot be rerun as a whole, and only a resume keeps its state (I4).
bool is_cancelled_instance(const JobState& job) {
  return job.settled == engine::SettledState::cancelled && !job.definition->enclosure &&
         engine::function_instance_of(*job.definition) != nullptr;
}

/// A resume of that parent starts the child again, so the two together would do its work twice.
std::optional<JobId> failed_parent_of(storage::Reader& reader, const engine::JobDefinition& job) {
  if (!job.parent || job.from_outbox) return std::nullopt;
  const auto loaded = reader.find(job.parent->job);
  if (!loaded) return std::nullopt;
  const JobState parent = engine::fold(*loaded);
  const bool is_kept =
      std::holds_alternative<engine::Succeeded>(parent.steps.at(job.parent->step).condition);
  return parent.backward && !is_kept ? std::optional(parent.id) : std::nullopt;
}

/// Returns the newest job that has this job's key (J3) or its delivery (M16).
JobId newest_run_of(const Scope& scope, const engine::LoadedJob& loaded, const JobState& job) {
  constexpr std::size_t letters_max = 10'000;
  storage::Reader& reader = scope.host.reader();
  JobId newest = job.id;
  if (!loaded.key.empty()) {
    const auto holder =
        reader.job_of_key(loaded.tenant, {.key = loaded.key}, scope.host.now().wall);
    if (holder) newest = std::max(newest, holder->id);
  }
  const auto& message = job.definition->message;
  if (!message) return newest;
  // A later message under the same id is another delivery. A job's id has whole milliseconds.
  const engine::TimePoint latest = engine::created_at(job.id) + std::chrono::milliseconds(1);
  for (const storage::LetterLine& letter :
       reader.letters(loaded.tenant, message->id, letters_max)) {
    if (letter.subscriber == message->subscriber && letter.message.at <= latest)
      newest = std::max(newest, letter.job.value_or(newest));
  }
  return newest;
}

/// A replay shares its keys with earlier runs. A resume would give new keys to the steps that only
/// those have reached. A replay that has undone something has no better way to go on.
bool may_be_behind_earlier_run(storage::Reader& reader, const JobState& job) {
  const auto shares_keys = [](const engine::JobDefinition& run) {
    return run.message && run.message->replayed && !run.key_root.empty();
  };
  if (!shares_keys(*job.definition)) return false;
  const flow::WorkEffects own = flow::effects_in(reader, {.job = job});
  if (own.has_spent_keys()) return false;
  for (auto run = job.definition; shares_keys(*run);) {
    const auto& origin = run->origin;
    const auto loaded = origin ? reader.find(origin->job) : std::nullopt;
    if (!loaded) return true;
    const flow::SettledWork earlier{.job = engine::fold(*loaded)};
    if (!std::ranges::includes(own.all_standing, flow::effects_in(reader, earlier).all_standing))
      return true;
    run = earlier.job.definition;
  }
  return false;
}

std::optional<Refused> objection_of_other_runs(const Scope& scope, const engine::LoadedJob& loaded,
                                               const JobState& job) {
  const JobId newest = newest_run_of(scope, loaded, job);
  // The commit refuses a job that has a rerun, or recognises a repeated request.
  if (!scope.host.reader().derived(job.id, 1).empty()) return std::nullopt;
  if (newest != job.id) {
    return not_resumable(job.id, "job " + engine::to_text(newest) +
                                     " has taken over its key or message; if it has failed, resume "
                                     "that job (job rerun --failed)");
  }
  if (!may_be_behind_earlier_run(scope.host.reader(), job)) return std::nullopt;
  return not_resumable(job.id,
                       "it is a replay, and an earlier run may have got further; replay the dead "
                       "letter again, which keeps its idempotency keys");
}

Prepared prepare_resume(const Scope& scope, const engine::LoadedJob& loaded, JobState job,
                        const Verb& verb) {
  const std::string id = engine::to_text(job.id);
  auto planned = resume_plan_of(scope, loaded, std::move(job), verb.replacement.get());
  if (auto* refused = std::get_if<Refused>(&planned)) return std::move(*refused);
  auto& plan = std::get<flow::ResumePlan>(planned);
  const std::vector<std::string>& cleanups = plan.report.cleanups.paths();
  if (cleanups.empty() || verb.repeats_cleanups)
    return engine::PreparedRerun{.resumed = std::move(plan.origin)};
  const std::string others =
      cleanups.size() == 1 ? "" : " and " + std::to_string(cleanups.size() - 1) + " more";
  return Refused{
      .why = Refused::Why::cleanup_has_run,
      .message = "job " + id + " has run " + cleanups.front() + others +
                 ", which may have released what a kept step acquired; if the remaining steps do "
                 "not need that, resume the job with repeat_cleanups (job rerun --failed --yes)"};
}

/// A rerun that states nothing repeats no effect (J23). The job's own record allows a whole one.
Prepared prepare_plain_rerun(const Scope& scope, const engine::LoadedJob& loaded, JobState job,
                             const Verb& verb, RerunOf subject) {
  storage::Reader& reader = scope.host.reader();
  Prepared whole = prepare_replay(reader, job, subject);
  const auto* replay = std::get_if<engine::PreparedRerun>(&whole);
  if (replay == nullptr || replay->keeps_keys || can_reuse_keys(job)) return whole;
  const std::string id = engine::to_text(job.id);
  const std::string lasting = flow::effects_in(reader, {.job = job}).lasting();
  const bool has_failed = job.settled == engine::SettledState::failed ||
                          job.settled == engine::SettledState::compensated;
  if (!lasting.empty() && has_failed) return prepare_resume(scope, loaded, std::move(job), verb);
  if (subject == RerunOf::dead_letter) return whole;
  const JobId newest = newest_run_of(scope, loaded, job);
  if (lasting.empty() && (newest == job.id || !reader.derived(job.id, 1).empty())) return whole;
  const std::string fact =
      lasting.empty() ? "job " + engine::to_text(newest) + " has taken over its key or message"
                      : "its step " + text::in_quotes(lasting) + " has taken effect, or may have";
  return Refused{.message = "job " + id + " is not rerun, because " + fact +
                            "; rerun it from a step, or with again to repeat all effects",
                 .hints = {{"rerun_job", id, {"again"}}}};
}

/// The engine answers for a job that is missing or unreadable. A resume must never reach it without
/// a plan, because the whole job would run again.
Prepared prepare_rerun(const Scope& scope, JobId id, const Verb& verb, RerunOf subject) try {
  const auto loaded = scope.host.reader().find(id);
  if (!loaded && verb.from_failure) return not_resumable(id, "it has been removed");
  if (!loaded) return engine::PreparedRerun{};
  JobState job = engine::fold(*loaded);
  if (verb.from_failure || (subject == RerunOf::dead_letter && is_resumed(*job.definition))) {
    if (subject != RerunOf::job && is_cancelled_instance(job)) {
      return not_resumable(id, "it has not failed (it is cancelled); resume it by its id");
    }
    return prepare_resume(scope, *loaded, std::move(job), verb);
  }
  if (!verb.repeats_effects && !undone_job(*job.definition) && !objection_to_rerun(job, verb)) {
    return prepare_plain_rerun(scope, *loaded, std::move(job), verb, subject);
  }
  return prepare_replay(scope.host.reader(), std::move(job), subject);
} catch (const engine::UnreadableRecord& error) {
  if (verb.repeats_effects) return engine::PreparedRerun{};
  return Refused{.why = Refused::Why::unreadable,
                 .message = not_resumable(id, error.what()).message};
}

/// Prepares the first of these jobs, until their plans have 4 MiB.
std::vector<Prepared> prepare_portion(const Scope& scope, std::span<const JobId> jobs,
                                      const Verb& verb, RerunOf subject) {
  constexpr std::size_t bytes_max = std::size_t{4} << 20U;
  std::vector<Prepared> portion(jobs.size());
  std::size_t bytes = 0;
  const auto prepare = [&](std::size_t at) {
    portion[at] = prepare_rerun(scope, jobs[at], engine::verb_for(jobs[at], verb), subject);
    const auto* rerun = std::get_if<engine::PreparedRerun>(&portion[at]);
    if (rerun != nullptr && rerun->resumed) bytes += encode_origin(*rerun->resumed).size();
  };
  portion.resize(
      scope.host.reader().read_each(jobs.size(), prepare, [&] { return bytes >= bytes_max; }));
  return portion;
}

/// Cuts the job that another version makes, and puts back what that version's expressions look into
/// (Z4). Its arguments are whole so far, and share their parts with the old job's.
void cut_replacement(const Scope& scope, JobId id, engine::PreparedRerun& rerun) {
  if (!rerun.replacement) return;
  auto job = std::make_shared<engine::JobDefinition>(*rerun.replacement);
  if (rerun.resumed) job->origin = *rerun.resumed;
  const auto loaded = values::has_large_values(*job) ? scope.host.reader().find(id) : std::nullopt;
  if (!loaded) return;
  const engine::JobDefinition old = engine::decode_definition(loaded->definition);
  job->message = old.message;
  values::PartReader parts(scope.host.reader(), old.tenant);
  static_cast<void>(parts.filled(old.args));
  values::JobCutter cutter(scope.host.large_values(), parts, old.tenant);
  cutter.cut(*job);
  scope.host.store_pieces(cutter.take_pieces());
  if (auto origin = std::exchange(job->origin, std::nullopt)) rerun.resumed = *std::move(origin);
  rerun.replacement = std::move(job);
}

}  // namespace

std::vector<engine::Verdict> act_prepared(const Scope& scope, const std::vector<JobId>& jobs,
                                          const Verb& verb, RerunOf subject) {
  if (verb.kind != Verb::Kind::rerun || !verb.step.empty())
    return scope.host.act_on_each(jobs, verb);
  std::vector<engine::Verdict> verdicts(jobs.size());
  for (std::size_t next = 0; next < jobs.size();) {
    const auto portion = std::make_shared<engine::PreparedReruns>();
    std::vector<JobId> asked;
    std::vector<std::size_t> places;
    for (Prepared& prepared :
         prepare_portion(scope, std::span(jobs).subspan(next), verb, subject)) {
      const std::size_t place = next++;
      if (auto* refused = std::get_if<Refused>(&prepared)) {
        verdicts[place] = std::move(*refused);
        continue;
      }
      auto& rerun = std::get<engine::PreparedRerun>(prepared);
      rerun.replacement = engine::verb_for(jobs[place], verb).replacement;
      cut_replacement(scope, jobs[place], rerun);
      if (rerun.resumed || rerun.keeps_keys || rerun.replacement)
        portion->emplace(jobs[place], std::move(rerun));
      asked.push_back(jobs[place]);
      places.push_back(place);
    }
    if (asked.empty()) continue;
    Verb with_portion = verb;
    with_portion.prepared = portion;
    // An earlier rerun may have had the effects that the job itself has not.
    const bool checks_reruns = subject == RerunOf::job || verb.newest_rerun_seen;
    if (checks_reruns && !verb.repeats_effects) with_portion.newest_rerun_seen = JobId{};
    auto answers = scope.host.act_on_each(std::move(asked), with_portion);
    for (std::size_t at = 0; at < places.size(); ++at)
      verdicts[places[at]] = std::move(answers.at(at));
  }
  return verdicts;
}

Prepared prepare_replay(storage::Reader& reader, JobState job, RerunOf subject) {
  if (!job.settled || !job.backward || !job.definition->message || can_reuse_keys(job))
    return engine::PreparedRerun{};
  const flow::SettledWork work{.job = std::move(job)};
  const flow::WorkEffects effects = flow::effects_in(reader, work);
  if (!effects.fenced.empty() && subject == RerunOf::dead_letter) {
    const std::string id = engine::to_text(work.job.id);
    return Refused{.message = "job " + id +
                              " cannot be replayed: " + flow::objection_to_fenced(effects.fenced),
                   .hints = {{"rerun_job", id, {"again"}}}};
  }
  if (subject == RerunOf::dead_letter && is_resumed(*work.job.definition) &&
      !effects.standing.empty()) {
    return Refused{.message = "job " + engine::to_text(work.job.id) +
                              " is a resumed job, so a new delivery would repeat step " +
                              text::in_quotes(effects.standing) +
                              "; replay without latest, or rerun the job with latest and again to "
                              "repeat its effects"};
  }
  return engine::PreparedRerun{.keeps_keys = !effects.has_spent_keys() &&
                                             !work.job.definition->key_root.empty()};
}

std::optional<Refused> objection_to_rerun(const JobState& job, const Verb& verb) {
  if (!job.settled) {
    const std::string id = engine::to_text(job.id);
    return Refused{.message = "job " + id + " has not settled, so it cannot be rerun",
                   .hints = {{"show_why", id}}};
  }
  auto derived = engine::derive(job, verb);
  if (auto* refused = std::get_if<Refused>(&derived)) return std::move(*refused);
  if (!verb.from_failure) return std::nullopt;
  if (undone_job(*job.definition))
    return not_resumable(job.id, "it is an undo, which a plain rerun continues");
  if (job.settled == engine::SettledState::failed ||
      job.settled == engine::SettledState::compensated || is_cancelled_instance(job))
    return std::nullopt;
  return not_resumable(job.id, "it has not failed (it is " + std::string(name_of(*job.settled)) +
                                   "); rerun it from a step, or with --again, which repeats the "
                                   "effects of the steps that run");
}

std::variant<flow::ResumePlan, Refused> resume_plan_of(const Scope& scope,
                                                       const engine::LoadedJob& loaded,
                                                       JobState job,
                                                       const engine::JobDefinition* latest) {
  const JobId id = job.id;
  if (auto refused = objection_to_rerun(job, {.kind = Verb::Kind::rerun, .from_failure = true}))
    return *std::move(refused);
  if (auto refused = objection_of_other_runs(scope, loaded, job)) return *std::move(refused);
  if (const auto parent = failed_parent_of(scope.host.reader(), *job.definition)) {
    return not_resumable(id,
                         "it is a part of job " + engine::to_text(*parent) +
                             ", which has rolled back too; resume that job (job rerun --failed)");
  }
  if (latest != nullptr && latest->transaction &&
      latest->steps.size() != job.definition->steps.size()) {
    return not_resumable(id,
                         "it belongs to a transaction, so the latest version may change its "
                         "steps, but not their number; put new steps into a block");
  }
  const auto catalogue = scope.host.catalogue();
  const flow::ResumeContext context{
      .reader = scope.host.reader(),
      .limits = scope.settings.limits,
      .catalogue = *catalogue,
      .now = scope.host.now().wall,
      .store_of = [&scope](JobId each) { return scope.host.store_of(each); },
      .uses_latest = latest != nullptr};
  try {
    flow::ResumePlan plan = flow::plan_resume(context, {.job = std::move(job)}, latest);
    if (plan.report.changed.empty()) return plan;
    return not_resumable(id, "the work of step " + text::in_quotes(plan.report.changed) +
                                 " stands or may stand, but the latest version changes, moves or "
                                 "removes that step; restore it, or rerun the whole job (--again), "
                                 "which repeats its effects");
  } catch (const flow::RerunRefused& refused) {
    return not_resumable(id, refused.what());
  }
}

}  // namespace stepd::http
