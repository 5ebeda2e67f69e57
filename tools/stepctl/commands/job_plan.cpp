#include <algorithm>
#include <map>

#include "tools/stepctl/client/job_reader.hpp"
#include "tools/stepctl/client/json_text.hpp"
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
std::string listed(const json::array& words, std::size_t most) {
  std::string text;
  for (std::size_t at = 0; at < std::min(words.size(), most); ++at) {
    if (words[at].is_string()) {
      text += (text.empty() ? "" : ", ") + std::string(words[at].get_string());
    }
  }
  if (words.size() > most) text += " and " + std::to_string(words.size() - most) + " more";
  return text;
}

constexpr std::size_t predecessors_shown = 4;
constexpr std::size_t compensations_shown = 20;

std::string span_at(const json::object& object, std::string_view name, const std::string& absent) {
  const std::optional<Span> span = parse_span(text_at(object, name));
  return span ? span_text(*span) : absent;
}

std::string attempts_of(const json::object& phase) {
  return text_at(object_at(phase, "retry"), "attempts_max");
}

bool is_known(const json::object& step) { return member(step, "kind") != nullptr; }

std::string kind_of(const json::object& step) {
  const std::string kind = text_at(step, "kind");
  if (!true_at(step, "pivot")) return kind;
  return kind.empty() ? "pivot" : kind + ", pivot";
}

/// Where each id stands.
using Places = std::map<std::string, std::size_t, std::less<>>;

/// From 1.
Places places_in(const json::array& ids) {
  Places places;
  for (const json::value& id : ids) {
    if (id.is_string()) places.emplace(id.get_string(), places.size() + 1);
  }
  return places;
}

/// What turning back does of a step: when, how often it is tried and how long that takes.
std::string undo_of(const json::object& step, const Places& order) {
  if (!is_known(step)) return "?";
  const auto place = order.find(text_at(step, "id"));
  if (place == order.end()) return text_at(step, "kind") == "saga" ? "never" : "";
  const json::object& back = object_at(step, "compensation");
  const std::string attempts =
      step.contains("flow") || step.contains("compensate") ? "" : ", attempts " + attempts_of(back);
  return "#" + std::to_string(place->second) + attempts + ", " +
         span_at(back, "longest", "unbounded");
}

/// `number` is blank for the steps of bodies, which are named by their address.
void add_step_rows(Table& table, const json::object& step, const std::string& number,
                   const std::string& name, const std::string& undo) {
  const bool known = is_known(step);
  const std::vector<FlowPart> parts = flow_parts(step);
  const bool has_flow = step.contains("flow");
  const std::string plugin = has_flow ? "built in" : text_at(step, "plugin");
  const std::string unknown = has_flow ? "" : "?";
  const bool calls = known && !has_flow;
  table.add({{number, Tone::dim},
             {name, Tone::strong},
             {type_text(step, "step")},
             {plugin.empty() ? "none: it waits" : plugin, plugin.empty() ? Tone::warn : Tone::dim},
             {kind_of(step)},
             {listed(list_at(step, "after"), predecessors_shown), Tone::dim},
             {calls ? attempts_of(step) : unknown},
             {calls ? span_at(step, "timeout", "none") : unknown},
             {known ? span_at(step, "longest", "unbounded") : "?"},
             {undo}});
  for (const FlowPart& part : parts) {
    for (const json::value& inner : *part.steps) {
      if (!inner.is_object()) continue;
      std::string address = name;
      address.append(part.address).append("/").append(text_at(inner.get_object(), "id"));
      add_step_rows(table, inner.get_object(), " ", address, "");
    }
  }
}

std::string table_of(const json::object& plan, const Screen& screen) {
  const Places order = places_in(list_at(object_at(plan, "compensation"), "order"));
  Table table(
      {"#", "STEP", "TYPE", "PLUGIN", "KIND", "AFTER", "ATTEMPTS", "TIME-OUT", "AT MOST", "UNDO"});
  std::size_t number = 0;
  for (const json::value& entry : list_at(plan, "steps")) {
    if (!entry.is_object()) continue;
    const json::object& step = entry.get_object();
    add_step_rows(table, step, std::to_string(++number), text_at(step, "id"), undo_of(step, order));
  }
  return table.text(screen);
}

std::vector<std::string> drawn_lines(const json::array& list, bool unicode);

/// Its branches and handlers, each above the drawing of its steps.
std::vector<std::string> lines_below(const json::object& step, bool unicode) {
  std::vector<std::string> lines;
  for (const FlowPart& part : flow_parts(step)) {
    lines.push_back("  " + printable(part.label));
    for (const std::string& line : drawn_lines(*part.steps, unicode))
      lines.push_back("    " + line);
  }
  return lines;
}

std::vector<std::string> drawn_lines(const json::array& list, bool unicode) {
  if (list.empty()) return {};
  Places places;
  std::vector<DrawnStep> steps;
  for (const json::value& entry : list) {
    if (!entry.is_object()) continue;
    const json::object& step = entry.get_object();
    DrawnStep drawn{.mark = unicode ? "●" : "o",
                    .label = printable(text_at(step, "id")),
                    .after = {},
                    .below = lines_below(step, unicode)};
    const std::string condition = text_at(object_at(step, "condition"), "if");
    if (!condition.empty()) drawn.mark = unicode ? "◇" : "?";
    if (!condition.empty() && !step.contains("flow")) drawn.label += "  if " + printable(condition);
    if (true_at(step, "pivot")) {
      drawn.mark = unicode ? "◆" : "*";
      drawn.label += "  (point of no return)";
    }
    for (const json::value& before : list_at(step, "after")) {
      if (!before.is_string()) continue;
      const auto place = places.find(std::string_view(before.get_string()));
      if (place != places.end()) drawn.after.push_back(place->second);
    }
    places.emplace(text_at(step, "id"), steps.size());
    steps.push_back(std::move(drawn));
  }
  std::vector<std::string> lines = drawing_of(steps, unicode);
  if (lines.empty()) lines.emplace_back("too many parallel steps to draw here; see --dot");
  return lines;
}

