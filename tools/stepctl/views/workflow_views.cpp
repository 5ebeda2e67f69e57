#include "tools/stepctl/views/definition_lists.hpp"

namespace stepd::stepctl {
namespace {

std::string versioned_name(const std::string& name, std::optional<std::int64_t> version) {
  return version ? name + "@" + std::to_string(*version) : name;
}

/// "  ~ /steps/0/args/to: 1 -> 2"; + is an addition and - a removal.
std::string difference_line(const api::DefinitionChangesChangeDifference& difference,
                            const Screen& screen) {
  const auto shown = [&screen](const api::Json& value) {
    constexpr std::size_t columns = 100;
    return cut(json_line(value, "null"), columns, screen.unicode);
  };
  const auto& [pointer, before, after] = difference;
  std::string line = before.empty() ? "+ " : after.empty() ? "- " : "~ ";
  line += pointer + ": ";
  if (!before.empty()) line += shown(before);
  if (!before.empty() && !after.empty()) line += " -> ";
  if (!after.empty()) line += shown(after);
  return "  " + printable(line) + "\n";
}

std::string change_details(const api::DefinitionChangesChange& change, const Screen& screen) {
  std::string lines;
  for (const auto& difference : change.differences) lines += difference_line(difference, screen);
  for (const std::string& name : change.follows) {
    lines.append("  follows the workflow ").append(printable(name)).append("\n");
  }
  for (const auto& effect : change.effects) {
    lines.append(effect.needs_force ? "  ! " : "  * ").append(printable(effect.message));
    if (effect.needs_force) lines.append(" ").append(paint("(needs --force)", Tone::warn, screen));
    lines += '\n';
  }
  return lines;
}

}  // namespace

/// With --quiet only a line for each definition that changes.
ExitCode view_definition_changes(const Session& session, const Answered& answered) {
  const auto result = answered.as<api::DefinitionChanges>();
  const Screen& screen = session.output.out();
  std::string lines;
  for (const auto& change : result.changes) {
    const std::string& action = change.action;
    if (session.output.quiet() && action == "unchanged") continue;
    lines.append(printable(change.kind))
        .append(" ")
        .append(printable(versioned_name(change.name, change.version)));
    lines.append(" ")
        .append(paint(printable(action), action == "unchanged" ? Tone::dim : Tone::strong, screen))
        .append("\n");
    if (!session.output.quiet()) lines += change_details(change, screen);
  }
  session.output.print(lines);
  if (!result.carried_out) session.output.note("dry run: nothing was stored\n");
  if (result.lacks_force) {
    session.output.say("without --force, these changes would be refused now\n");
  }
  return ExitCode::done;
}

ExitCode view_workflows(const Session& session, const Answered& answered) {
  Table table({"NAME", "LATEST", "VERSIONS", "APPLIED", "DESCRIPTION"});
  std::string names;
  for (const auto& workflow : answered.as<api::Workflows>().workflows) {
    names.append(escaped(workflow.name)).append("\n");
    table.add({{workflow.name},
               {workflow.function == true ? "function" : std::to_string(workflow.version)},
               {std::to_string(workflow.version_count)},
               {moment(workflow.applied_at, answered.answer.at), Tone::dim},
               {workflow.description.value_or("")}});
  }
  if (session.output.quiet()) {
    session.output.print(names);
  } else if (names.empty()) {
    session.output.note("no workflows (store one: " + session.command("apply FILE") + ")\n");
  } else {
    session.output.print(table.text(session.output.out()));
  }
  return ExitCode::done;
}

/// With --quiet only the definition, which `apply` reads.
ExitCode view_workflow(const Session& session, const Answered& answered) {
  if (!session.output.quiet()) {
    const auto workflow = answered.as<api::Workflow>();
    std::string versions;
    for (const auto& each : workflow.versions) append_part(versions, std::to_string(each.version));
    Table table({});
    add_line(table, workflow.function == true ? "function" : "workflow",
             versioned_name(workflow.name, workflow.version), Tone::strong);
    add_line(table, "applied", moment(workflow.applied_at, answered.answer.at));
    add_line(table, "versions", versions);
    session.output.print(table.text(session.output.out()) + "\n");
  }
  return print_definition(session, answered);
}

}  // namespace stepd::stepctl
