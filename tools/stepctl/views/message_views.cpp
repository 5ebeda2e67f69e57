#include <map>

#include "tools/stepctl/views/timeline.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

/// "2 deliveries, 1 of them dead (see: stepctl message show m-1)"
std::string deliveries_text(const Session& session, const json::object& message) {
  const std::int64_t letters = number_at(message, "letters");
  if (letters == 0) {
    return "published, but not delivered: " + text_at(message, "type") +
           " has no subscriber, or no saga instance matches";
  }
  const std::int64_t dead = number_at(message, "dead");
  std::string text = text_at(message, "letters") + (letters == 1 ? " delivery" : " deliveries");
  if (dead == 0) return text;
  return text + ", " + std::to_string(dead) +
         " of them dead (see: " + session.command("message show " + text_at(message, "id")) + ")";
}

void print_lines(const Session& session, const json::array& list, std::string_view name) {
  std::string lines;
  for (const json::value& entry : list) {
    if (entry.is_object()) lines += escaped(text_at(entry.get_object(), name)) + "\n";
  }
  session.output.print(lines);
}

void note_more(const Session& session, const Answered& answered) {
  const std::int64_t next = number_at(answered.document, "next");
  if (next == 0) return;
  session.output.note("there are more: --limit N, or --before " + std::to_string(next) + "\n");
}

Cell time_of(const json::object& object, std::string_view name, std::optional<Instant> now) {
  const std::optional<Instant> at = parse_instant(text_at(object, name));
  return {at ? relative_text(*at, now) : "", Tone::dim};
}