std::string drawing(const json::object& plan, const Screen& screen) {
  std::string text;
  for (const std::string& line : drawn_lines(list_at(plan, "steps"), screen.unicode)) {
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

std::string dot_steps(const json::array& steps, const std::string& prefix);

/// A cluster for each branch and handler, with a dashed edge from the step to its first steps.
std::string dot_bodies(const json::object& step, const std::string& name) {
  std::string text;
  for (const FlowPart& part : flow_parts(step)) {
    const std::string prefix = std::string(name).append(part.address).append("/");
    const auto link = [&](const std::string& id) {
      text.append("  ").append(in_quotes(name)).append(" -> ").append(in_quotes(prefix + id));
      text.append(" [style=dashed];\n");
    };
    if (part.steps->empty()) {
      text.append("  ").append(in_quotes(prefix)).append(" [shape=note, style=solid, label=");
      text.append(dot_label(printable(part.label))).append("];\n");
      link("");
      continue;
    }
    text.append("  subgraph ").append(in_quotes("cluster " + prefix)).append(" {\n  label=");
    text.append(dot_label(printable(part.label))).append(";\n");
    text.append(dot_steps(*part.steps, prefix)).append("  }\n");
    for (const json::value& inner : *part.steps) {
      if (inner.is_object() && list_at(inner.get_object(), "after").empty()) {
        link(text_at(inner.get_object(), "id"));
      }
    }
  }
  return text;
}

std::string dot_steps(const json::array& steps, const std::string& prefix) {
  std::string text;
  for (const json::value& entry : steps) {
    if (!entry.is_object()) continue;
    const json::object& step = entry.get_object();
    const std::string name = prefix + text_at(step, "id");
    const std::string id = in_quotes(name);
    std::string label = text_at(step, "id").append("\n").append(type_text(step, "step"));
    const std::string condition = text_at(object_at(step, "condition"), "if");
    if (!condition.empty()) label.append("\nif ").append(printable(condition));
    text.append("  ").append(id).append(" [label=").append(dot_label(label));
    if (text_at(step, "kind") == "saga") text += ", peripheries=2";
    if (true_at(step, "pivot")) text += ", shape=diamond, style=solid";
    text += "];\n";
    for (const json::value& before : list_at(step, "after")) {
      if (!before.is_string()) continue;
      text.append("  ").append(in_quotes(prefix + std::string(before.get_string())));
      text.append(" -> ").append(id).append(";\n");
    }
    text += dot_bodies(step, name);
  }
  return text;
}

std::string dot_of(const json::object& plan) {
  return "digraph " + in_quotes(escaped(text_at(plan, "name"))) + " {\n  rankdir=LR;\n" +
         "  node [shape=box, style=rounded];\n" + dot_steps(list_at(plan, "steps"), "") + "}\n";
}

bool has_item_loop(const json::array& steps) {
  for (const json::value& step : steps) {
    if (!step.is_object()) continue;
    for (const json::value& branch : list_at(step.get_object(), "flow")) {
      if (!branch.is_object() || !branch.get_object().contains("for_each")) continue;
      const auto loop =
          parse_object(R"({"items":)" + text_at(branch.get_object(), "for_each") + "}");
      if (!loop || !loop->at("items").is_array()) return true;
    }
    for (const FlowPart& part : flow_parts(step.get_object())) {
      if (has_item_loop(*part.steps)) return true;
    }
  }
  return false;
}

std::string totals(const json::object& plan, const Screen& screen) {
  const std::string no_bound =
      has_item_loop(list_at(plan, "steps"))
          ? "unbounded: the length of a for_each list is not known in advance"
          : "unbounded: a step has no time-out, unlimited attempts, or a type that no plugin "
            "provides";
  const json::object& back = object_at(plan, "compensation");
  Table table({});
  table.add({{"at most", Tone::dim}, {span_at(plan, "longest", no_bound)}});
  if (member(plan, "deadline") != nullptr) {
    table.add({{"deadline", Tone::dim}, {span_at(plan, "deadline", "")}});
  }
  const json::array& order = list_at(back, "order");
  table.add({{"undone in order", Tone::dim},
             {order.empty() ? "nothing" : listed(order, compensations_shown)}});
  if (!order.empty()) {
    table.add({{"undone in at most", Tone::dim}, {span_at(back, "longest", no_bound)}});
  }
  return table.text(screen);
}

/// One to a line, in the order they were written in.
std::string ids_of(const json::object& plan) {
  std::string ids;
  for (const json::value& step : list_at(plan, "steps")) {
    if (step.is_object()) ids += escaped(text_at(step.get_object(), "id")) + "\n";
  }
  return ids;
}

}  // namespace

ExitCode run(const Session& session, const PlanJob& command) {
  const JobSource source = draft_job(command.file, command.workflow, session.output);
  const Answer answer = session.client.post("/v1/jobs:plan", source.job.text);
  const std::optional<json::object> plan = parse_object(answer.body);
  if (!answer.is_good() || !plan) return refuse_job(session, answer, source);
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
  session.output.note(placed_warnings(*plan, source.file, source.job, session.output.err()));
  return ExitCode::done;
}

}  // namespace stepd::stepctl
