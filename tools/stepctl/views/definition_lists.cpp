#include "tools/stepctl/views/definition_lists.hpp"

namespace stepd::stepctl {

std::string kind_asked(const Answered& answered) {
  const std::string& command = answered.asked.operation->command.name;
  return command.substr(0, command.find(' '));
}

ExitCode print_definitions(const Session& session, const Answered& answered, Table table,
                           DefinitionRow row_of) {
  const std::string plural = kind_asked(answered) + "s";
  std::string names;
  for (const json::value& entry : list_at(answered.document, plural)) {
    if (!entry.is_object()) continue;
    names.append(escaped(text_at(entry.get_object(), "name"))).append("\n");
    table.add(row_of(entry.get_object(), answered.answer.at));
  }
  if (session.output.quiet()) {
    session.output.print(names);
  } else if (!names.empty()) {
    session.output.print(table.text(session.output.out()));
  } else if (answered.asked.text("after").empty()) {
    session.output.note("no " + plural + " (store one: " + session.command("apply FILE") + ")\n");
  } else {
    session.output.note("no more " + plural + "\n");
  }
  const std::string next = printable(text_at(answered.document, "next"));
  if (!next.empty()) session.output.note("there are more: --limit N, or --after " + next + "\n");
  return ExitCode::done;
}

ExitCode print_definition(const Session& session, const Answered& answered) {
  session.output.print(indented(text::child(answered.answer.body, "definition")));
  return ExitCode::done;
}

void print_facts(const Session& session, const Table& facts) {
  Screen without_edge = session.output.out();
  without_edge.columns = 0;
  session.output.print(facts.text(without_edge));
}

void append_part(std::string& list, const std::string& part) {
  if (!part.empty()) list.append(list.empty() ? "" : ", ").append(part);
}

ExitCode view_pause(const Session& session, const Answered& answered) {
  const json::object& answer = answered.document;
  const std::string subject = kind_asked(answered) + " " + printable(text_at(answer, "name"));
  const bool changed = true_at(answer, "changed");
  if (true_at(answer, "paused")) {
    session.output.note(subject + (changed ? " is paused\n" : " was already paused\n"));
  } else {
    session.output.note(subject + (changed ? " is resumed\n" : " was not paused\n"));
  }
  return ExitCode::done;
}

}  // namespace stepd::stepctl
