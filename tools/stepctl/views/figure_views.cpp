#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

Cell latency_cell(const json::object& bucket, std::string_view name) {
  const json::object& latency = object_at(bucket, "latency_ms");
  if (latency.empty()) return {};
  return {span_text(std::chrono::milliseconds(number_at(latency, name)))};
}

/// Returns, for example, " at crm (3), pay (1)".
std::string shares_text(std::string_view preposition, const json::object& jobs_by_name) {
  std::string text;
  for (const auto& each : jobs_by_name) {
    text.append(text.empty() ? preposition : ", ").append(each.key());
    text.append(" (").append(text_at(jobs_by_name, each.key())).append(")");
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
  const json::object& counts = answered.document;
  if (session.output.quiet()) {
    session.output.print(text_at(counts, "total") + "\n");
    return ExitCode::done;
  }
  Table table({});
  add_line(table, "total", text_at(counts, "total"), Tone::strong);
  const json::object& states = object_at(counts, "states");
  for (const auto& state : states) {
    const std::string name(state.key());
    if (number_at(states, name) != 0) add_line(table, name, text_at(states, name));
  }
  if (number_at(counts, "attention") != 0) {
    add_line(table, "attention", text_at(counts, "attention"), Tone::bad);
  }
  session.output.print(table.text(session.output.out()));
  return ExitCode::done;
}

/// Buckets without jobs and without a backlog are left out.
ExitCode view_job_history(const Session& session, const Answered& answered) {
  Table table({"FROM", "SUBMITTED", "SUCCEEDED", "FAILED", "CANCELLED", "UNSETTLED", "BACKLOG",
               "P50", "P95"});
  bool has_rows = false;
  for (const json::value& entry : list_at(answered.document, "buckets")) {
    if (!entry.is_object()) continue;
    const json::object& bucket = entry.get_object();
    if (number_at(bucket, "submitted") == 0 && number_at(bucket, "backlog") == 0) continue;
    has_rows = true;
    const std::optional<Instant> since = parse_instant(text_at(bucket, "since"));
    table.add(
        {{since ? local_text(*since) : "", Tone::dim},
         {text_at(bucket, "submitted")},
         {text_at(bucket, "succeeded")},
         {text_at(bucket, "failed"), number_at(bucket, "failed") == 0 ? Tone::plain : Tone::bad},
         {text_at(bucket, "cancelled")},
         {text_at(bucket, "unsettled")},
         {text_at(bucket, "backlog")},
         latency_cell(bucket, "p50"),
         latency_cell(bucket, "p95")});
  }
  if (has_rows) {
    session.output.print(table.text(session.output.out()));
  } else {
    session.output.note("no jobs in this period\n");
  }
  return ExitCode::done;
}

ExitCode view_failures(const Session& session, const Answered& answered) {
  const json::array& failures = list_at(answered.document, "failures");
  const bool is_of_retries = !answered.asked.text("retrying").empty();
  const std::string hint =
      is_of_retries ? "" : "for steps that are still being retried, add --retrying\n";
  if (failures.empty()) {
    session.output.note("no such failures\n" + hint);
    return ExitCode::done;
  }
  Table table({"JOBS", "STEP TYPE", "ERROR"});
  for (const json::value& entry : failures) {
    if (!entry.is_object()) continue;
    const json::object& group = entry.get_object();
    const std::string code = text_at(group, "error");
    const std::string cause = (code.empty() ? "(any)" : code) +
                              shares_text(" at ", object_at(group, "connections")) +
                              shares_text(" in ", object_at(group, "workflows"));
    table.add({{text_at(group, "jobs") + (true_at(group, "at_least") ? "+" : "")},
               {text_at(group, "step_type")},
               {cause}});
  }
  session.output.print(table.text(session.output.out()));
  if (true_at(answered.document, "more")) session.output.note("there are more: --limit N\n");
  session.output.note("list a group: " + session.command(group_command(answered.asked)) + "\n" +
                      hint);
  return ExitCode::done;
}

}  // namespace stepd::stepctl