void print_letters(const Session& session, const json::array& letters) {
  Table table({"DELIVERY", "SUBSCRIBER", "STATE", "JOB", "WHY"});
  for (const json::value& entry : letters) {
    if (!entry.is_object()) continue;
    const json::object& letter = entry.get_object();
    table.add({{text_at(letter, "number")},
               {text_at(letter, "subscriber")},
               letter_state(letter),
               {text_at(letter, "job")},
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

void TenantTable::add(const json::object& entry, std::vector<Cell> cells) {
  if (has_tenants_) cells.insert(cells.begin(), {text_at(entry, "tenant")});
  table_.add(std::move(cells));
}

Cell letter_state(const json::object& letter) {
  const std::string state = text_at(letter, "state");
  return {state, state == "dead" ? Tone::bad : Tone::plain};
}

std::string why_dead(const json::object& letter) {
  static const std::map<std::string, std::string, std::less<>> told{
      {"no_subscriber", "no subscriber with this name subscribes to the type"},
      {"no_instance", "waits for a saga instance with its correlation id"},
      {"already_started", "its saga instance has already started"},
      {"ended", "its saga instance has ended"},
      {"gave_up", "failed permanently"},
      {"no_correlation", "its body lacks the field that the saga uses as correlation id"},
      {"id_taken", "its id is already used by another message"},
  };
  const std::string reason = text_at(letter, "reason");
  if (reason == "no_subscriber" && text_at(letter, "subscriber").empty()) {
    const bool is_awaited = !error_text(letter).empty();
    return std::string("nothing subscribed to its type: add a subscription") +
           (is_awaited ? ", and it is delivered" : ", then replay it");
  }
  const auto found = told.find(reason);
  const std::string text = found == told.end() ? spoken(reason) : found->second;
  const std::string error = error_text(letter);
  return error.empty() ? text : text + ": " + error;
}

ExitCode view_published(const Session& session, const Answered& answered) {
  const std::string id = text_at(answered.document, "id");
  if (session.output.quiet()) {
    session.output.print(escaped(id) + "\n");
    return ExitCode::done;
  }
  const std::string again = true_at(answered.document, "repeated") ? " (sent before)" : "";
  session.output.print(
      printable("message " + id + again + ": " + deliveries_text(session, answered.document)) +
      "\n");
  return ExitCode::done;
}

ExitCode view_messages(const Session& session, const Answered& answered) {
  const json::array& messages = list_at(answered.document, "messages");
  if (session.output.quiet()) {
    print_lines(session, messages, "id");
    return ExitCode::done;
  }
  if (messages.empty()) {
    session.output.note("no such messages (publish one: stepctl message publish TYPE BODY)\n");
    return ExitCode::done;
  }
  TenantTable table(answered, {"PUBLISHED", "TYPE", "ID", "CORRELATION", "DELIVERIES"});
  for (const json::value& entry : messages) {
    if (!entry.is_object()) continue;
    const json::object& message = entry.get_object();
    const bool undelivered = number_at(message, "letters") == 0;
    table.add(message, {time_of(message, "at", answered.answer.at),
                        {text_at(message, "type")},
                        {text_at(message, "id")},
                        {text_at(message, "correlation")},
                        {undelivered ? "none" : text_at(message, "letters"),
                         undelivered ? Tone::warn : Tone::plain}});
  }
  session.output.print(table.text(session.output.out()));
  note_more(session, answered);
  return ExitCode::done;
}

/// With --quiet a line for each letter: its subscriber and its state.
ExitCode view_message(const Session& session, const Answered& answered) {
  const json::object& message = answered.document;
  const json::array& letters = list_at(message, "letters");
  std::string lines;
  bool any_dead = false;
  for (const json::value& entry : letters) {
    if (!entry.is_object()) continue;
    const std::string state = text_at(entry.get_object(), "state");
    any_dead = any_dead || state == "dead";
    lines += escaped(text_at(entry.get_object(), "subscriber")) + " " + state + "\n";
  }
  if (session.output.quiet()) {
    session.output.print(lines);
    return ExitCode::done;
  }
  const json::value* body = member(message, "body");
  Table table({});
  add_line(table, "message", text_at(message, "id"), Tone::strong);
  add_line(table, "type", text_at(message, "type"));
  add_line(table, "correlation", text_at(message, "correlation"));
  add_line(table, "published", moment(message, "at", answered.answer.at));
  add_line(table, "by job", text_at(message, "by"));
  const json::value* headers = member(message, "headers");
  if (headers != nullptr && *headers != json::object{}) {
    add_line(table, "headers", one_line(*headers));
  }
  add_line(table, "body",
           body == nullptr ? "erased, or removed after its retention period" : one_line(*body));
  if (letters.empty()) {
    add_line(table, "deliveries", "none: there was no subscriber, or no saga instance matched",
             Tone::warn);
  }
  session.output.print(table.text(session.output.out()));
  if (!letters.empty()) print_letters(session, letters);
  if (any_dead) {
    session.output.note("\nredeliver a dead letter: " + session.command("message replay NUMBER") +
                        "\n");
  }
  return ExitCode::done;
}

ExitCode view_dead_letters(const Session& session, const Answered& answered) {
  const json::array& letters = list_at(answered.document, "letters");
  if (session.output.quiet()) {
    print_lines(session, letters, "number");
    return ExitCode::done;
  }
  if (letters.empty()) {
    session.output.note("no such dead letters\n");
    return ExitCode::done;
  }
  TenantTable table(answered, {"NUMBER", "FAILED", "SUBSCRIBER", "TYPE", "MESSAGE", "WHY"});
  for (const json::value& entry : letters) {
    if (!entry.is_object()) continue;
    const json::object& letter = entry.get_object();
    table.add(letter, {{text_at(letter, "number")},
                       time_of(letter, "died_at", answered.answer.at),
                       {text_at(letter, "subscriber")},
                       {text_at(letter, "type")},
                       {text_at(letter, "message")},
                       {why_dead(letter)}});
  }
  session.output.print(table.text(session.output.out()));
  note_more(session, answered);
  return ExitCode::done;
}

/// With --quiet the number that matched.
ExitCode view_letters_replayed(const Session& session, const Answered& answered) {
  const json::object& result = answered.document;
  const std::int64_t matched = number_at(result, "matched");
  std::int64_t dead = 0;
  std::int64_t with_new_keys = 0;
  for (const json::value& entry : list_at(result, "letters")) {
    if (!entry.is_object()) continue;
    const json::object& letter = entry.get_object();
    if (true_at(letter, "dead")) ++dead;
    if (true_at(letter, "new_keys")) ++with_new_keys;
    if (true_at(letter, "accepted")) continue;
    session.output.note(
        printable("delivery " + text_at(letter, "number") + ": " + text_at(letter, "detail")) +
        "\n");
  }
  const std::string letters = counted(matched, "dead letter");
  const std::string verb = answered.asked.operation->id == "discard_letters" ? "discard" : "replay";
  if (session.output.quiet()) {
    session.output.print(std::to_string(matched) + "\n");
  } else if (!true_at(result, "carried_out")) {
    session.output.print(
        "found " + letters +
        (matched == 0 ? "" : "; to " + verb + ", add --expect " + std::to_string(matched)) + "\n");
  } else {
    session.output.print(verb + "ed " + text_at(result, "accepted") + " of " + letters +
                         (dead == 0 ? "" : "; " + std::to_string(dead) + " failed again") + "\n");
  }
  if (const std::int64_t skipped = number_at(result, "skipped"); skipped > 0) {
    session.output.note((true_at(result, "carried_out") ? "skipped " : "a replay skips ") +
                        counted(skipped, "cancelled job") +
                        " (to include such jobs, add --even-if-cancelled)\n");
  }
  if (with_new_keys > 0) {
    session.output.note("new idempotency keys repeat the effects of " +
                        counted(with_new_keys, "job") + "\n");
  }
  const bool is_partial = number_at(result, "refused") + number_at(result, "left") > 0;
  return is_partial ? ExitCode::refused : ExitCode::done;
}

/// With --quiet the message's id.
ExitCode view_job_message(const Session& session, const Answered& answered) {
  const json::object& message = object_at(answered.document, "message");
  const std::string id = text_at(message, "id");
  if (message.empty()) {
    session.output.note("no message started job " + answered.asked.text("id") + "\n");
  } else if (session.output.quiet()) {
    session.output.print(escaped(id) + "\n");
  } else {
    Table table({});
    add_line(table, "message", id, Tone::strong);
    add_line(table, "type", text_at(message, "type"));
    add_line(table, "correlation", text_at(message, "correlation"));
    add_line(table, "subscriber", text_at(message, "subscriber"));
    add_line(table, "received by", text_at(message, "job"));
    session.output.print(table.text(session.output.out()));
  }
  return ExitCode::done;
}

/// With --quiet the new job alone, where there is one.
ExitCode view_letter_answer(const Session& session, const Answered& answered) {
  const json::object& letter = answered.document;
  const std::string job = text_at(letter, "job");
  if (session.output.quiet()) {
    session.output.print(job.empty() ? "" : job + "\n");
    return ExitCode::done;
  }
  const bool discarded = text_at(letter, "verb") == "discard";
  const bool dead = true_at(letter, "dead");
  const std::string subscriber = text_at(letter, "subscriber");
  const std::string text = "delivery " + text_at(letter, "number") +
                           (subscriber.empty() ? "" : " to " + subscriber) +
                           (discarded ? " is discarded"
                            : dead ? " failed again (see: " + session.command("message dead") + ")"
                                   : " is replayed") +
                           (job.empty() ? "" : ", as job " + job);
  session.output.print(printable(text) + "\n");
  if (true_at(letter, "new_keys")) {
    session.output.note("the replay has new idempotency keys, so its effects are repeated\n");
  }
  return ExitCode::done;
}

}  // namespace stepd::stepctl
