#include "host/core/flow/resume/changed_steps.hpp"

#include <boost/json/value.hpp>
#include <memory>
#include <utility>

#include "base/json/json_compare.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_value.hpp"
#include "base/schema/schema.hpp"

namespace stepd::flow {
namespace {

using engine::JobDefinition;
using engine::StepDefinition;

/// Leaves only what says which work the step does.
void strip_to_work(StepDefinition& step, const engine::Catalogue& catalogue,
                   values::PartReader& parts) {
  step.retry = step.compensate_retry = {};
  step.timeout = step.heartbeat = step.compensate_timeout = step.outage = std::nullopt;
  step.snapshot.reset();
  step.output_is_used = false;
  step.args = parts.filled(step.args);
  boost::json::value args = text::value_of(step.args.empty() ? "{}" : step.args.view());
  const engine::StepType* type = catalogue.find(step.type);
  if (type != nullptr && !type->args_schema.empty() && !step.args_have_references) {
    static_cast<void>(text::check_and_complete(args, type->args_schema, {}));
  }
  step.args = text::JsonText(text::comparable(args));
  change_body_jobs(step, [&catalogue, &parts](JobDefinition& body) {
    if (body.workflow) body.workflow->version = 0;
    body.has_stable_keys = false;
    for (StepDefinition& inner : body.steps) strip_to_work(inner, catalogue, parts);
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

}  // namespace

bool is_same_step(const StepDefinition& old, const StepDefinition& latest,
                  const engine::Catalogue& catalogue, values::PartReader& parts) {
  StepDefinition one = old;
  StepDefinition other = latest;
  strip_to_work(one, catalogue, parts);
  strip_to_work(other, catalogue, parts);
  return one == other;
}

bool is_same_around_bodies(const StepDefinition& old, const StepDefinition& latest,
                           const engine::Catalogue& catalogue, values::PartReader& parts) {
  return old.flow && latest.flow &&
         is_same_step(without_main_bodies(old), without_main_bodies(latest), catalogue, parts);
}

}  // namespace stepd::flow
