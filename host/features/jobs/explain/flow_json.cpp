#include "host/features/jobs/explain/flow_json.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <string>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/functions/function_record.hpp"
#include "host/core/flow/states.hpp"
#include "host/core/rules/deferred_steps.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "model/large_value.hpp"
#include "model/resumption.hpp"

namespace stepd::http {
namespace {

api::FlowBody shown_body(const engine::Body& body, const BodySteps& steps_of) {
  constexpr std::array forms{"step", "steps", "workflow", "fail", "output"};
  api::FlowBody shown{.form = forms[static_cast<std::size_t>(body.form)],
                      .timeout = body.timeout,
                      .fail = body.fail,
                      .output = body.output};
  if (!body.job) return shown;
  if (const auto& workflow = body.job->workflow) {
    shown.workflow = workflow->name + "@" + std::to_string(workflow->version);
  }
  shown.steps = steps_of(*body.job);
  return shown;
}

api::FlowBody body_or_race(const engine::Branch& branch, const BodySteps& steps_of) {
  if (branch.racers.empty()) return shown_body(branch.body, steps_of);
  std::vector<api::FlowBodyRace> race;
  race.reserve(branch.racers.size());
  for (const engine::Body& racer : branch.racers) {
    race.push_back({racer.job->name, api::Json(api::to_json(shown_body(racer, steps_of)))});
  }
  return {.form = "race", .race = std::move(race)};
}

api::StepFlowItem shown_branch(const engine::Branch& branch, const BodySteps& steps_of) {
  api::StepFlowItem shown{.if_ = unless_empty(branch.condition),
                          .from_data = branch.numbers,
                          .body = body_or_race(branch, steps_of)};
  if (const auto& loop = branch.for_each) {
    shown.for_each = loop->items;
    shown.as = loop->variable;
    shown.parallel = loop->parallel;
  }
  if (const auto& loop = branch.until) {
    shown.until = loop->condition;
    shown.every = unless_zero(loop->every);
    shown.times_max = loop->times_max;
  }
  std::vector<api::FlowHandler> handlers;
  handlers.reserve(branch.handlers.size());
  for (const engine::Handler& each : branch.handlers) {
    handlers.push_back({each.filter.codes, each.filter.in_doubt, shown_body(each.body, steps_of)});
  }
  if (!handlers.empty()) shown.catch_ = handlers.front();
  if (handlers.size() > 1) shown.catches = std::move(handlers);
  return shown;
}

/// These operations have a number, but no child (H9).
std::vector<engine::Spawn> held_operations(storage::Reader& reader, const engine::JobState& job,
                                           engine::StepIndex step) {
  if (job.steps[step].effect == engine::Effect::done) return {};
  auto state = flow::stored_state<flow::FunctionState>(reader, {.job = job.id, .step = step});
  return state ? std::move(state->held.spawns) : std::vector<engine::Spawn>();
}

std::uint32_t length_of(std::string_view list) {
  if (const auto part = engine::parse_stand_in(list))
    return static_cast<std::uint32_t>(part->count);
  std::uint32_t count = 0;
  text::JsonCursor cursor(list);
  for (cursor.open(); cursor.more(); ++count) cursor.take();
  return count;
}

/// A resumed loop has no children for its kept iterations, so only its checkpoint can tell (J16).
std::optional<std::uint32_t> started_in_resumed_loop(storage::Reader& reader,
                                                     const engine::JobState& job,
                                                     engine::StepIndex step) {
  if (!job.definition->steps[step].flow || continued_step(*job.definition, step) == nullptr)
    return std::nullopt;
  const std::string_view items = engine::items_in(engine::args_of(job, step).view());
  if (!items.empty() && job.steps[step].effect == engine::Effect::done) return length_of(items);
  const auto progress = flow::stored_state<flow::Progress>(reader, {.job = job.id, .step = step});
  return progress ? progress->index + (engine::branch_in(job, step).until ? 1U : 0U) : 0U;
}

}  // namespace

std::vector<api::Json> outline_of(const engine::JobDefinition& body) {
  std::vector<api::Json> steps;
  for (const engine::StepDefinition& step : body.steps) {
    api::FlowBodyStep outline{.id = step.id,
                              .step = step.type,
                              .condition = condition_field(step),
                              .finally = if_true(step.is_finally)};
    if (const auto undo = compensate_field(step, outline_of)) {
      outline.compensate = api::Json(api::to_json(*undo));
    }
    if (const auto flow = flow_field(step, outline_of)) {
      auto& branches = outline.flow.emplace();
      for (const api::StepFlowItem& branch : *flow) branches.emplace_back(api::to_json(branch));
    }
    steps.emplace_back(api::to_json(outline));
  }
  return steps;
}

std::optional<api::StepCondition> condition_field(const engine::StepDefinition& step,
                                                  const std::optional<engine::Choice>& choice) {
  if (step.condition.empty()) return std::nullopt;
  if (!choice) return api::StepCondition{.if_ = step.condition};
  return api::StepCondition{.if_ = step.condition,
                            .result = choice->branch == 0U,
                            .branch = std::optional<api::Integer>(choice->branch),
                            .values = or_null(choice->values)};
}

std::optional<api::FlowCompensation> compensate_field(const engine::StepDefinition& step,
                                                      const BodySteps& steps_of) {
  if (!step.compensation) return std::nullopt;
  const engine::Branch& branch = step.compensation->branches.front();
  return api::FlowCompensation{if_true(branch.only_if_done), shown_body(branch.body, steps_of)};
}

std::optional<std::vector<api::StepFlowItem>> flow_field(const engine::StepDefinition& step,
                                                         const BodySteps& steps_of) {
  if (!step.flow) return std::nullopt;
  std::vector<api::StepFlowItem> branches;
  branches.reserve(step.flow->branches.size());
  for (const engine::Branch& branch : step.flow->branches) {
    branches.push_back(shown_branch(branch, steps_of));
  }
  return branches;
}

std::optional<LoopCount> loop_count(storage::Reader& reader, const engine::JobState& job,
                                    engine::StepIndex step,
                                    std::span<const engine::ChildCounts> children) {
  const engine::StepState& state = job.steps[step];
  if (!engine::has_bodies(job, step) || state.last_call == 0 || engine::undone_job(*job.definition))
    return std::nullopt;
  const engine::Branch& branch = engine::branch_in(job, step);
  const bool is_function = engine::is_function(job, step);
  if (!is_function && (!branch.is_loop() || !branch.body_at(0).job)) return std::nullopt;
  LoopCount count;
  const std::string_view args = engine::args_of(job, step).view();
  const std::string_view items = !is_function && branch.for_each ? engine::items_in(args) : "";
  if (!items.empty()) count.total = length_of(items);
  if (!branch.racers.empty()) count.total = static_cast<std::uint32_t>(branch.racers.size());
  const auto last_child = [&](std::uint32_t index) {
    auto child = branch.handlers.empty() ? std::nullopt
                                         : reader.child(job.id, {step, handler_key(branch, index)});
    return child ? child : reader.child(job.id, {step, body_key(branch, index)});
  };
  // Iterations start in order, so the first one without a child is found by bisection.
  std::uint32_t end = branch.until ? branch.until->times_max : count.total.value_or(0);
  const auto counts = std::ranges::find(children, step, &engine::ChildCounts::step);
  const auto held = is_function ? held_operations(reader, job, step) : std::vector<engine::Spawn>();
  // Kept and held operations have no child, so the search begins after them.
  if (const auto* kept = flow::kept_operations(*job.definition, step)) count.started = kept->count;
  if (!held.empty())
    count.started = std::max(count.started, flow::operation_of(held.back().key) + 1);
  if (const auto deferred = engine::last_deferred(job, step)) count.started = *deferred + 1;
  // Usually all children of a function are operations, which one read confirms.
  if (is_function && count.started == 0 && counts != children.end() &&
      last_child(counts->spawned - 1)) {
    count.started = end = counts->spawned;
  }
  // Without handlers and undos, a loop that has as many children as items has started them all.
  if (!items.empty() && branch.handlers.empty() && state.phase == engine::Phase::execute &&
      counts != children.end() && counts->spawned == end) {
    count.started = end;
  }
  for (std::uint32_t bound = count.started + 1; is_function && end == 0; bound *= 2) {
    if (!last_child(bound)) end = bound;
  }
  if (const auto known = started_in_resumed_loop(reader, job, step)) count.started = end = *known;
  while (count.started < end) {
    const std::uint32_t middle = count.started + (end - count.started) / 2;
    if (last_child(middle)) {
      count.started = middle + 1;
    } else {
      end = middle;
    }
  }
  while (!held.empty() && count.started != 0 && !last_child(count.started - 1)) --count.started;
  count.finished = count.started;
  for (const engine::Spawn& each : held) {
    const bool may_start = !job.backward && job.progress.active.contains(step);
    if (may_start && flow::operation_of(each.key) < count.started) --count.finished;
  }
  // An unfinished iteration has one unsettled child. Undos begin only after all have finished.
  if (counts != children.end() && state.phase == engine::Phase::execute) {
    count.finished -= std::min(count.finished, counts->spawned - counts->settled);
  }
  return count;
}

std::optional<api::JobBodyOf> body_of_field(const engine::JobDefinition& job,
                                            std::string_view step) {
  if (!job.enclosure || !job.parent || engine::undone_job(job)) return std::nullopt;
  const std::string& key = job.parent->key;
  api::JobBodyOf place{.job = engine::to_text(job.parent->job),
                       .step = unless_empty(step),
                       .handler = key.ends_with("catch"),
                       .compensation = if_true(engine::is_name_of_undo(key)),
                       .outermost = engine::to_text(job.enclosure->outermost)};
  std::uint32_t index = 0;
  if (std::from_chars(key.data(), key.data() + key.size(), index).ec != std::errc()) return place;
  place.iteration = index;
  // Other inline bodies are named after their step.
  if (!job.workflow && !step.empty() && step != job.name) place.racer = job.name;
  return place;
}

}  // namespace stepd::http
