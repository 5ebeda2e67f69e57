#include "tools/stepctl/terminal/table.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

constexpr std::size_t data_shown_max = 60;

void print_events(const Session& session, const api::EventPage& page, std::optional<Instant> now) {
  Table table({"NUMBER", "ARRIVED", "KEY", "ID", "GIVEN TO", "DATA"});
  for (const auto& event : page.events) {
    table.add({{std::to_string(event.number)},
               {distance_text(event.at, now), Tone::dim},
               {event.key},
               {event.id},
               {event.given_to.value_or("")},
               {cut(json_line(event.data), data_shown_max, true)}});
  }
  session.output.print(table.text(session.output.out()));
}

ExitCode print_sent(const Session& session, const auto& sent, const std::string& place) {
  const std::string id = escaped(sent.id);
  const std::string again = sent.repeated ? " (sent before)" : "";
  session.output.print((session.output.quiet() ? id : "event " + id + again + ": " + place) + "\n");
  return ExitCode::done;
}

}  // namespace

ExitCode view_sent_event(const Session& session, const Answered& answered) {
  const auto sent = answered.as<api::EventSent>();
  return print_sent(
      session, sent,
      sent.given_to ? "given to job " + *sent.given_to : "kept until a step waits for it");
}

ExitCode view_sent_to_instance(const Session& session, const Answered& answered) {
  const auto sent = answered.as<api::InstanceSent>();
  return print_sent(session, sent, sent.job ? "sent to job " + *sent.job : "no job has it");
}

ExitCode view_events(const Session& session, const Answered& answered) {
  const auto page = answered.as<api::EventPage>();
  if (session.output.quiet()) return print_lines(session, page.events, &api::EventPageEvent::id);
  if (page.events.empty()) {
    session.output.note("no such events (send one: stepctl event send KEY --data JSON)\n");
    return ExitCode::done;
  }
  print_events(session, page, answered.answer.at);
  note_more_before(session, page.next);
  return ExitCode::done;
}

}  // namespace stepd::stepctl
