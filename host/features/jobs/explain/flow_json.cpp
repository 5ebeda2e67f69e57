#include "host/features/jobs/explain/flow_json.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <string>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/functions/function_record.hpp"
#include "host/core/flow/states.hpp"
#include "host/core/rules/deferred_steps.hpp"
#include "host/core/rules/request_rules.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "host/features/jobs/render.hpp"
#include "model/resumption.hpp"

namespace stepd::http {
namespace {

void write_body(JsonWriter& json, const engine::Body& body, const BodyStepsWriter& write_steps) {
  constexpr std::array<std::string_view, 5> forms{"step", "steps", "workflow", "fail", "output"};
  json.begin_object();
  json.member("form", forms[static_cast<std::size_t>(body.form)]);
  if (!body.timeout.empty()) json.member("timeout", body.timeout);
  if (!body.fail.empty()) json.member("fail", body.fail);
  if (!body.output.empty()) json.member("output", body.output);
  if (body.job && body.job->workflow) {
    const engine::WorkflowLink& workflow = *body.job->workflow;
    json.member("workflow", workflow.name + "@" + std::to_string(workflow.version));
  }
  json.key("steps");
  json.begin_array();
  if (body.job) write_steps(*body.job);
  json.end_array();
  json.end_object();
}

void write_race(JsonWriter& json, const engine::Branch& branch,
                const BodyStepsWriter& write_steps) {
  json.begin_object();
  json.member("form", std::string_view("race"));
  json.key("steps");
  json.begin_array();
  json.end_array();
  json.key("race");
  json.begin_array();
  for (const engine::Body& racer : branch.racers) {
    json.begin_object();
    json.member("id", racer.job->name);
    json.key("body");
    write_body(json, racer, write_steps);
    json.end_object();
  }
  json.end_array();
  json.end_object();
}

void write_handler(JsonWriter& json, const engine::Handler& handler,
                   const BodyStepsWriter& write_steps) {
  json.begin_object();
  json.key("codes");
  json.begin_array();
  for (const std::string& code : handler.filter.codes) json.text(code);
  json.end_array();
  json.member("in_doubt", handler.filter.in_doubt);
  json.key("body");
  write_body(json, handler.body, write_steps);
  json.end_object();
}

void write_branch(JsonWriter& json, const engine::Branch& branch,
                  const BodyStepsWriter& write_steps) {
  json.begin_object();
  if (!branch.condition.empty()) json.member("if", branch.condition);
  if (branch.for_each) {
    json.member("for_each", branch.for_each->items);
    json.member("as", branch.for_each->variable);
    json.member("parallel", branch.for_each->parallel);
  }
  if (branch.until) {
    json.member("until", branch.until->condition);
    write_span(json, "every", branch.until->every);
    json.member("times_max", branch.until->times_max);
  }
  if (!branch.numbers.empty()) json.member("from_data", branch.numbers);
  if (branch.only_if_done) json.member("only_if_done", true);
  json.key("body");
  if (branch.racers.empty()) {
    write_body(json, branch.body, write_steps);
  } else {
    write_race(json, branch, write_steps);
  }
  if (!branch.handlers.empty()) {
    json.key("catch");
    write_handler(json, branch.handlers.front(), write_steps);
  }
  if (branch.handlers.size() > 1) {
    json.key("catches");
    json.begin_array();
    for (const engine::Handler& each : branch.handlers) write_handler(json, each, write_steps);
    json.end_array();
  }
  json.end_object();
}

void write_condition(JsonWriter& json, const engine::StepDefinition& step,
                     const std::optional<engine::Choice>& choice) {
  if (step.condition.empty()) return;
  json.key("condition");
  json.begin_object();
  json.member("if", step.condition);
  if (choice) {
    json.member("result", choice->branch == 0U);
    json.key("branch");
    choice->branch ? json.integer(*choice->branch) : json.null();
    json.member("values", choice->values);
  }
  json.end_object();
}

void write_flow(JsonWriter& json, const engine::StepDefinition& step,
                const BodyStepsWriter& write_steps) {
  if (step.is_finally) json.member("finally", true);
  if (step.compensation) {
    json.key("compensate");
    write_branch(json, step.compensation->branches.front(), write_steps);
  }
  if (!step.flow) return;
  json.key("flow");
  json.begin_array();
  for (const engine::Branch& branch : step.flow->branches) write_branch(json, branch, write_steps);
  json.end_array();
}

void write_outline(JsonWriter& json, const engine::JobDefinition& job) {
  for (const engine::StepDefinition& step : job.steps) {
    json.begin_object();
    json.member("id", step.id);
    json.member("step", step.type);
    write_control_flow(json, step, [&json](const auto& body) { write_outline(json, body); });
    json.end_object();
  }
}

/// These operations have a number, but no child (H9).
std::vector<engine::Spawn> held_operations(storage::Reader& reader, const engine::JobState& job,
                                           engine::StepIndex step) {
  if (job.steps[step].effect == engine::Effect::done) return {};
  auto state = flow::stored_state<flow::FunctionState>(reader, {.job = job.id, .step = step});
  return state ? std::move(state->held.spawns) : std::vector<engine::Spawn>();
}

std::uint32_t length_of(std::string_view list) {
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

void write_control_flow(JsonWriter& json, const engine::StepDefinition& step,
                        const BodyStepsWriter& write_steps) {
  write_condition(json, step, std::nullopt);
  write_flow(json, step, write_steps);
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

void write_control_flow(JsonWriter& json, const engine::JobState& job, engine::StepIndex step,
                        const LoopCount* loop) {
  const engine::StepDefinition& definition = job.definition->steps[step];
  write_condition(json, definition, job.steps[step].choice);
  write_flow(json, definition, [&json](const auto& body) { write_outline(json, body); });
  if (engine::is_function(job, step)) json.member("workflow_function", true);
  if (engine::is_compensated_in_doubt(job.steps[step])) json.member("compensated_in_doubt", true);
  if (loop && engine::branch_in(job, step).racers.empty()) write_iterations(json, *loop);
}

void write_iterations(JsonWriter& json, const LoopCount& loop) {
  json.key("iterations");
  json.begin_object();
  json.key("total");
  loop.total ? json.integer(*loop.total) : json.null();
  json.member("started", loop.started);
  json.member("finished", loop.finished);
  json.end_object();
}

void write_operation(JsonWriter& json, const storage::ChildLine& child) {
  if (child.operation.empty()) return;
  json.member("operation", flow::operation_name(child.operation));
  json.member("discarded", child.discarded);
}

void write_body_of(JsonWriter& json, const engine::JobDefinition& job, std::string_view step) {
  if (!job.enclosure || !job.parent || engine::undone_job(job)) return;
  const std::string& key = job.parent->key;
  json.key("body_of");
  json.begin_object();
  json.member("job", engine::to_text(job.parent->job));
  json.member_or_null("step", step);
  std::uint32_t index = 0;
  const bool in_loop =
      std::from_chars(key.data(), key.data() + key.size(), index).ec == std::errc();
  json.key("iteration");
  in_loop ? json.integer(index) : json.null();
  json.member("handler", key.ends_with("catch"));
  // Other inline bodies are named after their step.
  if (in_loop && !job.workflow && !step.empty() && step != job.name) json.member("racer", job.name);
  if (engine::is_name_of_undo(key)) json.member("compensation", true);
  json.member("outermost", engine::to_text(job.enclosure->outermost));
  json.end_object();
}

}  // namespace stepd::http
