#include <algorithm>
#include <map>

#include "tools/stepctl/client/job_reader.hpp"
#include "tools/stepctl/client/span_text.hpp"
#include "tools/stepctl/commands/commands.hpp"
#include "tools/stepctl/commands/job_source.hpp"
#include "tools/stepctl/terminal/graph_drawing.hpp"
#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/terminal/table.hpp"
#include "tools/stepctl/views/flow_text.hpp"

namespace stepd::stepctl {
namespace {

/// The first few of them.
std::string listed(const std::vector<std::string>& words, std::size_t most) {
  if (words.size() <= most) return comma_list(words);
  return comma_list(std::span(words).first(most)) + " and " + std::to_string(words.size() - most) +
         " more";
}

constexpr std::size_t predecessors_shown = 4;
constexpr std::size_t compensations_shown = 20;

std::string span_or(const std::optional<std::string>& field, const std::string& absent) {
  const std::optional<Span> span = parse_span(or_empty(field));
  return span ? span_text(*span) : absent;
}

std::string attempts_text(const api::RetryPolicy& retry) {
  const std::string_view most = retry.attempts_max.view();
  return most.starts_with('"') ? text::unquoted(most) : json_line(retry.attempts_max);
}

std::string kind_of(const api::StepPlan& step) {
  if (!step.pivot) return or_empty(step.kind);
  return step.kind ? *step.kind + ", pivot" : "pivot";
}

/// Where each id stands.
using Places = std::map<std::string, std::size_t, std::less<>>;

/// From 1.
Places places_in(const std::vector<std::string>& ids) {
  Places places;
  for (const std::string& id : ids) places.emplace(id, places.size() + 1);
  return places;
}

/// What turning back does of a step: when, how often it is tried and how long that takes.
std::string undo_of(const api::StepPlan& step, const Places& order) {
  if (!step.kind) return "?";
  const auto place = order.find(step.id);
  if (place == order.end()) return or_empty(step.kind) == "saga" ? "never" : "";
  const api::StepPlanCompensation back = or_empty(step.compensation);
  const std::string attempts =
      step.flow || step.compensate ? "" : ", attempts " + attempts_text(back.retry);
  return "#" + std::to_string(place->second) + attempts + ", " + span_or(back.longest, "unbounded");
}

/// `number` is blank for the steps of bodies, which are named by their address.
void add_step_rows(Table& table, const api::StepPlan& step, const std::string& number,
                   const std::string& name, const std::string& undo) {
  const bool known = step.kind.has_value();
  const std::vector<FlowPart> parts = flow_parts(step);
  const bool has_flow = step.flow.has_value();
  const std::string plugin = has_flow ? "built in" : or_empty(step.plugin);
  const std::string unknown = has_flow ? "" : "?";
  const bool calls = known && !has_flow;
  table.add({{number, Tone::dim},
             {name, Tone::strong},
             {type_text(step.flow, step.step)},
             {plugin.empty() ? "none: it waits" : plugin, plugin.empty() ? Tone::warn : Tone::dim},
             {kind_of(step)},
             {listed(step.after, predecessors_shown), Tone::dim},
             {calls ? attempts_text(or_empty(step.retry)) : unknown},
             {calls ? span_or(step.timeout, "none") : unknown},
             {known ? span_or(step.longest, "unbounded") : "?"},
             {undo}});
  for (const FlowPart& part : parts) {
    for (const api::StepPlan& inner : part.steps) {
      std::string address = name;
      address.append(part.address).append("/").append(inner.id);
      add_step_rows(table, inner, " ", address, "");
    }
  }
}

std::string table_of(const api::Plan& plan, const Screen& screen) {
  const Places order = places_in(plan.compensation.order);
  Table table(
      {"#", "STEP", "TYPE", "PLUGIN", "KIND", "AFTER", "ATTEMPTS", "TIME-OUT", "AT MOST", "UNDO"});
  std::size_t number = 0;
  for (const api::StepPlan& step : plan.steps) {
    add_step_rows(table, step, std::to_string(++number), step.id, undo_of(step, order));
  }
  return table.text(screen);
}

std::vector<std::string> drawn_lines(const std::vector<api::StepPlan>& list, bool unicode);

/// Its branches and handlers, each above the drawing of its steps.
std::vector<std::string> lines_below(const api::StepPlan& step, bool unicode) {
  std::vector<std::string> lines;
  for (const FlowPart& part : flow_parts(step)) {
    lines.push_back("  " + printable(part.label));
    for (const std::string& line : drawn_lines(part.steps, unicode)) lines.push_back("    " + line);
  }
  return lines;
}

std::vector<std::string> drawn_lines(const std::vector<api::StepPlan>& list, bool unicode) {
  if (list.empty()) return {};
  Places places;
  std::vector<DrawnStep> steps;
  for (const api::StepPlan& step : list) {
    DrawnStep drawn{.mark = unicode ? "●" : "o",
                    .label = printable(step.id),
                    .after = {},
                    .below = lines_below(step, unicode)};
    const std::string condition = or_empty(step.condition).if_;
    if (!condition.empty()) drawn.mark = unicode ? "◇" : "?";
    if (!condition.empty() && !step.flow) drawn.label += "  if " + printable(condition);
    if (step.pivot) {
      drawn.mark = unicode ? "◆" : "*";
      drawn.label += "  (point of no return)";
    }
    for (const std::string& before : step.after) {
      const auto place = places.find(before);
      if (place != places.end()) drawn.after.push_back(place->second);
    }
    places.emplace(step.id, steps.size());
    steps.push_back(std::move(drawn));
  }
  std::vector<std::string> lines = drawing_of(steps, unicode);
  if (lines.empty()) lines.emplace_back("too many parallel steps to draw here; see --dot");
  return lines;
}

std::string drawing(const api::Plan& plan, const Screen& screen) {
  std::string text;
  for (const std::string& line : drawn_lines(plan.steps, screen.unicode)) {
    text.append("  ").append(line).append("\n");
  }
  return text;
}

std::string in_quotes(const std::string& text) {
  std::string quoted = "\"";
  for (const char letter : text) {
    if (letter == '"' || letter == '\\') quoted += '\\';
    quoted += letter;
  }
  return quoted + '"';
}

std::string dot_label(const std::string& text) {
  std::string label = in_quotes(text);
  for (std::size_t at = label.find('\n'); at != label.npos; at = label.find('\n', at)) {
    label.replace(at, 1, "\\n");
  }
  return label;
}

std::string dot_steps(const std::vector<api::StepPlan>& steps, const std::string& prefix);

/// A cluster for each branch and handler, with a dashed edge from the step to its first steps.
std::string dot_bodies(const api::StepPlan& step, const std::string& name) {
  std::string text;
  for (const FlowPart& part : flow_parts(step)) {
    const std::string prefix = std::string(name).append(part.address).append("/");
    const auto link = [&](const std::string& id) {
      text.append("  ").append(in_quotes(name)).append(" -> ").append(in_quotes(prefix + id));
      text.append(" [style=dashed];\n");
    };
    if (part.steps.empty()) {
      text.append("  ").append(in_quotes(prefix)).append(" [shape=note, style=solid, label=");
      text.append(dot_label(printable(part.label))).append("];\n");
      link("");
      continue;
    }
    text.append("  subgraph ").append(in_quotes("cluster " + prefix)).append(" {\n  label=");
    text.append(dot_label(printable(part.label))).append(";\n");
    text.append(dot_steps(part.steps, prefix)).append("  }\n");
    for (const api::StepPlan& inner : part.steps) {
      if (inner.after.empty()) link(inner.id);
    }
  }
  return text;
}

std::string dot_steps(const std::vector<api::StepPlan>& steps, const std::string& prefix) {
  std::string text;
  for (const api::StepPlan& step : steps) {
    const std::string name = prefix + step.id;
    const std::string id = in_quotes(name);
    std::string label = step.id + "\n" + type_text(step.flow, step.step);
    const std::string condition = or_empty(step.condition).if_;
    if (!condition.empty()) label.append("\nif ").append(printable(condition));
    text.append("  ").append(id).append(" [label=").append(dot_label(label));
    if (or_empty(step.kind) == "saga") text += ", peripheries=2";
    if (step.pivot) text += ", shape=diamond, style=solid";
    text += "];\n";
    for (const std::string& before : step.after) {
      text.append("  ").append(in_quotes(prefix + before));
      text.append(" -> ").append(id).append(";\n");
    }
    text += dot_bodies(step, name);
  }
  return text;
}

std::string dot_of(const api::Plan& plan) {
  return "digraph " + in_quotes(escaped(plan.name)) + " {\n  rankdir=LR;\n" +
         "  node [shape=box, style=rounded];\n" + dot_steps(plan.steps, "") + "}\n";
}

bool has_item_loop(const std::vector<api::StepPlan>& steps) {
  for (const api::StepPlan& step : steps) {
    for (const api::StepFlowItem& branch : items_of(step.flow)) {
      if (!branch.for_each) continue;
      const auto loop = parse_object(R"({"items":)" + *branch.for_each + "}");
      if (!loop || !loop->at("items").is_array()) return true;
    }
    for (const FlowPart& part : flow_parts(step)) {
      if (has_item_loop(part.steps)) return true;
    }
  }
  return false;
}

std::string totals(const api::Plan& plan, const Screen& screen) {
  const std::string no_bound =
      has_item_loop(plan.steps)
          ? "unbounded: the length of a for_each list is not known in advance"
          : "unbounded: a step has no time-out, unlimited attempts, or a type that no plugin "
            "provides";
  const api::PlanCompensation& back = plan.compensation;
  Table table({});
  table.add({{"at most", Tone::dim}, {span_or(plan.longest, no_bound)}});
  if (plan.deadline) {
    table.add({{"deadline", Tone::dim}, {span_or(plan.deadline, "")}});
  }
  const std::vector<std::string>& order = back.order;
  table.add({{"undone in order", Tone::dim},
             {order.empty() ? "nothing" : listed(order, compensations_shown)}});
  if (!order.empty()) {
    table.add({{"undone in at most", Tone::dim}, {span_or(back.longest, no_bound)}});
  }
  return table.text(screen);
}

/// One to a line, in the order they were written in.
std::string ids_of(const api::Plan& plan) {
  std::string ids;
  for (const api::StepPlan& step : plan.steps) ids += escaped(step.id) + "\n";
  return ids;
}

}  // namespace

ExitCode run(const Session& session, const PlanJob& command) {
  const JobSource source = draft_job(command.file, command.workflow, session.output);
  const Answer answer = session.client.post("/v1/jobs:plan", source.job.text);
  const auto plan = response_in<api::Plan>(answer);
  if (!plan) return refuse_job(session, answer, source);
  const Screen& screen = session.output.out();
  if (command.dot) {
    session.output.print(dot_of(*plan));
  } else if (session.json) {
    session.output.print(indented(answer.body));
    return ExitCode::done;
  } else if (session.output.quiet()) {
    session.output.print(ids_of(*plan));
  } else {
    session.output.print(table_of(*plan, screen) + "\n" + drawing(*plan, screen) + "\n" +
                         totals(*plan, screen));
  }
  session.output.note(
      placed_warnings(plan->warnings, source.file, source.job, session.output.err()));
  return ExitCode::done;
}

}  // namespace stepd::stepctl
