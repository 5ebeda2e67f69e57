#include <algorithm>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "host/core/flow/functions/committed_results.hpp"
#include "host/core/flow/functions/rerun_plan.hpp"
#include "host/core/rules/derived_job.hpp"
#include "host/core/rules/function_rules.hpp"
#include "host/features/definitions/named_jobs.hpp"
#include "host/features/jobs/reruns/prepared_reruns.hpp"
#include "host/features/jobs/reruns/repeated_effects.hpp"
#include "host/features/routes.hpp"
#include "model/codec.hpp"
#include "model/flow.hpp"

/// Shows what a resume or a rerun from a step would do, including the refusals of its commit.
namespace stepd::http {
namespace {

using engine::JobState;
using engine::Refused;
using engine::Verb;

std::optional<std::string> objection_of_store(storage::Reader& reader, const engine::LoadedJob& job,
                                              bool resumes) {
  const std::string name = "job " + engine::to_text(job.id);
  if (job.imported_at) return name + " was imported, and cannot be rerun";
  const auto derived = reader.derived(job.id, 1);
  if (!resumes || derived.empty() || derived.front().kind != engine::Origin::Kind::rerun)
    return std::nullopt;
  return name + " has already been rerun by job " + engine::to_text(derived.front().job);
}

std::optional<std::string> objection_to_start(storage::Reader& reader, const JobState& job,
                                              const std::string& from) {
  Verb verb{.kind = Verb::Kind::rerun, .step = from};
  if (job.settled && from.find('[') != std::string::npos) {
    auto planned = flow::plan_rerun(reader, job, from);
    if (const auto* refused = std::get_if<Refused>(&planned)) return refused->message;
    verb.kept = std::get<engine::KeptOperations>(std::move(planned));
  }
  if (const auto refused = objection_to_rerun(job, verb)) return refused->message;
  const auto made = std::get<engine::DerivedJob>(engine::derive(job, verb));
  if (made.derivation.goes_on) {
    const auto next = reader.undo_of(job.id);
    return next ? std::optional("job " + engine::to_text(*next) + " has already resumed this undo")
                : std::nullopt;
  }
  for (const engine::JobId source : made.derivation.relies_on) {
    if (reader.find(source) && !reader.undo_of(source)) continue;
    return "what the rerun would keep ran in job " + engine::to_text(source) +
           ", which has been undone or removed; rerun the whole job (--again), which repeats its "
           "effects";
  }
  return std::nullopt;
}

/// Returns null for a workflow function, which has no versions. Throws Refusal.
std::shared_ptr<const engine::JobDefinition> latest_version_of(const Scope& scope,
                                                               const engine::LoadedJob& job) {
  return with_latest_workflow(scope, job, {.kind = Verb::Kind::rerun, .from_failure = true})
      .replacement;
}

void add_workflow_versions(std::set<std::pair<std::string, std::uint32_t>>& versions,
                           const engine::JobDefinition& job) {
  if (job.workflow) versions.emplace(job.workflow->name, job.workflow->version);
  for (const engine::PlacedBody& each : engine::placed_bodies(job)) {
    add_workflow_versions(versions, *each.body->job);
  }
}

/// `why` does not read the bodies of such a job.
bool has_many_bodies(const JobState& job) {
  constexpr std::uint32_t examined_max = 300;
  return std::ranges::any_of(job.steps, [](const engine::StepState& step) {
    return step.children.settled > examined_max;
  });
}

}  // namespace

bool is_resumable(const Scope& scope, const engine::LoadedJob& loaded, const JobState& job) try {
  if (!job.settled || !job.backward || objection_of_store(scope.host.reader(), loaded, true))
    return false;
  if (has_many_bodies(job)) {
    return !objection_to_rerun(job, {.kind = Verb::Kind::rerun, .from_failure = true});
  }
  return std::holds_alternative<flow::ResumePlan>(resume_plan_of(scope, loaded, job));
} catch (const engine::UnreadableRecord&) {
  return false;
}

bool is_resumable_with_latest(const Scope& scope, const engine::LoadedJob& loaded,
                              const JobState& job) try {
  const auto latest = job.definition->workflow ? latest_version_of(scope, loaded) : nullptr;
  if (!latest) return false;
  std::set<std::pair<std::string, std::uint32_t>> before;
  std::set<std::pair<std::string, std::uint32_t>> now;
  add_workflow_versions(before, *job.definition);
  add_workflow_versions(now, *latest);
  return before != now &&
         (has_many_bodies(job) || std::holds_alternative<flow::ResumePlan>(
                                      resume_plan_of(scope, loaded, job, latest.get())));
} catch (const Refusal&) {
  return false;
}

bool is_undoable(storage::Reader& reader, const engine::LoadedJob& loaded,
                 const JobState& job) try {
  constexpr std::size_t examined_max = 20;
  if (job.settled != engine::SettledState::succeeded || job.definition->enclosure ||
      loaded.imported_at || reader.undo_of(job.id) ||
      std::holds_alternative<Refused>(engine::derive(job, {.kind = Verb::Kind::undo}))) {
    return false;
  }
  // A function counts as a saga step, also if none of its operations has a compensation.
  if (job.steps.size() != 1 || !engine::is_function(job, 0) || job.definition->origin) return true;
  const auto operations = reader.settled_children(job.id, 0, 0, examined_max + 1);
  const flow::CommittedResults committed = flow::committed_results(reader, {job.id, 0});
  return operations.size() > examined_max ||
         std::ranges::any_of(operations, [&](const storage::ChildLine& line) {
           if (committed.covers(line)) return false;
           const auto body = reader.find(line.job);
           return body && engine::has_anything_to_undo(engine::fold(*body));
         });
} catch (const engine::UnreadableRecord&) {
  return false;
}

api::RerunPlan show_rerun_plan(const Scope& scope, const api::ShowRerunPlanRequest& request) {
  const engine::LoadedJob loaded = find_job(scope, request);
  std::optional<std::string> from = request.from;
  if (!from && request.whole.value_or(false)) from.emplace();
  std::optional<std::string> refusal = objection_of_store(scope.host.reader(), loaded, !from);
  api::RerunPlan shown{.id = engine::to_text(loaded.id),
                       .already_rerun = if_true(refusal && !loaded.imported_at)};
  if (!refusal && from)
    refusal = objection_to_start(scope.host.reader(), engine::fold(loaded), *from);
  if (from && request.with_repeats.value_or(false)) {
    std::tie(shown.repeats, shown.repeats_more) =
        repeated_effects(scope.host.reader(), loaded, *from);
  }
  if (!refusal && !from) {
    const JobState job = engine::fold(loaded);
    const bool uses_latest = request.latest.value_or(false);
    const auto latest = uses_latest ? latest_version_of(scope, loaded) : nullptr;
    const auto planned = resume_plan_of(scope, loaded, job, latest.get());
    if (const auto* plan = std::get_if<flow::ResumePlan>(&planned)) {
      shown.kept = plan->report.kept.paths();
      shown.same_key = plan->report.same_key.paths();
      shown.new_key = plan->report.new_key.paths();
      shown.cleanups = plan->report.cleanups.paths();
    } else {
      refusal = std::get<Refused>(planned).message;
    }
  }
  shown.refusal = std::move(refusal);
  return shown;
}

}  // namespace stepd::http
