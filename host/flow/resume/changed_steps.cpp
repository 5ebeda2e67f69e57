#include "host/flow/resume/changed_steps.hpp"

#include <algorithm>
#include <boost/json/value.hpp>
#include <memory>
#include <utility>
#include <variant>

#include "host/definition/reference.hpp"
#include "host/expression/expression.hpp"
#include "host/text/json_compare.hpp"
#include "host/text/json_cursor.hpp"
#include "host/text/json_value.hpp"
#include "host/text/schema.hpp"

namespace stepd::flow {
namespace {

using engine::JobDefinition;
using engine::StepDefinition;

/// Leaves only what says which work the step does.
void strip_to_work(StepDefinition& step, const engine::Catalogue& catalogue) {
  step.retry = step.compensate_retry = {};
  step.timeout = step.heartbeat = step.compensate_timeout = step.outage = std::nullopt;
  step.snapshot.reset();
  step.output_is_used = false;
  boost::json::value args = text::value_of(step.args.empty() ? "{}" : step.args.view());
  const engine::StepType* type = catalogue.find(step.type);
  if (type != nullptr && !type->args_schema.empty() && !step.args_have_references) {
    static_cast<void>(text::check_and_complete(args, type->args_schema, {}));
  }
  step.args = text::JsonText(text::comparable(args));
  change_body_jobs(step, [&catalogue](JobDefinition& body) {
    if (body.workflow) body.workflow->version = 0;
    body.has_stable_keys = false;
    for (StepDefinition& inner : body.steps) strip_to_work(inner, catalogue);
  });
}

StepDefinition without_main_bodies(StepDefinition step) {
  engine::Flow flow = *step.flow;
  for (engine::Branch& branch : flow.branches) {
    branch.body.job = nullptr;
    branch.body.reads.clear();
  }
  step.flow = {std::make_shared<const engine::Flow>(std::move(flow))};
  return step;
}

bool source_reads_job_id(std::string_view source, bool is_text = false) {
  if (source.find("job") == std::string_view::npos) return false;
  using expression::Expression;
  const auto parsed = is_text ? Expression::parse_text(source) : Expression::parse(source);
  const auto* valid = std::get_if<Expression>(&parsed);
  return valid != nullptr && std::ranges::any_of(valid->reads(), [](const expression::Read& read) {
           return read.path == engine::ValuePath{"job", "id"};
         });
}

bool template_reads_job_id(std::string_view json, bool has_expressions) {
  if (json.find("job") == std::string_view::npos) return false;
  const engine::References all = engine::references_in(text::value_of(json), has_expressions);
  const auto reads_it = [](const auto& each) {
    return source_reads_job_id(each.source, each.is_text);
  };
  return std::ranges::count(all.found, "/job/id", &engine::Reference::target) != 0 ||
         (has_expressions && std::ranges::any_of(all.expressions, reads_it));
}

bool step_reads_job_id(const StepDefinition& step, bool has_expressions) {
  if (source_reads_job_id(step.condition)) return true;
  if (template_reads_job_id(step.args.view(), has_expressions)) return true;
  for (const JobDefinition* body : body_jobs(step)) {
    for (const StepDefinition& inner : body->steps) {
      if (step_reads_job_id(inner, body->expressions)) return true;
    }
  }
  return step.flow && std::ranges::any_of(step.flow->branches, [&](const engine::Branch& branch) {
           return template_reads_job_id(branch.body.args.view(), has_expressions) ||
                  template_reads_job_id(branch.body.output.view(), has_expressions);
         });
}

}  // namespace

bool is_same_step(const StepDefinition& old, const StepDefinition& latest,
                  const engine::Catalogue& catalogue) {
  StepDefinition one = old;
  StepDefinition other = latest;
  strip_to_work(one, catalogue);
  strip_to_work(other, catalogue);
  return one == other;
}

bool is_same_around_bodies(const StepDefinition& old, const StepDefinition& latest,
                           const engine::Catalogue& catalogue) {
  return old.flow && latest.flow &&
         is_same_step(without_main_bodies(old), without_main_bodies(latest), catalogue);
}

std::string warning_of_job_id(const JobDefinition& job, const engine::Origin& origin) {
  std::string kept;
  std::string running;
  for (engine::StepIndex step = 0; step < job.steps.size(); ++step) {
    const StepDefinition& definition = job.steps[step];
    if (!step_reads_job_id(definition, job.expressions)) continue;
    const auto add_to = [&definition](std::string& list) {
      list.append(list.empty() ? "" : ", ") += text::in_quotes(definition.id);
    };
    const bool is_kept = std::ranges::count(origin.kept, step, &engine::KeptStep::step) != 0;
    const bool is_continued =
        origin.resumption &&
        std::ranges::count(origin.resumption->steps, step, &engine::ContinuedStep::step) != 0;
    if (is_kept || is_continued) add_to(kept);
    if (!is_kept && (!is_continued || definition.flow)) add_to(running);
  }
  if (kept.empty() || running.empty()) return {};
  return "job.id changes with a resume: " + kept + " used the old one, and " + running +
         " will read the new one; where they must agree, use job.first_id";
}

}  // namespace stepd::flow
