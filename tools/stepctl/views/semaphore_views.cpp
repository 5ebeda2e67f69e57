#include <ranges>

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

Cell state_cell(const auto& semaphore) {
  const std::int64_t open = semaphore.open_breakers;
  std::string text = semaphore.paused ? "paused" : "";
  if (open > 0) append_part(text, counted(open, "breaker") + " open");
  if (text.empty()) return {"active", Tone::good};
  return {text, open > 0 ? Tone::bad : Tone::warn};
}

Cell count_cell(std::int64_t count) {
  return {grouped(static_cast<std::uint64_t>(count)), count == 0 ? Tone::dim : Tone::plain};
}

/// Empty where no breaker is defined.
Cell breaker_cell(const std::optional<api::Breaker>& breaker, std::optional<Instant> now) {
  if (!breaker) return {};
  const std::int64_t failures = breaker->failures;
  if (!breaker->open) {
    return {failures == 0 ? "closed" : "closed, " + counted(failures, "failure") + " in a row"};
  }
  std::string text = "open after " + counted(failures, "failure");
  if (const std::optional<Instant> retry = parse_instant(breaker->retry_at.value_or(""))) {
    text += now && *retry <= *now ? ", admits a trial call"
                                  : ", trial call " + relative_text(*retry, now);
  }
  return {text, Tone::bad};
}

/// Empty unless the rate holds back the next grant.
std::string next_permit_text(const std::optional<std::string>& next_at,
                             std::optional<Instant> now) {
  const std::optional<Instant> next = parse_instant(next_at.value_or(""));
  return !next || (now && *next <= *now) ? "" : relative_text(*next, now);
}

std::vector<Cell> queue_row(const api::SemaphoreLine& queue) {
  return {{queue.name},
          state_cell(queue),
          count_cell(queue.running),
          count_cell(queue.waiting),
          {policy_text(object_of(queue.definition))}};
}

std::vector<Cell> limit_row(const api::SemaphoreLine& limit) {
  std::vector<Cell> row = queue_row(limit);
  const json::object definition = object_of(limit.definition);
  const std::string step = text_at(definition, "step") + (definition.contains("if") ? " (if)" : "");
  row.insert(row.begin() + 1, Cell{step});
  return row;
}

Table facts_of(const Answered& answered, const api::Semaphore& semaphore) {
  const json::object definition = object_of(semaphore.definition);
  const std::optional<Instant> now = answered.answer.at;
  Table table({});
  add_line(table, kind_asked(answered), semaphore.name, Tone::strong);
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
  add_line(table, "applied", moment(semaphore.applied_at, now));
  add_line(table, "running", count_cell(semaphore.running).text);
  if (const std::int64_t jobs = semaphore.retrying; jobs > 0) {
    add_line(table, "retrying", counted(jobs, "job") + ", counted only at the key");
  }
  if (const std::int64_t granted = semaphore.granted; granted > 0) {
    add_line(table, "starting", count_cell(granted).text);
  }
  add_line(table, "waiting", count_cell(semaphore.waiting).text);
  add_line(table, "next permit", next_permit_text(semaphore.next_at, now));
  const Cell breaker = breaker_cell(semaphore.breaker, now);
  add_line(table, "breaker", breaker.text, breaker.tone);
  if (const auto& failed = semaphore.failed_calls; failed && !failed->empty()) {
    add_line(table, "last error", error_text(failed->front().error), Tone::bad);
  }
  return table;
}

/// The empty key is a key too: a limit uses it when its expression fails (L1).
std::string key_text(const std::optional<std::string>& key) {
  return key == "" ? R"("")" : key.value_or("");
}

void print_holders(const Session& session, const api::Semaphore& semaphore) {
  if (semaphore.holders.empty()) return;
  const json::object definition = object_of(semaphore.definition);
  const bool has_steps = definition.contains("step");
  std::vector<std::string> headings{"HOLDER"};
  if (has_steps) headings.emplace_back("STEP");
  if (definition.contains("per_key")) headings.emplace_back("KEY");
  Table table(std::move(headings));
  for (const auto& holder : semaphore.holders) {
    std::vector<Cell> row{{holder.job}};
    if (has_steps) row.push_back({holder.step.value_or("")});
    row.push_back({key_text(holder.key)});
    table.add(std::move(row));
  }
  session.output.print("\n" + table.text(session.output.out()));
}

