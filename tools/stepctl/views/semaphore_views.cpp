#include "tools/stepctl/views/definition_lists.hpp"

namespace stepd::stepctl {
namespace {

/// "concurrency 2, rate 5/s", from a definition or its `per_key`.
std::string level_text(const json::object& level) {
  std::string text;
  for (const std::string name : {"concurrency", "rate", "burst"}) {
    const std::string value = text_at(level, name);
    if (!value.empty()) append_part(text, std::string(name).append(" ").append(value));
  }
  if (const json::object& breaker = object_at(level, "breaker"); !breaker.empty()) {
    append_part(text, "breaker " + counted(number_at(breaker, "failures"), "failure") + " / " +
                          text_at(breaker, "pause"));
  }
  return text;
}

/// The same with the quiet period of the queue, which applies to each key if it has keys.
std::string with_debounce(std::string text, const json::object& definition) {
  const std::string quiet = text_at(object_at(definition, "debounce"), "quiet");
  if (!quiet.empty()) append_part(text, "debounce " + quiet);
  return text;
}

std::string per_key_text(const json::object& definition) {
  const json::object& per_key = object_at(definition, "per_key");
  if (per_key.empty()) return {};
  return text_at(per_key, "key") + ": " + with_debounce(level_text(per_key), definition);
}

std::string policy_text(const json::object& definition) {
  const std::string per_key = per_key_text(definition);
  std::string overall = level_text(definition);
  if (per_key.empty()) overall = with_debounce(overall, definition);
  if (per_key.empty()) return overall.empty() ? "unlimited" : overall;
  return overall + (overall.empty() ? "per " : "; per ") + per_key;
}

Cell state_cell(const json::object& semaphore) {
  const std::int64_t open = number_at(semaphore, "open_breakers");
  std::string text = true_at(semaphore, "paused") ? "paused" : "";
  if (open > 0) append_part(text, counted(open, "breaker") + " open");
  if (text.empty()) return {"active", Tone::good};
  return {text, open > 0 ? Tone::bad : Tone::warn};
}

Cell count_cell(std::int64_t count) {
  return {grouped(static_cast<std::uint64_t>(count)), count == 0 ? Tone::dim : Tone::plain};
}

/// Empty where no breaker is defined.
Cell breaker_cell(const json::object& holder, std::optional<Instant> now) {
  const json::object& breaker = object_at(holder, "breaker");
  if (breaker.empty()) return {};
  const std::int64_t failures = number_at(breaker, "failures");
  if (!true_at(breaker, "open")) {
    return {failures == 0 ? "closed" : "closed, " + counted(failures, "failure") + " in a row"};
  }
  std::string text = "open after " + counted(failures, "failure");
  if (const std::optional<Instant> retry = parse_instant(text_at(breaker, "retry_at"))) {
    text += now && *retry <= *now ? ", admits a trial call"
                                  : ", trial call " + relative_text(*retry, now);
  }
  return {text, Tone::bad};
}

/// Empty unless the rate holds back the next grant.
std::string next_permit_text(const json::object& holder, std::optional<Instant> now) {
  const std::optional<Instant> next = parse_instant(text_at(holder, "next_at"));
  return !next || (now && *next <= *now) ? "" : relative_text(*next, now);
}

std::vector<Cell> queue_row(const json::object& queue, std::optional<Instant>) {
  return {{text_at(queue, "name")},
          state_cell(queue),
          count_cell(number_at(queue, "running")),
          count_cell(number_at(queue, "waiting")),
          {policy_text(object_at(queue, "definition"))}};
}

std::vector<Cell> limit_row(const json::object& limit, std::optional<Instant> now) {
  std::vector<Cell> row = queue_row(limit, now);
  const json::object& definition = object_at(limit, "definition");
  const std::string step = text_at(definition, "step") + (definition.contains("if") ? " (if)" : "");
  row.insert(row.begin() + 1, Cell{step});
  return row;
}

Table facts_of(const Answered& answered) {
  const json::object& semaphore = answered.document;
  const json::object& definition = object_at(semaphore, "definition");
  const std::optional<Instant> now = answered.answer.at;
  Table table({});
  add_line(table, kind_asked(answered), text_at(semaphore, "name"), Tone::strong);
  add_line(table, "description", text_at(definition, "description"));
  const Cell state = state_cell(semaphore);
  add_line(table, "state", state.text, state.tone);
  add_line(table, "step", text_at(definition, "step"));
  add_line(table, "if", text_at(definition, "if"));
  add_line(table, "overall", level_text(definition));
  add_line(table, "per key", per_key_text(definition));
  add_line(table, "overlap", text_at(definition, "overlap"));
  for (const std::string name : {"quiet", "max_wait"}) {
    add_line(table, name, text_at(object_at(definition, "debounce"), name));
  }
  add_line(table, "applied", moment(semaphore, "applied_at", now));
  add_line(table, "running", count_cell(number_at(semaphore, "running")).text);
  if (const std::int64_t jobs = number_at(semaphore, "retrying"); jobs > 0) {
    add_line(table, "retrying", counted(jobs, "job") + ", counted only at the key");
  }
  if (const std::int64_t granted = number_at(semaphore, "granted"); granted > 0) {
    add_line(table, "starting", count_cell(granted).text);
  }
  add_line(table, "waiting", count_cell(number_at(semaphore, "waiting")).text);
  add_line(table, "next permit", next_permit_text(semaphore, now));
  const Cell breaker = breaker_cell(semaphore, now);
  add_line(table, "breaker", breaker.text, breaker.tone);
  const json::array& failed = list_at(semaphore, "failed_calls");
  if (!failed.empty() && failed.front().is_object()) {
    add_line(table, "last error", error_text(failed.front().get_object()), Tone::bad);
  }
  return table;
}

/// The empty key is a key too: a limit uses it when its expression fails (L1).
std::string key_text(const json::object& holder) {
  const std::string key = text_at(holder, "key");
  return key.empty() && member(holder, "key") != nullptr ? R"("")" : key;
}

void print_holders(const Session& session, const json::object& semaphore) {
  const json::array& holders = list_at(semaphore, "holders");
  if (holders.empty()) return;
  const json::object& definition = object_at(semaphore, "definition");
  const bool has_steps = definition.contains("step");
  std::vector<std::string> headings{"HOLDER"};
  if (has_steps) headings.emplace_back("STEP");
  if (definition.contains("per_key")) headings.emplace_back("KEY");
  Table table(std::move(headings));
  for (const json::value& entry : holders) {
    if (!entry.is_object()) continue;
    const json::object& holder = entry.get_object();
    std::vector<Cell> row{{text_at(holder, "job")}};
    if (has_steps) row.push_back({text_at(holder, "step")});
    row.push_back({key_text(holder)});
    table.add(std::move(row));
  }
  session.output.print("\n" + table.text(session.output.out()));
}

void print_keys(const Session& session, const Answered& answered) {
  const json::array& keys = list_at(answered.document, "keys");
  if (keys.empty()) {
    const std::string wanted = printable(answered.asked.text("key"));
    if (!wanted.empty()) session.output.note("the key " + wanted + " is not in use\n");
    return;
  }
  const json::object& per_key = object_at(object_at(answered.document, "definition"), "per_key");
  const bool has_rate = per_key.contains("rate");
  std::vector<std::string> headings{"KEY", "RUNNING", "WAITING"};
  if (has_rate) headings.emplace_back("NEXT PERMIT");
  if (per_key.contains("breaker")) headings.emplace_back("BREAKER");
  Table table(std::move(headings));
  for (const json::value& entry : keys) {
    if (!entry.is_object()) continue;
    const json::object& key = entry.get_object();
    // One that has its key's permit and has not started waits for the overall permit.
    std::vector<Cell> row{{key_text(key)},
                          count_cell(number_at(key, "running")),
                          count_cell(number_at(key, "waiting") + number_at(key, "granted"))};
    if (has_rate) row.push_back({next_permit_text(key, answered.answer.at)});
    row.push_back(breaker_cell(key, answered.answer.at));
    table.add(std::move(row));
  }
  session.output.print("\n" + table.text(session.output.out()));
  if (true_at(answered.document, "more_keys")) {
    session.output.note("there are more keys: show one with --key KEY\n");
  }
}

/// Prints the jobs behind an open breaker, and the commands that lead on.
void print_affected_jobs(const Session& session, const Answered& answered) {
  const json::object& limit = answered.document;
  Table failed({"FAILED CALL OF JOB", "TENANT", "STEP", "WHEN", "ERROR"});
  for (const json::value& entry : list_at(limit, "failed_calls")) {
    if (!entry.is_object()) continue;
    const json::object& call = entry.get_object();
    const std::optional<Instant> at = parse_instant(text_at(call, "at"));
    failed.add({{text_at(call, "job")},
                {text_at(call, "tenant")},
                {text_at(call, "step")},
                {at ? relative_text(*at, answered.answer.at) : ""},
                {error_text(call), Tone::bad}});
  }
  if (!list_at(limit, "failed_calls").empty()) {
    session.output.print("\n" + failed.text(session.output.out()));
  }
  Table blocked({"BLOCKED JOB", "TENANT", "STEP"});
  for (const json::value& entry : list_at(limit, "blocked")) {
    if (!entry.is_object()) continue;
    const json::object& call = entry.get_object();
    blocked.add({{text_at(call, "job")}, {text_at(call, "tenant")}, {text_at(call, "step")}});
  }
  if (!list_at(limit, "blocked").empty()) {
    session.output.print("\n" + blocked.text(session.output.out()));
  }
  const std::string name = printable(text_at(limit, "name"));
  session.output.note("\nall jobs with a failed call: " +
                      session.command("job list --all-tenants --tag failed_limit=" + name) +
                      "\nmake a trial call now: " + session.command("limit try " + name) + "\n");
}

}  // namespace

ExitCode view_queues(const Session& session, const Answered& answered) {
  return print_definitions(session, answered,
                           Table({"NAME", "STATE", "RUNNING", "WAITING", "POLICY"}), queue_row);
}

ExitCode view_limits(const Session& session, const Answered& answered) {
  return print_definitions(session, answered,
                           Table({"NAME", "STEP", "STATE", "RUNNING", "WAITING", "POLICY"}),
                           limit_row);
}

ExitCode view_semaphore(const Session& session, const Answered& answered) {
  if (session.output.quiet()) return print_definition(session, answered);
  print_facts(session, facts_of(answered));
  print_holders(session, answered.document);
  print_keys(session, answered);
  if (number_at(answered.document, "open_breakers") > 0) print_affected_jobs(session, answered);
  if (kind_asked(answered) == "queue") {
    const std::string name = printable(text_at(answered.document, "name"));
    session.output.note("\nits jobs: " + session.command("job list --tag queue=" + name) + "\n");
  }
  return ExitCode::done;
}

ExitCode view_limit_tried(const Session& session, const Answered& answered) {
  const json::object& answer = answered.document;
  const std::string name = printable(text_at(answer, "name"));
  const std::int64_t breakers = number_at(answer, "breakers");
  std::string fact = "no such breaker is open";
  if (breakers > 0) {
    fact = "ended the pause of " + counted(breakers, "breaker");
    if (number_at(answer, "waiting") == 0) fact += "; no call waits, so the next one is the trial";
  } else if (number_at(answer, "under_way") > 0) {
    fact = "a trial call is already under way";
  } else if (answered.asked.text("key").empty()) {
    fact = "no breaker is open";
  }
  session.output.note("limit " + name + ": " + fact +
                      " (see: " + session.command("limit show " + name) + ")\n");
  return ExitCode::done;
}

}  // namespace stepd::stepctl
