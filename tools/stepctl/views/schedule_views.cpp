#include <functional>
#include <ranges>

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

Cell firing_state_cell(const auto& schedule) {
  const bool paused = schedule.paused;
  if (schedule.blocked_by.value_or(std::nullopt)) {
    return {paused ? "paused, blocked" : "blocked", Tone::bad};
  }
  if (schedule.attention) return {paused ? "paused, failing" : "failing", Tone::bad};
  if (paused) return {"paused", Tone::warn};
  if (!schedule.next_at) return {"ended", Tone::dim};
  return {"active", Tone::good};
}

/// "active (last 3 jobs failed)".
Cell schedule_state_cell(const auto& schedule) {
  Cell state = firing_state_cell(schedule);
  const std::int64_t failed = schedule.consecutive_failures.value_or(0);
  if (failed == 0) return state;
  const std::string jobs = failed == 1 ? "job" : counted(failed, "job");
  return {state.text + " (last " + jobs + " failed)", Tone::bad};
}

Cell distance_cell(const std::optional<std::string>& time, std::optional<Instant> now) {
  return time ? Cell{distance_text(time, now)} : Cell{"-", Tone::dim};
}

std::vector<Cell> schedule_row(const api::ScheduleLine& schedule, std::optional<Instant> now) {
  return {{schedule.name},
          schedule_state_cell(schedule),
          distance_cell(schedule.next_at, now),
          distance_cell(schedule.last_at, now),
          {std::to_string(schedule.missed), schedule.missed > 0 ? Tone::warn : Tone::dim},
          {timing_text(object_of(schedule.definition))}};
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
template <class Response>
Response fetched(const Session& session, const std::string& path) {
  return response_in<Response>(session.client.get(path)).value_or(Response{});
}

/// The state shows whether the overlap policy has dropped the firing.
void add_job(Table& table, const Session& session, const std::string& label,
             const std::string& id) {
  if (id.empty()) return;
  const auto job = fetched<api::Job>(session, "/v1/jobs/" + encoded(id) + "?summary=true");
  add_line(table, label, job.state.empty() ? id : id + " (" + job.state + ")",
           tone_of_state(job.state));
  add_line(table, "reason", job.reason.value_or(""));
}

/// These are what the overlap policy skips or queues new firings for.
void print_unsettled_jobs(const Session& session, const std::string& name) {
  const auto page = fetched<api::JobPage>(
      session, "/v1/jobs?limit=5&tag=" + encoded("schedule=" + name) +
                   "&state=queued&state=running&state=waiting&state=paused&state=parked"
                   "&state=compensating");
  if (page.jobs.empty()) return;
  Table table({page.next ? "LATEST UNSETTLED JOBS" : "UNSETTLED JOBS"});
  for (const api::JobLine& job : page.jobs) {
    table.add({{job.id}, {job.state, tone_of_state(job.state)}, {job.waits_for.value_or("")}});
  }
  session.output.print("\n" + table.text(session.output.out()));
}

Table facts_of(const Session& session, const api::Schedule& schedule, std::optional<Instant> now) {
  const json::object definition = object_of(schedule.definition);
  Table table({});
  add_line(table, "schedule", schedule.name, Tone::strong);
  add_line(table, "description", text_at(definition, "description"));
  const Cell state = schedule_state_cell(schedule);
  add_line(table, "state", state.text, state.tone);
  add_line(table, "error", schedule.error.value_or(""), Tone::bad);
  add_line(table, "fires", timing_text(definition));
  for (const std::string name : {"start", "end", "overlap", "catch_up", "catch_up_window"}) {
    add_line(table, name, text_at(definition, name));
  }
  add_line(table, "job", job_text(object_at(definition, "job")));
  add_line(table, "applied", moment(schedule.applied_at, now));
  add_line(table, "last firing", moment(schedule.last_at, now));
  const std::string last = schedule.last_job.value_or("");
  const std::string failed = or_empty(schedule.last_failed_job);
  add_job(table, session, "blocked by", or_empty(schedule.blocked_by));
  add_job(table, session, "last job", last);
  if (failed != last) add_job(table, session, "failed job", failed);
  if (const std::int64_t missed = schedule.missed; missed > 0) {
    add_line(table, "missed", counted(missed, "firing"), Tone::warn);
  }
  if (const std::int64_t skipped = schedule.skipped; skipped > 0) {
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
void print_next_firings(const Session& session, const api::Schedule& schedule,
                        std::optional<Instant> now) {
  if (schedule.next.empty()) return;
  Table table({schedule.paused ? "NEXT FIRINGS IF RESUMED" : "NEXT FIRINGS"});
  const auto starts = items_of(schedule.next_starts);
  for (std::size_t at = 0; at < schedule.next.size(); ++at) {
    const std::string& written = schedule.next[at];
    const bool has_jitter = at < starts.size();
    const std::string& start = has_jitter ? starts[at] : written;
    const std::optional<Instant> instant = parse_zoned(start);
    std::vector<Cell> cells{{written}};
    if (has_jitter) cells.push_back({"starts " + start});
    cells.push_back({instant ? relative_text(*instant, now) : "", Tone::dim});
    table.add(std::move(cells));
  }
  session.output.print("\n" + table.text(session.output.out()));
}

}  // namespace

ExitCode view_schedules(const Session& session, const Answered& answered) {
  const auto page = answered.as<api::SchedulePage>();
  const auto rows =
      page.schedules | std::views::transform(std::bind_back(schedule_row, answered.answer.at));
  return print_definitions(session, answered,
                           Table({"NAME", "STATE", "NEXT", "LAST", "MISSED", "FIRES"}),
                           {rows.begin(), rows.end()}, page.next);
}

ExitCode view_schedule(const Session& session, const Answered& answered) {
  if (session.output.quiet()) return print_definition(session, answered);
  const auto schedule = answered.as<api::Schedule>();
  print_facts(session, facts_of(session, schedule, answered.answer.at));
  print_unsettled_jobs(session, schedule.name);
  print_next_firings(session, schedule, answered.answer.at);
  const std::string name = printable(schedule.name);
  session.output.note("\nits jobs: " + session.command("job list --tag schedule=" + name) + "\n");
  return ExitCode::done;
}

ExitCode view_schedule_run(const Session& session, const Answered& answered) {
  const std::string job = printable(answered.as<api::ScheduleRun>().job);
  session.output.print(job + "\n");
  session.output.note("the schedule's overlap policy may drop or delay it; see: " +
                      session.command("job watch " + job) + "\n");
  return ExitCode::done;
}

ExitCode refuse_backfill(const Session& session, const Answer& answer) {
  const auto errors = problem_in(answer).errors;
  if (!errors || errors->size() != 1) return refuse(session, answer);
  const api::Remark& error = errors->front();
  if (error.pointer != "/from" && error.pointer != "/to") return refuse(session, answer);
  std::string message = "--" + error.pointer.substr(1) + " " + error.message;
  if (error.code == "beyond_retention") message += " (add --force)";
  session.output.say(error_line(message, session.output.err()));
  return ExitCode::refused;
}

ExitCode view_backfill(const Session& session, const Answered& answered) {
  const auto counts = answered.as<api::Backfilled>();
  const std::int64_t skipped = counts.skipped;
  session.output.print(counted(counts.instants, "instant") + ": " +
                       std::to_string(counts.submitted) + " submitted, " + std::to_string(skipped) +
                       " skipped\n");
  if (skipped > 0) session.output.note("skipped instants have a successful or unsettled job\n");
  return ExitCode::done;
}

}  // namespace stepd::stepctl
