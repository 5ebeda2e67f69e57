#include "tools/stepctl/views/flow_text.hpp"

#include <algorithm>

#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

void add_words(std::string& text, std::string_view separator, const std::string& more) {
  if (!more.empty()) text.append(text.empty() ? "" : separator).append(more);
}

std::string else_name(std::int64_t branch) {
  return branch == 1 ? "else" : "else" + std::to_string(branch);
}

/// Returns a number or duration as it is written: a reference or an expression stays as its JSON.
std::string setting_text(const api::Json& computed, const std::string& given) {
  if (computed.view().starts_with('{')) return json_line(computed);
  const std::optional<Span> span = parse_span(given);
  return span ? span_text(*span) : given;
}

std::string loop_label(const api::StepFlowItem& branch) {
  const auto setting = [&branch](std::string_view name, const std::string& given) {
    const std::string_view all = branch.from_data.view();
    const std::string_view computed = all.starts_with('{') ? text::child(all, name) : "";
    return setting_text(api::Json(std::string(computed)), given);
  };
  if (branch.for_each) {
    const std::string parallel = setting("parallel", std::to_string(or_empty(branch.parallel)));
    return "for each " + or_empty(branch.as) + " in " + *branch.for_each +
           (parallel == "1" ? "" : ", " + parallel + " at a time");
  }
  if (!branch.until) return {};
  const std::string every = setting("every", or_empty(branch.every));
  return "until " + *branch.until + (every.empty() ? "" : ", every " + every) + ", at most " +
         setting("times_max", std::to_string(or_empty(branch.times_max))) + " times";
}

FlowPart part_of(std::string label, std::string address, const api::FlowBody& body) {
  if (body.form == "workflow") add_words(label, ": ", "workflow " + or_empty(body.workflow));
  if (body.form == "output") add_words(label, ": ", "output");
  if (body.form == "fail") {
    std::string fail = "fail";
    add_words(fail, " ", text_at(object_of(body.fail), "code"));
    add_words(label, ": ", fail);
  }
  if (const std::string_view timeout = body.timeout.view(); !timeout.empty()) {
    const std::string given = timeout.starts_with('"') ? text::unquoted(timeout) : "";
    add_words(label, ", ", "timeout " + setting_text(body.timeout, given));
  }
  if (label.empty()) label = "steps";
  return {std::move(label), std::move(address), parsed_items<api::StepPlan>(body.steps)};
}

/// The daemon lists the clauses under `catches` only if there are several.
void add_handlers(std::vector<FlowPart>& parts, const std::string& address,
                  const api::StepFlowItem& branch) {
  const auto add = [&](const api::FlowHandler& handler, const std::string& number) {
    parts.push_back(part_of("catch " +
                                (handler.codes.empty() ? "any error" : comma_list(handler.codes)) +
                                (handler.in_doubt ? ", also in doubt" : ""),
                            address + "[catch" + number + "]", handler.body));
  };
  if (branch.catch_) add(*branch.catch_, "");
  const auto clauses = items_of(branch.catches);
  for (std::size_t at = 1; at < clauses.size(); ++at) add(clauses[at], std::to_string(at + 1));
}

std::vector<FlowPart> parts_of(const auto& step) {
  std::vector<FlowPart> parts;
  std::int64_t index = 0;
  for (const api::StepFlowItem& branch : items_of(step.flow)) {
    std::string label = index == 0 ? "" : "else";
    if (branch.if_) add_words(label, " ", "if " + *branch.if_);
    std::string address;
    if (!label.empty())
      address.append("[").append(index == 0 ? "if" : else_name(index)).append("]");
    add_words(label, ": ", loop_label(branch));
    if (or_empty(step.finally)) label = "after success or rollback";
    const auto racers = items_of(branch.body.race);
    for (const api::FlowBodyRace& racer : racers) {
      std::string own = label;
      add_words(own, ": ", "race " + racer.id);
      parts.push_back(part_of(std::move(own), address + "[" + racer.id + "]",
                              api::from_json<api::FlowBody>(racer.body.view())));
    }
    if (racers.empty()) parts.push_back(part_of(std::move(label), address, branch.body));
    add_handlers(parts, address, branch);
    ++index;
  }
  if (const auto& undo = step.compensate) {
    const char* label = or_empty(undo->only_if_done) ? "compensate, only if done" : "compensate";
    parts.push_back(part_of(label, "[compensate]", undo->body));
  }
  return parts;
}

