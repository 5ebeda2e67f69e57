#include <algorithm>

#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

/// Where the job has been removed, the instance has ended long ago. An instance of a class has a
/// job only while it has a request.
Cell saga_state(const auto& saga) {
  if (saga.state) return {*saga.state, tone_of_state(*saga.state)};
  return {saga.version ? "idle" : "removed", Tone::dim};
}

std::string version_text(const auto& saga) {
  return saga.version ? std::to_string(*saga.version) : "";
}

Cell listed_state(const api::SagaPageSaga& saga) {
  if (saga.damaged == true) return {"damaged", Tone::bad};
  Cell state = saga_state(saga);
  if (saga.awaits_resume) state = {state.text + ", awaits resume", Tone::bad};
  return state;
}

Table saga_facts(const api::Saga& saga, std::optional<Instant> now) {
  const Cell state = saga_state(saga);
  Table table({});
  add_line(table, saga.version ? "class" : "saga", saga.name, Tone::strong);
  add_line(table, saga.version ? "instance" : "correlation", saga.correlation);
  add_line(table, "state", state.text, state.tone);
  add_line(table, "request", or_empty(saga.method));
  add_line(table, "job", or_empty(saga.job));
  if (or_empty(saga.waiting) > 0) {
    add_line(table, "waiting", counted(or_empty(saga.waiting), "request"));
  }
  add_line(table, "ended", moment(saga.ended_at, now));
  add_line(table, "version", version_text(saga));
  add_line(table, "changed", moment(saga.changed_at, now));
  if (!saga.version) add_line(table, "saved", json_line(saga.saved));
  for (const auto& timeout : saga.timeouts) {
    add_line(table, "time-out", timeout.name + ", " + moment(timeout.due, now));
  }
  return table;
}

/// Returns the commands with which an operator lets a stuck instance go on.
std::vector<std::string> remedies_of(const api::Saga& saga) {
  const std::string job = printable(or_empty(saga.job));
  if (saga.method && saga.state == "parked") return {"job retry " + job, "job cancel " + job};
  if (!saga.awaits_resume) return {};
  return {"job rerun " + job + " --failed", "instance reset " + printable(saga.name) + " " +
                                                printable(in_shell_quotes(saga.correlation))};
}

void print_saga_letters(const Session& session, const std::vector<api::Letter>& letters) {
  Table table({"DELIVERY", "TYPE", "MESSAGE", "STATE", "WHY"});
  for (const auto& letter : letters) {
    table.add({{std::to_string(letter.number)},
               {letter.type},
               {letter.message},
               letter_state(letter),
               {why_dead(letter)}});
  }
  session.output.print("\n" + table.text(session.output.out()));
}

}  // namespace

/// With --quiet what `instance show` wants to know of each.
ExitCode view_sagas(const Session& session, const Answered& answered) {
  const auto page = answered.as<api::SagaPage>();
  std::vector<std::string> headings{"NAME", "INSTANCE", "STATE", "JOB", "ENDED"};
  const bool has_classes =
      std::ranges::any_of(page.sagas, [](const auto& saga) { return saga.version.has_value(); });
  if (has_classes) headings.insert(headings.end(), {"VERSION", "CHANGED"});
  const bool with_state = has_classes && !answered.asked.text("with_state").empty();
  if (with_state) headings.emplace_back("SAVED");
  TenantTable table(answered, headings);
  std::string names;
  for (const auto& saga : page.sagas) {
    names += escaped(saga.name + " " + saga.correlation) + "\n";
    std::vector<Cell> cells{{saga.name},
                            {saga.correlation},
                            listed_state(saga),
                            {or_empty(saga.job)},
                            {distance_text(saga.ended_at, answered.answer.at), Tone::dim},
                            {version_text(saga)},
                            {distance_text(saga.changed_at, answered.answer.at), Tone::dim},
                            {std::string(saga.saved.view())}};
    cells.resize(headings.size());
    table.add(saga.tenant, std::move(cells));
  }
  if (session.output.quiet()) {
    session.output.print(names);
  } else if (names.empty()) {
    session.output.note("no such instances (a send or a message starts one)\n");
  } else {
    session.output.print(table.text(session.output.out()));
    if (page.next) {
      session.output.note("there are more: --limit N, or --after " + printable(*page.next) + "\n");
    }
  }
  return ExitCode::done;
}

ExitCode view_saga(const Session& session, const Answered& answered) {
  const auto saga = answered.as<api::Saga>();
  if (session.output.quiet()) {
    session.output.print(saga_state(saga).text + "\n");
    return ExitCode::done;
  }
  const Screen& screen = session.output.out();
  session.output.print(saga_facts(saga, answered.answer.at).text(screen));
  if (saga.changed_at) {
    session.output.print("\n" + paint("SAVED", Tone::dim, screen) + "\n" +
                         indented(saga.saved.view()));
  }
  if (!saga.reasons.empty()) {
    const api::Why why{.id = or_empty(saga.job), .reasons = saga.reasons};
    session.output.print("\n" + paint("NEXT", Tone::dim, screen) + "\n" +
                         reasons_text(session, why, answered.answer.at));
  }
  for (const std::string& command : remedies_of(saga)) {
    session.output.print("  -> " + session.command(command) + "\n");
  }
  if (!saga.letters.empty()) print_saga_letters(session, saga.letters);
  return ExitCode::done;
}

/// With --quiet it prints the new version.
ExitCode view_instance_state_changed(const Session& session, const Answered& answered) {
  const auto changed = answered.as<api::InstanceStateChanged>();
  const std::string version = std::to_string(changed.version);
  const std::string instance = printable(changed.name + " " + changed.correlation);
  if (session.output.quiet()) {
    session.output.print(version + "\n");
  } else if (changed.version == 0) {
    session.output.print("deleted the state of " + instance + "\n");
  } else {
    session.output.print("set the state of " + instance + "; its version is " + version + "\n");
  }
  return ExitCode::done;
}

ExitCode view_instance_reset(const Session& session, const Answered& answered) {
  if (session.output.quiet()) return ExitCode::done;
  const auto reset = answered.as<api::InstanceWasReset>();
  session.output.print("reset " + printable(reset.name + " " + reset.correlation) +
                       "; the next send starts it without its state\n");
  session.output.note("replay or discard what was sent meanwhile: " +
                      session.command("message dead --subscriber " + printable(reset.name) +
                                      " --correlation " +
                                      printable(in_shell_quotes(reset.correlation))) +
                      "\n");
  return ExitCode::done;
}

}  // namespace stepd::stepctl
