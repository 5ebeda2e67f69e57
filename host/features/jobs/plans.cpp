#include "base/http/text.hpp"
#include "host/core/definition/job_parser.hpp"
#include "host/core/definition/plan.hpp"
#include "host/features/definitions/named_jobs.hpp"
#include "host/features/job_refused.hpp"
#include "host/features/jobs/explain/flow_json.hpp"
#include "host/features/jobs/render.hpp"
#include "host/features/routes.hpp"
#include "model/names.hpp"

namespace stepd::http {
namespace {

std::optional<std::string> longest_field(const engine::Longest& longest) {
  return longest ? std::optional(to_text(*longest)) : std::nullopt;
}

void add_type(api::StepPlan& shown, const engine::StepTypeSnapshot& type,
              const engine::StepPlan& plan) {
  engine::RetryPolicy retry = type.retry;
  if (plan.behind_pivot) retry.attempts_max = 0;
  shown.kind = engine::name_of(type.kind);
  shown.version = type.version;
  shown.retry = policy_field(retry);
  shown.timeout = unless_zero(type.timeout);
  shown.heartbeat = unless_zero(type.heartbeat);
  shown.longest = longest_field(plan.forward);
  if (type.kind != engine::StepKind::saga) return;
  shown.compensation = {.retry = policy_field(type.compensate_retry),
                        .timeout = unless_zero(type.compensate_timeout),
                        .longest = longest_field(plan.back)};
}

api::StepPlan planned_step(const engine::JobDefinition& job, engine::StepIndex index,
                           const engine::StepPlan& plan, const engine::Catalogue& catalogue) {
  const engine::StepDefinition& step = job.steps[index];
  const engine::StepType* type = catalogue.find(step.type);
  const auto steps_of = [&](const engine::JobDefinition& body) {
    const bool is_cleanup = step.is_finally || step.compensation;
    const engine::JobPlan inner = engine::plan_of(body, plan.behind_pivot || is_cleanup);
    std::vector<api::Json> steps;
    steps.reserve(inner.order.size());
    for (const engine::StepIndex each : inner.order) {
      steps.emplace_back(api::to_json(planned_step(body, each, inner.steps[each], catalogue)));
    }
    return steps;
  };
  api::StepPlan shown{.id = step.id,
                      .step = step.type,
                      .after = ids_of_steps(job, step.after),
                      .pivot = step.pivot,
                      .plugin = type ? unless_empty(type->plugin) : std::nullopt,
                      .condition = condition_field(step),
                      .finally = if_true(step.is_finally),
                      .compensate = compensate_field(step, steps_of),
                      .flow = flow_field(step, steps_of)};
  if (step.snapshot) add_type(shown, *step.snapshot, plan);
  return shown;
}

}  // namespace

api::Plan plan_job(const Scope& scope, const api::PlanJobRequest& request) {
  engine::ParsedJob parsed = parse_draft(scope, request.tenant, request.body_text);
  if (!parsed.problems.empty()) throw Refusal(job_refused(std::move(parsed.problems)));
  parsed.definition.tenant = request.tenant;
  const auto catalogue = scope.host.catalogue();
  engine::Validated validated = validate_draft(scope, std::move(parsed), *catalogue);
  if (!validated.problems.empty()) throw Refusal(job_refused(validated.problems));
  const engine::JobDefinition& job = validated.definition;
  const engine::JobPlan plan = engine::plan_of(job);

  api::Plan shown{.name = job.name,
                  .deadline = unless_zero(job.deadline.value_or(engine::Duration{})),
                  .longest = longest_field(plan.forward),
                  .compensation = {ids_of_steps(job, plan.compensations), longest_field(plan.back)},
                  .warnings = remarks_of(validated.warnings)};
  for (const engine::StepIndex step : plan.order) {
    shown.steps.push_back(planned_step(job, step, plan.steps[step], *catalogue));
  }
  return shown;
}

}  // namespace stepd::http
