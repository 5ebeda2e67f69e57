#include <algorithm>
#include <map>

#include "tools/stepctl/views/timeline.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

/// "2 deliveries, 1 of them dead (see: stepctl message show m-1)"
std::string deliveries_text(const Session& session, const api::MessagePublished& message) {
  const std::int64_t letters = message.letters;
  if (letters == 0) {
    return "published, but not delivered: " + message.type +
           " has no subscriber, or no saga instance matches";
  }
  const std::int64_t dead = message.dead;
  std::string text = std::to_string(letters) + (letters == 1 ? " delivery" : " deliveries");
  if (dead == 0) return text;
  return text + ", " + std::to_string(dead) +
         " of them dead (see: " + session.command("message show " + message.id) + ")";
}

void print_letters(const Session& session, const std::vector<api::Letter>& letters) {
  Table table({"DELIVERY", "SUBSCRIBER", "STATE", "JOB", "WHY"});
  for (const auto& letter : letters) {
    table.add({{std::to_string(letter.number)},
               {letter.subscriber},
               letter_state(letter),
               {letter.job.value_or("")},
               {why_dead(letter)}});
  }
  session.output.print("\n" + table.text(session.output.out()));
}

}  // namespace

TenantTable::TenantTable(const Answered& answered, std::vector<std::string> headings)
    : has_tenants_(!answered.asked.text("all_tenants").empty()), table_(headings) {
  if (!has_tenants_) return;
  headings.insert(headings.begin(), "TENANT");
  table_ = Table(std::move(headings));
}

void TenantTable::add(const std::string& tenant, std::vector<Cell> cells) {
  if (has_tenants_) cells.insert(cells.begin(), {tenant});
  table_.add(std::move(cells));
}

Cell letter_state(const api::Letter& letter) {
  return {letter.state, letter.state == "dead" ? Tone::bad : Tone::plain};
}

std::string why_dead(const api::Letter& letter) {
  static const std::map<std::string, std::string, std::less<>> told{
      {"no_subscriber", "no subscriber with this name subscribes to the type"},
      {"no_instance", "waits for a saga instance with its correlation id"},
      {"already_started", "its saga instance has already started"},
      {"ended", "its saga instance has ended"},
      {"gave_up", "failed permanently"},
      {"no_correlation", "its body lacks the field that the saga uses as correlation id"},
      {"id_taken", "its id is already used by another message"},
  };
  const std::string reason = letter.reason.value_or("");
  const std::string error = error_text(letter.error);
  if (reason == "no_subscriber" && letter.subscriber.empty()) {
    return std::string("nothing subscribed to its type: add a subscription") +
           (error.empty() ? ", then replay it" : ", and it is delivered");
  }
  const auto found = told.find(reason);
  const std::string text = found == told.end() ? spoken(reason) : found->second;
  return error.empty() ? text : text + ": " + error;
}

std::string distance_text(const std::optional<std::string>& time, std::optional<Instant> now) {
  const std::optional<Instant> instant = parse_instant(time.value_or(""));
  return instant ? relative_text(*instant, now) : "";
}

void note_more_before(const Session& session, std::optional<std::int64_t> next) {
  if (!next) return;
  session.output.note("there are more: --limit N, or --before " + std::to_string(*next) + "\n");
}

ExitCode view_published(const Session& session, const Answered& answered) {
  const auto message = answered.as<api::MessagePublished>();
  if (session.output.quiet()) {
    session.output.print(escaped(message.id) + "\n");
    return ExitCode::done;
  }
  const std::string again = message.repeated ? " (sent before)" : "";
  session.output.print(
      printable("message " + message.id + again + ": " + deliveries_text(session, message)) + "\n");
  return ExitCode::done;
}

ExitCode view_messages(const Session& session, const Answered& answered) {
  const auto page = answered.as<api::MessagePage>();
  if (session.output.quiet()) {
    return print_lines(session, page.messages, &api::MessagePageMessage::id);
  }
  if (page.messages.empty()) {
    session.output.note("no such messages (publish one: stepctl message publish TYPE BODY)\n");
    return ExitCode::done;
  }
  TenantTable table(answered, {"PUBLISHED", "TYPE", "ID", "CORRELATION", "DELIVERIES"});
  for (const auto& message : page.messages) {
    const bool undelivered = message.letters == 0;
    table.add(message.tenant, {{distance_text(message.at, answered.answer.at), Tone::dim},
                               {message.type},
                               {message.id},
                               {message.correlation},
                               {undelivered ? "none" : std::to_string(message.letters),
                                undelivered ? Tone::warn : Tone::plain}});
  }
  session.output.print(table.text(session.output.out()));
  note_more_before(session, page.next);
  return ExitCode::done;
}

