#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/views/definition_lists.hpp"

namespace stepd::stepctl {
namespace {

/// "30 2 * * * (Europe/Berlin)" or "every 5m".
std::string timing_text(const json::object& definition) {
  const std::string cron = text_at(definition, "cron");
  const std::string zone = text_at(definition, "zone");
  std::string text = cron.empty() ? "every " + text_at(definition, "every") : cron;
  if (!cron.empty() || !zone.empty()) text += " (" + (zone.empty() ? "UTC" : zone) + ")";
  if (definition.contains("jitter")) append_part(text, "jitter " + text_at(definition, "jitter"));
  return text;
}

Cell firing_state_cell(const json::object& schedule) {
  const bool paused = true_at(schedule, "paused");
  if (member(schedule, "blocked_by") != nullptr) {
    return {paused ? "paused, blocked" : "blocked", Tone::bad};
  }
  if (true_at(schedule, "attention")) return {paused ? "paused, failing" : "failing", Tone::bad};
  if (paused) return {"paused", Tone::warn};
  if (member(schedule, "next_at") == nullptr) return {"ended", Tone::dim};
  return {"active", Tone::good};
}

/// "active (last 3 jobs failed)".
Cell state_cell(const json::object& schedule) {
  Cell state = firing_state_cell(schedule);
  const std::int64_t failed = number_at(schedule, "consecutive_failures");
  if (failed == 0) return state;
  const std::string jobs = failed == 1 ? "job" : counted(failed, "job");
  return {state.text + " (last " + jobs + " failed)", Tone::bad};
}

Cell distance_cell(const json::object& schedule, std::string_view name,
                   std::optional<Instant> now) {
  const std::optional<Instant> instant = parse_instant(text_at(schedule, name));
  return instant ? Cell{relative_text(*instant, now)} : Cell{"-", Tone::dim};
}

std::vector<Cell> schedule_row(const json::object& schedule, std::optional<Instant> now) {
  return {{text_at(schedule, "name")},
          state_cell(schedule),
          distance_cell(schedule, "next_at", now),
          distance_cell(schedule, "last_at", now),
          {text_at(schedule, "missed"), number_at(schedule, "missed") > 0 ? Tone::warn : Tone::dim},
          {timing_text(object_at(schedule, "definition"))}};
}

std::string job_text(const json::object& job) {
  const std::string workflow = text_at(job, "workflow");
  std::string text = workflow.empty()
                         ? counted(static_cast<std::int64_t>(list_at(job, "steps").size()), "step")
                         : "workflow " + workflow;
  if (job.contains("queue")) append_part(text, "queue " + text_at(job, "queue"));
  return text;
}

/// Empty if the daemon refuses, as it does for a job that has been removed.
json::object fetched(const Session& session, const std::string& path) {
  const Answer answer = session.client.get(path);
  return answer.is_good() ? parse_object(answer.body).value_or(json::object()) : json::object();
}

/// The state shows whether the overlap policy has dropped the firing.
void add_job(Table& table, const Session& session, const std::string& label,
             const std::string& id) {
  if (id.empty()) return;
  const json::object job = fetched(session, "/v1/jobs/" + encoded(id));
  const std::string state = text_at(job, "state");
  add_line(table, label, state.empty() ? id : id + " (" + state + ")", tone_of_state(state));
  add_line(table, "reason", text_at(job, "reason"));
}

/// These are what the overlap policy skips or queues new firings for.
void print_unsettled_jobs(const Session& session, const std::string& name) {
  const json::object page =
      fetched(session, "/v1/jobs?limit=5&tag=" + encoded("schedule=" + name) +
                           "&state=queued&state=running&state=waiting&state=paused&state=parked"
                           "&state=compensating");
  const json::array& jobs = list_at(page, "jobs");
  if (jobs.empty()) return;
  Table table({member(page, "next") == nullptr ? "UNSETTLED JOBS" : "LATEST UNSETTLED JOBS"});
  for (const json::value& entry : jobs) {
    if (!entry.is_object()) continue;
    const json::object& job = entry.get_object();
    const std::string state = text_at(job, "state");
    table.add({{text_at(job, "id")}, {state, tone_of_state(state)}, {text_at(job, "waits_for")}});
  }
  session.output.print("\n" + table.text(session.output.out()));
}

Table facts_of(const Session& session, const json::object& schedule, std::optional<Instant> now) {
  const json::object& definition = object_at(schedule, "definition");
  Table table({});
  add_line(table, "schedule", text_at(schedule, "name"), Tone::strong);
  add_line(table, "description", text_at(definition, "description"));
  const Cell state = state_cell(schedule);
  add_line(table, "state", state.text, state.tone);
  add_line(table, "error", error_text(schedule), Tone::bad);
  add_line(table, "fires", timing_text(definition));
  for (const std::string name : {"start", "end", "overlap", "catch_up", "catch_up_window"}) {
    add_line(table, name, text_at(definition, name));
  }
  add_line(table, "job", job_text(object_at(definition, "job")));
  add_line(table, "applied", moment(schedule, "applied_at", now));
  add_line(table, "last firing", moment(schedule, "last_at", now));
  const std::string last = text_at(schedule, "last_job");
  const std::string failed = text_at(schedule, "last_failed_job");
  add_job(table, session, "blocked by", text_at(schedule, "blocked_by"));
  add_job(table, session, "last job", last);
  if (failed != last) add_job(table, session, "failed job", failed);
  if (const std::int64_t missed = number_at(schedule, "missed"); missed > 0) {
    add_line(table, "missed", counted(missed, "firing"), Tone::warn);
  }
  if (const std::int64_t skipped = number_at(schedule, "skipped"); skipped > 0) {
    add_line(table, "skipped", counted(skipped, "firing"), Tone::warn);
  }
  return table;
}

/// RFC 3339 that ends in Z or in an offset such as +01:00.
std::optional<Instant> parse_zoned(const std::string& written) {
  const std::size_t sign = written.find_first_of("+-", written.find('T'));
  if (sign == std::string::npos) return parse_instant(written);
  const auto local = parse_instant(written.substr(0, sign) + "Z");
  const auto offset = parse_instant("1970-01-01T" + written.substr(sign + 1) + ":00Z");
  if (!local || !offset) return std::nullopt;
  const Span ahead = offset->time_since_epoch();
  return written[sign] == '+' ? *local - ahead : *local + ahead;
}

/// As the daemon wrote them, with the offset of the schedule's zone.
void print_next_firings(const Session& session, const Answered& answered) {
  const json::array& firings = list_at(answered.document, "next");
  if (firings.empty()) return;
  Table table({true_at(answered.document, "paused") ? "NEXT FIRINGS IF RESUMED" : "NEXT FIRINGS"});
  const json::array& starts = list_at(answered.document, "next_starts");
  for (std::size_t at = 0; at < firings.size(); ++at) {
    if (!firings[at].is_string()) continue;
    const std::string written(firings[at].get_string());
    const bool has_jitter = at < starts.size() && starts[at].is_string();
    const std::string start = has_jitter ? std::string(starts[at].get_string()) : written;
    const std::optional<Instant> instant = parse_zoned(start);
    std::vector<Cell> cells{{written}};
    if (has_jitter) cells.push_back({"starts " + start});
    cells.push_back({instant ? relative_text(*instant, answered.answer.at) : "", Tone::dim});
    table.add(std::move(cells));
  }
  session.output.print("\n" + table.text(session.output.out()));
}

}  // namespace

ExitCode view_schedules(const Session& session, const Answered& answered) {
  return print_definitions(
      session, answered, Table({"NAME", "STATE", "NEXT", "LAST", "MISSED", "FIRES"}), schedule_row);
}

ExitCode view_schedule(const Session& session, const Answered& answered) {
  if (session.output.quiet()) return print_definition(session, answered);
  print_facts(session, facts_of(session, answered.document, answered.answer.at));
  print_unsettled_jobs(session, text_at(answered.document, "name"));
  print_next_firings(session, answered);
  const std::string name = printable(text_at(answered.document, "name"));
  session.output.note("\nits jobs: " + session.command("job list --tag schedule=" + name) + "\n");
  return ExitCode::done;
}

ExitCode view_schedule_run(const Session& session, const Answered& answered) {
  const std::string job = printable(text_at(answered.document, "job"));
  session.output.print(job + "\n");
  session.output.note("the schedule's overlap policy may drop or delay it; see: " +
                      session.command("job watch " + job) + "\n");
  return ExitCode::done;
}

ExitCode refuse_backfill(const Session& session, const Answer& answer) {
  const json::object problem = parse_object(answer.body).value_or(json::object());
  const json::array& errors = list_at(problem, "errors");
  if (errors.size() != 1 || !errors.front().is_object()) return refuse(session, answer);
  const json::object& error = errors.front().get_object();
  const std::string pointer = text_at(error, "pointer");
  if (pointer != "/from" && pointer != "/to") return refuse(session, answer);
  std::string message = "--" + pointer.substr(1) + " " + text_at(error, "message");
  if (text_at(error, "code") == "beyond_retention") message += " (add --force)";
  session.output.say(error_line(message, session.output.err()));
  return ExitCode::refused;
}

ExitCode view_backfill(const Session& session, const Answered& answered) {
  const json::object& counts = answered.document;
  const std::int64_t skipped = number_at(counts, "skipped");
  session.output.print(counted(number_at(counts, "instants"), "instant") + ": " +
                       text_at(counts, "submitted") + " submitted, " + std::to_string(skipped) +
                       " skipped\n");
  if (skipped > 0) session.output.note("skipped instants have a successful or unsettled job\n");
  session.output.note(warnings_text(counts, "", session.output.err()));
  return ExitCode::done;
}

}  // namespace stepd::stepctl