void print_keys(const Session& session, const Answered& answered, const api::Semaphore& semaphore) {
  if (semaphore.keys.empty()) {
    const std::string wanted = printable(answered.asked.text("key"));
    if (!wanted.empty()) session.output.note("the key " + wanted + " is not in use\n");
    return;
  }
  const json::object per_key = object_at(object_of(semaphore.definition), "per_key");
  const bool has_rate = per_key.contains("rate");
  std::vector<std::string> headings{"KEY", "RUNNING", "WAITING"};
  if (has_rate) headings.emplace_back("NEXT PERMIT");
  if (per_key.contains("breaker")) headings.emplace_back("BREAKER");
  Table table(std::move(headings));
  for (const auto& key : semaphore.keys) {
    // One that has its key's permit and has not started waits for the overall permit.
    std::vector<Cell> row{
        {key_text(key.key)}, count_cell(key.running), count_cell(key.waiting + key.granted)};
    if (has_rate) row.push_back({next_permit_text(key.next_at, answered.answer.at)});
    row.push_back(breaker_cell(key.breaker, answered.answer.at));
    table.add(std::move(row));
  }
  session.output.print("\n" + table.text(session.output.out()));
  if (semaphore.more_keys) {
    session.output.note("there are more keys: show one with --key KEY\n");
  }
}

/// Prints the jobs behind an open breaker, and the commands that lead on.
void print_affected_jobs(const Session& session, const Answered& answered,
                         const api::Semaphore& limit) {
  const auto failed_calls = items_of(limit.failed_calls);
  const auto blocked_jobs = items_of(limit.blocked);
  Table failed({"FAILED CALL OF JOB", "TENANT", "STEP", "WHEN", "ERROR"});
  for (const auto& call : failed_calls) {
    const std::optional<Instant> at = parse_instant(call.at);
    failed.add({{call.job},
                {call.tenant},
                {call.step},
                {at ? relative_text(*at, answered.answer.at) : ""},
                {error_text(call.error), Tone::bad}});
  }
  if (!failed_calls.empty()) {
    session.output.print("\n" + failed.text(session.output.out()));
  }
  Table blocked({"BLOCKED JOB", "TENANT", "STEP"});
  for (const auto& call : blocked_jobs) {
    blocked.add({{call.job}, {call.tenant.value_or("")}, {call.step.value_or("")}});
  }
  if (!blocked_jobs.empty()) {
    session.output.print("\n" + blocked.text(session.output.out()));
  }
  const std::string name = printable(limit.name);
  session.output.note("\nall jobs with a failed call: " +
                      session.command("job list --all-tenants --tag failed_limit=" + name) +
                      "\nmake a trial call now: " + session.command("limit try " + name) + "\n");
}

}  // namespace

ExitCode view_queues(const Session& session, const Answered& answered) {
  const auto page = answered.as<api::QueuePage>();
  return print_definitions(
      session, answered, Table({"NAME", "STATE", "RUNNING", "WAITING", "POLICY"}),
      page.queues | std::views::transform(queue_row) | std::ranges::to<std::vector>(), page.next);
}

ExitCode view_limits(const Session& session, const Answered& answered) {
  const auto page = answered.as<api::LimitPage>();
  return print_definitions(
      session, answered, Table({"NAME", "STEP", "STATE", "RUNNING", "WAITING", "POLICY"}),
      page.limits | std::views::transform(limit_row) | std::ranges::to<std::vector>(), page.next);
}

ExitCode view_semaphore(const Session& session, const Answered& answered) {
  if (session.output.quiet()) return print_definition(session, answered);
  const auto semaphore = answered.as<api::Semaphore>();
  print_facts(session, facts_of(answered, semaphore));
  print_holders(session, semaphore);
  print_keys(session, answered, semaphore);
  if (semaphore.open_breakers > 0) print_affected_jobs(session, answered, semaphore);
  if (kind_asked(answered) == "queue") {
    const std::string name = printable(semaphore.name);
    session.output.note("\nits jobs: " + session.command("job list --tag queue=" + name) + "\n");
  }
  return ExitCode::done;
}

ExitCode view_limit_tried(const Session& session, const Answered& answered) {
  const auto answer = answered.as<api::BreakersTried>();
  const std::string name = printable(answer.name);
  const std::int64_t breakers = answer.breakers;
  std::string fact = "no such breaker is open";
  if (breakers > 0) {
    fact = "ended the pause of " + counted(breakers, "breaker");
    if (answer.waiting == 0) fact += "; no call waits, so the next one is the trial";
  } else if (answer.under_way > 0) {
    fact = "a trial call is already under way";
  } else if (answered.asked.text("key").empty()) {
    fact = "no breaker is open";
  }
  session.output.note("limit " + name + ": " + fact +
                      " (see: " + session.command("limit show " + name) + ")\n");
  return ExitCode::done;
}

}  // namespace stepd::stepctl
