#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

/// Where the job has been removed, the instance has ended long ago.
Cell saga_state(const std::optional<std::string>& state) {
  return state ? Cell{*state, tone_of_state(*state)} : Cell{"removed", Tone::dim};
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

/// With --quiet what `saga show` wants to know of each.
ExitCode view_sagas(const Session& session, const Answered& answered) {
  const auto page = answered.as<api::SagaPage>();
  TenantTable table(answered, {"SAGA", "CORRELATION", "STATE", "JOB", "ENDED"});
  std::string names;
  for (const auto& saga : page.sagas) {
    names += escaped(saga.name + " " + saga.correlation) + "\n";
    table.add(saga.tenant, {{saga.name},
                            {saga.correlation},
                            saga_state(saga.state),
                            {saga.job},
                            {distance_text(saga.ended_at, answered.answer.at), Tone::dim}});
  }
  if (session.output.quiet()) {
    session.output.print(names);
  } else if (names.empty()) {
    session.output.note("no such sagas (a message starts one: stepctl subscription list)\n");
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
  const Cell state = saga_state(saga.state);
  if (session.output.quiet()) {
    session.output.print(state.text + "\n");
    return ExitCode::done;
  }
  Table table({});
  add_line(table, "saga", saga.name, Tone::strong);
  add_line(table, "correlation", saga.correlation);
  add_line(table, "state", state.text, state.tone);
  add_line(table, "job", saga.job);
  add_line(table, "ended", moment(saga.ended_at, answered.answer.at));
  add_line(table, "saved", json_line(saga.saved));
  for (const auto& timeout : saga.timeouts) {
    add_line(table, "time-out", timeout.name + ", " + moment(timeout.due, answered.answer.at));
  }
  const Screen& screen = session.output.out();
  session.output.print(table.text(screen));
  if (!saga.reasons.empty()) {
    session.output.print("\n" + paint("NEXT", Tone::dim, screen) + "\n" +
                         reasons_text(session, answered.as<api::Why>(), answered.answer.at));
  }
  if (!saga.letters.empty()) print_saga_letters(session, saga.letters);
  return ExitCode::done;
}

}  // namespace stepd::stepctl