/// With --quiet a line for each letter: its subscriber and its state.
ExitCode view_message(const Session& session, const Answered& answered) {
  const auto message = answered.as<api::Message>();
  const std::vector<api::Letter>& letters = message.letters;
  if (session.output.quiet()) {
    return print_lines(session, letters,
                       [](const api::Letter& each) { return each.subscriber + " " + each.state; });
  }
  Table table({});
  add_line(table, "message", message.id, Tone::strong);
  add_line(table, "type", message.type);
  add_line(table, "correlation", message.correlation);
  add_line(table, "published", moment(message.at, answered.answer.at));
  add_line(table, "by job", message.by.value_or(""));
  const std::string headers = json_line(message.headers, "{}");
  if (headers != "{}") add_line(table, "headers", headers);
  add_line(table, "body", json_line(message.body, "erased, or removed after its retention period"));
  if (letters.empty()) {
    add_line(table, "deliveries", "none: there was no subscriber, or no saga instance matched",
             Tone::warn);
  }
  session.output.print(table.text(session.output.out()));
  if (!letters.empty()) print_letters(session, letters);
  if (std::ranges::contains(letters, "dead", &api::Letter::state)) {
    session.output.note("\nredeliver a dead letter: " + session.command("message replay NUMBER") +
                        "\n");
  }
  return ExitCode::done;
}

ExitCode view_dead_letters(const Session& session, const Answered& answered) {
  const auto page = answered.as<api::DeadLetterPage>();
  if (session.output.quiet()) {
    return print_lines(session, page.letters,
                       [](const api::Letter& each) { return std::to_string(each.number); });
  }
  if (page.letters.empty()) {
    session.output.note("no such dead letters\n");
    return ExitCode::done;
  }
  TenantTable table(answered, {"NUMBER", "FAILED", "SUBSCRIBER", "TYPE", "MESSAGE", "WHY"});
  for (const auto& letter : page.letters) {
    table.add(letter.tenant, {{std::to_string(letter.number)},
                              {distance_text(letter.died_at, answered.answer.at), Tone::dim},
                              {letter.subscriber},
                              {letter.type},
                              {letter.message},
                              {why_dead(letter)}});
  }
  session.output.print(table.text(session.output.out()));
  note_more_before(session, page.next);
  return ExitCode::done;
}

/// With --quiet the number that matched.
ExitCode view_letters_replayed(const Session& session, const Answered& answered) {
  const auto result = answered.as<api::LettersReplayed>();
  const std::int64_t matched = result.matched;
  std::int64_t dead = 0;
  std::int64_t with_new_keys = 0;
  for (const auto& letter : result.letters) {
    if (letter.dead == true) ++dead;
    if (letter.new_keys == true) ++with_new_keys;
    if (letter.accepted) continue;
    session.output.note(
        printable("delivery " + std::to_string(letter.number) + ": " + letter.detail.value_or("")) +
        "\n");
  }
  const std::string letters = counted(matched, "dead letter");
  const std::string verb = answered.asked.operation->id == "discard_letters" ? "discard" : "replay";
  if (session.output.quiet()) {
    session.output.print(std::to_string(matched) + "\n");
  } else if (!result.carried_out) {
    session.output.print(
        "found " + letters +
        (matched == 0 ? "" : "; to " + verb + ", add --expect " + std::to_string(matched)) + "\n");
  } else {
    session.output.print(verb + "ed " + std::to_string(result.accepted) + " of " + letters +
                         (dead == 0 ? "" : "; " + std::to_string(dead) + " failed again") + "\n");
  }
  if (const std::int64_t skipped = result.skipped.value_or(0); skipped > 0) {
    session.output.note((result.carried_out ? "skipped " : "a replay skips ") +
                        counted(skipped, "cancelled job") +
                        " (to include such jobs, add --even-if-cancelled)\n");
  }
  if (with_new_keys > 0) {
    session.output.note("new idempotency keys repeat the effects of " +
                        counted(with_new_keys, "job") + "\n");
  }
  const bool is_partial = result.refused + result.left > 0;
  return is_partial ? ExitCode::refused : ExitCode::done;
}

/// With --quiet the message's id.
ExitCode view_job_message(const Session& session, const Answered& answered) {
  const auto message = answered.as<api::JobMessage>().message;
  if (!message) {
    session.output.note("no message started job " + answered.asked.text("id") + "\n");
  } else if (session.output.quiet()) {
    session.output.print(escaped(message->id) + "\n");
  } else {
    Table table({});
    add_line(table, "message", message->id, Tone::strong);
    add_line(table, "type", message->type);
    add_line(table, "correlation", message->correlation);
    add_line(table, "subscriber", message->subscriber);
    add_line(table, "received by", message->job);
    session.output.print(table.text(session.output.out()));
  }
  return ExitCode::done;
}

/// With --quiet the new job alone, where there is one.
ExitCode view_letter_answer(const Session& session, const Answered& answered) {
  const auto letter = answered.as<api::LetterAnswer>();
  const std::string job = letter.job.value_or("");
  if (session.output.quiet()) {
    session.output.print(job.empty() ? "" : job + "\n");
    return ExitCode::done;
  }
  const std::string replayed =
      letter.dead ? " failed again (see: " + session.command("message dead") + ")" : " is replayed";
  const std::string text = "delivery " + std::to_string(letter.number) +
                           (letter.subscriber.empty() ? "" : " to " + letter.subscriber) +
                           (letter.verb == "discard" ? " is discarded" : replayed) +
                           (job.empty() ? "" : ", as job " + job);
  session.output.print(printable(text) + "\n");
  if (letter.new_keys == true) {
    session.output.note("the replay has new idempotency keys, so its effects are repeated\n");
  }
  return ExitCode::done;
}

}  // namespace stepd::stepctl
