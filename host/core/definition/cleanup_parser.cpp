#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "host/core/definition/job_reader.hpp"
#include "host/core/definition/step_fields.hpp"
#include "model/name_check.hpp"

/// Reads the bodies that are written like steps: `compensate`, `finally` and those of a `race` (G1
/// to G3).
namespace stepd::engine {
namespace {

constexpr std::size_t racers_max = 100;

SharedFlow flow_of(Branch branch) {
  return {std::make_shared<const Flow>(Flow{.branches = {std::move(branch)}})};
}

bool has_any(const Sent& sent, std::span<const std::string_view> names) {
  return std::ranges::any_of(
      names, [&sent](std::string_view name) { return static_cast<bool>(sent.member(name)); });
}

}  // namespace

void JobReader::finish_call(StepDefinition& call, const Sent& sent) {
  if (!sent.member("step")) return;
  if (const Sent limit = sent.member("timeout"); limit && limit.kind() == Kind::object) {
    refuse(limit.place, "wrong_type",
           "must be a duration string beside step; for one from data, put the step into steps and "
           "set the timeout beside those");
  }
  const Sent undo = sent.member("compensate");
  if (!undo || !expect(undo, Kind::object, R"(an object: {"step": …})") || !may_nest(undo)) return;
  refuse_present(sent, FieldNames<2>{"compensate_retry", "compensate_timeout"},
                 "cannot be combined with compensate; set retry or timeout inside compensate");
  ++expansion_.depth;  // This bounds the compensations inside compensations, which are refused.
  const StepDefinition inner = call_in(undo, call.id, "a compensate", compensate_fields);
  --expansion_.depth;
  Branch branch{.body = body_of_step(undo, inner)};
  if (const Sent strict = undo.member("only_if_done")) branch.only_if_done = truth(strict);
  call.compensation = flow_of(std::move(branch));
}

void JobReader::add_finally(std::vector<StepDefinition>& steps, const Sent& sent) {
  if (!sent || steps.empty() || !expect(sent, Kind::object, R"(an object: {"step": …})")) return;
  const std::string id(finally_step);
  if (std::ranges::count(steps, id, &StepDefinition::id) != 0) {
    return refuse(sent.place, "duplicate_step",
                  "runs as the step \"finally\", and another step has that id; rename that step");
  }
  steps.push_back(
      {.id = id,
       .type = std::string(flow_step_type),
       .after = last_steps(steps),
       .flow = flow_of({.body = body_of_step(sent, call_in(sent, id, "a finally", else_fields))}),
       .is_finally = true});
}

std::vector<Body> JobReader::racers(const Sent& sent) {
  std::vector<Body> bodies;
  if (!expect(sent, Kind::array, "a list of steps")) return bodies;
  std::vector<std::string> ids;
  text::JsonCursor cursor(sent.text);
  for (cursor.open(); cursor.more() && ids.size() <= racers_max;) {
    const Sent racer{.text = cursor.take(), .place = sent.place.at(ids.size())};
    if (!expect(racer, Kind::object, R"(an object: a step, {"id": …, "step": …})")) return bodies;
    if (const Sent pivot = racer.member("pivot")) {
      refuse(pivot.place, "pivot_in_body",
             "is not allowed in a race, which rolls its losers back; put the pivot after the race");
      return bodies;
    }
    const StepDefinition call = call_in(racer, "", "a step of a race", racer_fields);
    const Sent id = racer.member("id");
    if (call.id.empty()) {
      refuse(id.place, "missing_member", "is missing or empty; the winner is known by its id");
    } else if (!is_word(call.id) || call.id.size() > limits_.name_bytes_max) {
      refuse(id.place, "bad_name",
             "may hold letters, digits, '_', '-' and '.' only, and at most " +
                 std::to_string(limits_.name_bytes_max) + " of them");
    } else if (std::ranges::count(ids, call.id) != 0) {
      refuse(id.place, "duplicate_step", "is the id of another step of this race; change one");
    }
    ids.push_back(call.id);
    bodies.push_back(body_of_step(racer, call));
  }
  expansion_.steps += ids.size();
  if (ids.size() < 2 || ids.size() > racers_max) {
    refuse(sent.place, "out_of_range", "must hold from 2 to 100 steps");
  }
  return bodies;
}

/// The body is always a job. That holds the listed `steps` if there is nothing else, and otherwise
/// one step with all that is written here.
Body JobReader::body_of_step(const Sent& sent, const StepDefinition& call) {
  const bool is_list = sent.member("steps") && !has_any(sent, loop_and_catch_fields) &&
                       !has_any(sent, FieldNames<5>{"if", "else", "output", "timeout", "runs_on"});
  if (is_list) return body(sent, call);
  if (!may_nest(sent)) return {.form = Body::Form::output};
  JobDefinition job{.name = call.id, .steps = {call}};
  ++expansion_.depth;
  if (has_any(sent, flow_fields) || !sent.member("step")) lower(job.steps.front(), sent);
  --expansion_.depth;
  return {.job = std::make_shared<const JobDefinition>(std::move(job))};
}

}  // namespace stepd::engine