std::string count_text(const api::StepIterations& count, bool are_operations) {
  const std::int64_t open = count.started - count.finished;
  return (are_operations ? "operations: " : "iterations: ") + std::to_string(count.finished) +
         (count.total ? " of " + std::to_string(*count.total) : "") + " finished" +
         (open == 0 ? "" : ", " + std::to_string(open) + " under way");
}

}  // namespace

std::vector<FlowPart> flow_parts(const api::Step& step) { return parts_of(step); }
std::vector<FlowPart> flow_parts(const api::StepPlan& step) { return parts_of(step); }

std::string type_text(const Branches& flow, const std::string& type) {
  if (!flow || flow->empty()) return type;
  const api::StepFlowItem& branch = flow->front();
  const api::FlowBody& body = branch.body;
  std::string text = branch.until ? "until" : branch.for_each ? "for_each" : "";
  if (body.form == "step" && !body.steps.empty()) {
    const auto only = api::from_json<api::StepPlan>(body.steps.front().view());
    add_words(text, " ", type_text(only.flow, only.step));
  } else {
    add_words(text, " ", body.form);
  }
  add_words(text, " ", or_empty(body.workflow));
  if (!body.timeout.empty()) text += ", timeout";
  if (branch.catch_) text += ", catch";
  return flow->size() > 1 ? text + ", else" : text;
}

std::string choice_text(const api::StepCondition& condition) {
  if (!condition.result) return {};
  std::string text = *condition.result ? "condition true" : "condition false";
  const std::int64_t branch = or_empty(condition.branch);
  if (branch > 0) text.append(", takes ").append(else_name(branch));
  std::string values;
  for (const auto& each : object_of(condition.values)) {
    add_words(values, ", ", std::string(each.key()).append(" = ").append(one_line(each.value())));
  }
  return values.empty() ? text : text + " (" + values + ")";
}

bool is_function(const api::Step& step) { return or_empty(step.workflow_function); }

bool is_function(const api::TreeStep& step) {
  return !step.bodies.empty() && step.bodies.front().operation;
}

bool is_discarded(const std::string& state, const std::optional<api::Error>& error) {
  return state == "abandoned" && error && error->code == "not_needed";
}

std::optional<api::StepIterations> iterations_of(const api::TreeStep& step) {
  if (step.iterations.empty()) return std::nullopt;
  return api::from_json<api::StepIterations>(step.iterations.view());
}

std::string iterations_text(const api::Step& step) {
  return step.iterations ? count_text(*step.iterations, is_function(step)) : "";
}

std::string iterations_text(const api::TreeStep& step) {
  const auto count = iterations_of(step);
  if (!count) return {};
  if (!step.winner) return count_text(*count, is_function(step));
  const std::string winner = or_empty(step.winner);
  return winner.empty() ? "no winner" : winner + " has won";
}

std::string body_of_text(const api::JobBodyOf& place, bool is_operation) {
  std::string text = place.handler ? "handler" : "";
  if (or_empty(place.compensation)) text = "compensation";
  if (place.racer) {
    text = "racer " + *place.racer;
  } else if (place.iteration) {
    add_words(text, " of ",
              (is_operation ? "operation " : "iteration ") + std::to_string(*place.iteration));
  }
  if (text.empty()) text = "body";
  text += " of step " + or_empty(place.step) + " in job " + place.job;
  return place.outermost == place.job ? text : text + ", inside job " + place.outermost;
}

}  // namespace stepd::stepctl
