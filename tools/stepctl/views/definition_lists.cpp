#include "tools/stepctl/views/definition_lists.hpp"

namespace stepd::stepctl {

std::string kind_asked(const Answered& answered) {
  const std::string& command = answered.asked.operation->command.name;
  return command.substr(0, command.find(' '));
}

ExitCode print_definitions(const Session& session, const Answered& answered, Table table,
                           std::vector<std::vector<Cell>> rows,
                           const std::optional<std::string>& next) {
  const std::string plural = kind_asked(answered) + "s";
  std::string names;
  for (std::vector<Cell>& row : rows) {
    names.append(escaped(row.front().text)).append("\n");
    table.add(std::move(row));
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
  const std::string after = printable(next.value_or(""));
  if (!after.empty()) session.output.note("there are more: --limit N, or --after " + after + "\n");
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
  const auto answer = answered.as<api::PauseAnswer>();
  const std::string subject = kind_asked(answered) + " " + printable(answer.name);
  if (answer.paused) {
    session.output.note(subject + (answer.changed ? " is paused\n" : " was already paused\n"));
  } else {
    session.output.note(subject + (answer.changed ? " is resumed\n" : " was not paused\n"));
  }
  return ExitCode::done;
}

}  // namespace stepd::stepctl
