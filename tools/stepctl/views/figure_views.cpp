#include "tools/stepctl/client/job_fields.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

Cell latency_cell(const api::JobHistoryBucket& bucket,
                  api::Integer api::JobHistoryBucketLatencyMs::*percentile) {
  if (!bucket.latency_ms) return {};
  return {span_text(std::chrono::milliseconds(((*bucket.latency_ms).*percentile).value))};
}

/// Returns, for example, " at crm (3), pay (1)".
std::string shares_text(std::string_view preposition,
                        const std::optional<api::Map<api::Integer>>& jobs_by_name) {
  std::string text;
  for (const auto& [name, jobs] : items_of(jobs_by_name)) {
    text.append(text.empty() ? preposition : ", ").append(name);
    text.append(" (").append(std::to_string(jobs)).append(")");
  }
  return text;
}

/// Returns the command that lists the jobs of a group of failures.
std::string group_command(const Asked& asked) {
  std::string list = "job list";
  if (!asked.text("retrying").empty()) list += " --retrying";
  if (asked.text("body") == "false") list += " --no-bodies";
  if (asked.text("has_rerun") == "false") list += " --not-rerun";
  return list + " --error CODE --tag failed_step=TYPE";
}

}  // namespace

/// With --quiet the total.
ExitCode view_job_counts(const Session& session, const Answered& answered) {
  const auto counts = answered.as<api::JobCounts>();
  if (session.output.quiet()) {
    session.output.print(std::to_string(counts.total) + "\n");
    return ExitCode::done;
  }
  Table table({});
  add_line(table, "total", std::to_string(counts.total), Tone::strong);
  for (const auto& [state, jobs] : states_in(answered.answer)) {
    if (jobs != 0) add_line(table, state, std::to_string(jobs));
  }
  if (counts.attention != 0) {
    add_line(table, "attention", std::to_string(counts.attention), Tone::bad);
  }
  session.output.print(table.text(session.output.out()));
  return ExitCode::done;
}

/// Buckets without jobs and without a backlog are left out.
ExitCode view_job_history(const Session& session, const Answered& answered) {
  Table table({"FROM", "SUBMITTED", "SUCCEEDED", "FAILED", "CANCELLED", "UNSETTLED", "BACKLOG",
               "P50", "P95"});
  bool has_rows = false;
  for (const api::JobHistoryBucket& bucket : answered.as<api::JobHistory>().buckets) {
    if (bucket.submitted == 0 && bucket.backlog == 0) continue;
    has_rows = true;
    const std::optional<Instant> since = parse_instant(bucket.since);
    table.add({{since ? local_text(*since) : "", Tone::dim},
               {std::to_string(bucket.submitted)},
               {std::to_string(bucket.succeeded)},
               {std::to_string(bucket.failed), bucket.failed == 0 ? Tone::plain : Tone::bad},
               {std::to_string(bucket.cancelled)},
               {std::to_string(bucket.unsettled)},
               {std::to_string(bucket.backlog)},
               latency_cell(bucket, &api::JobHistoryBucketLatencyMs::p50),
               latency_cell(bucket, &api::JobHistoryBucketLatencyMs::p95)});
  }
  if (has_rows) {
    session.output.print(table.text(session.output.out()));
  } else {
    session.output.note("no jobs in this period\n");
  }
  return ExitCode::done;
}

ExitCode view_failures(const Session& session, const Answered& answered) {
  const auto page = answered.as<api::Failures>();
  const bool is_of_retries = !answered.asked.text("retrying").empty();
  const std::string hint =
      is_of_retries ? "" : "for steps that are still being retried, add --retrying\n";
  if (page.failures.empty()) {
    session.output.note("no such failures\n" + hint);
    return ExitCode::done;
  }
  Table table({"JOBS", "STEP TYPE", "ERROR"});
  for (const api::FailuresFailure& group : page.failures) {
    const std::string cause = group.error.value_or("(any)") +
                              shares_text(" at ", group.connections) +
                              shares_text(" in ", group.workflows);
    table.add({{std::to_string(group.jobs) + (or_empty(group.at_least) ? "+" : "")},
               {group.step_type},
               {cause}});
  }
  session.output.print(table.text(session.output.out()));
  if (page.more) session.output.note("there are more: --limit N\n");
  session.output.note("list a group: " + session.command(group_command(answered.asked)) + "\n" +
                      hint);
  return ExitCode::done;
}

api::Map<api::Integer> states_in(const Answer& count) {
  api::Map<api::Integer> states;
  const api::Json field{std::string(text::child(count.body, "states"))};
  for (const auto& [state, jobs] : object_of(field)) {
    if (jobs.is_int64()) states.emplace_back(state, jobs.get_int64());
  }
  return states;
}

}  // namespace stepd::stepctl
