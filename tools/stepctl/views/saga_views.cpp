#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

/// Where the job has been removed, the instance has ended long ago.
Cell state_of(const json::object& saga) {
  const std::string state = text_at(saga, "state");
  if (state.empty()) return {"removed", Tone::dim};
  return {state, tone_of_state(state)};
}

void print_letters(const Session& session, const json::array& letters) {
  Table table({"DELIVERY", "TYPE", "MESSAGE", "STATE", "WHY"});
  for (const json::value& entry : letters) {
    if (!entry.is_object()) continue;
    const json::object& letter = entry.get_object();
    table.add({{text_at(letter, "number")},
               {text_at(letter, "type")},
               {text_at(letter, "message")},
               letter_state(letter),
               {why_dead(letter)}});
  }
  session.output.print("\n" + table.text(session.output.out()));
}

}  // namespace

/// With --quiet what `saga show` wants to know of each.
ExitCode view_sagas(const Session& session, const Answered& answered) {
  TenantTable table(answered, {"SAGA", "CORRELATION", "STATE", "JOB", "ENDED"});
  std::string names;
  for (const json::value& entry : list_at(answered.document, "sagas")) {
    if (!entry.is_object()) continue;
    const json::object& saga = entry.get_object();
    const std::optional<Instant> ended = parse_instant(text_at(saga, "ended_at"));
    names += escaped(text_at(saga, "name") + " " + text_at(saga, "correlation")) + "\n";
    table.add(saga, {{text_at(saga, "name")},
                     {text_at(saga, "correlation")},
                     state_of(saga),
                     {text_at(saga, "job")},
                     {ended ? relative_text(*ended, answered.answer.at) : "", Tone::dim}});
  }
  if (session.output.quiet()) {
    session.output.print(names);
  } else if (names.empty()) {
    session.output.note("no such sagas (a message starts one: stepctl subscription list)\n");
  } else {
    session.output.print(table.text(session.output.out()));
    const std::string next = text_at(answered.document, "next");
    if (!next.empty()) {
      session.output.note("there are more: --limit N, or --after " + printable(next) + "\n");
    }
  }
  return ExitCode::done;
}

ExitCode view_saga(const Session& session, const Answered& answered) {
  const json::object& saga = answered.document;
  const Cell state = state_of(saga);
  if (session.output.quiet()) {
    session.output.print(state.text + "\n");
    return ExitCode::done;
  }
  const std::string job = text_at(saga, "job");
  const json::value* saved = member(saga, "saved");
  Table table({});
  add_line(table, "saga", text_at(saga, "name"), Tone::strong);
  add_line(table, "correlation", text_at(saga, "correlation"));
  add_line(table, "state", state.text, state.tone);
  add_line(table, "job", job);
  add_line(table, "ended", moment(saga, "ended_at", answered.answer.at));
  add_line(table, "saved", saved == nullptr ? "" : one_line(*saved));
  for (const json::value& entry : list_at(saga, "timeouts")) {
    if (!entry.is_object()) continue;
    const json::object& timeout = entry.get_object();
    add_line(table, "time-out",
             text_at(timeout, "name") + ", " + moment(timeout, "due", answered.answer.at));
  }
  const Screen& screen = session.output.out();
  session.output.print(table.text(screen));
  if (!list_at(saga, "reasons").empty()) {
    session.output.print("\n" + paint("NEXT", Tone::dim, screen) + "\n" +
                         reasons_text(session, saga, answered.answer.at));
  }
  const json::array& letters = list_at(saga, "letters");
  if (!letters.empty()) print_letters(session, letters);
  return ExitCode::done;
}

}  // namespace stepd::stepctl
