#include <algorithm>

#include "tools/stepctl/client/json_text.hpp"
#include "tools/stepctl/commands/commands.hpp"
#include "tools/stepctl/terminal/table.hpp"
#include "tools/stepctl/views/submitted_jobs.hpp"

namespace stepd::stepctl {
namespace {

constexpr std::uint64_t page_jobs_max = 500;
constexpr std::uint64_t usual_jobs = 50;
constexpr std::size_t reason_shown_max = 70;

std::string age_of(const json::object& job, std::optional<Instant> now) {
  const std::optional<Instant> created = parse_instant(text_at(job, "created_at"));
  return created ? relative_text(*created, now) : "";
}

std::string took_of(const json::object& job) {
  const std::optional<Instant> created = parse_instant(text_at(job, "created_at"));
  const std::optional<Instant> settled = parse_instant(text_at(job, "settled_at"));
  return created && settled ? span_text(*settled - *created) : "";
}

/// Empty for a job that nothing keeps from going on.
std::string next_of(const json::object& job, std::optional<Instant> now) {
  if (member(job, "settled_at") != nullptr) return {};
  const std::optional<Instant> due = parse_instant(text_at(job, "due"));
  return due && (!now || *due > *now) ? relative_text(*due, now) : "";
}

/// The state of the rerun that replaces the job; empty if there is none.
std::string rerun_of(const json::object& job) {
  const json::object& rerun = object_at(job, "rerun");
  const std::string state = text_at(rerun, "state");
  return state.empty() && !rerun.empty() ? "removed" : state;
}

Cell state_cell(const json::object& job) {
  const std::string state = text_at(job, "state");
  return true_at(job, "attention") ? Cell{state + " !", Tone::bad}
                                   : Cell{state, tone_of_state(state)};
}

std::string name_with_instance(const json::object& job) {
  const std::string instance = text_at(job, "instance");
  return text_at(job, "name") + (instance.empty() ? "" : " " + instance) +
         (true_at(job, "body") ? " (body)" : "");
}

std::string error_or_wait(const json::object& job, std::optional<Instant> now) {
  const std::string step = text_at(object_at(job, "error"), "place");
  const std::string error = without_exception_code(error_text(job));
  const std::string next = next_of(job, now);
  return (error.empty() ? text_at(job, "waits_for") : (step.empty() ? "" : step + ": ") + error) +
         (next.empty() ? "" : " (due " + next + ")");
}

/// The table has only the columns that some job fills.
void print_table(const Session& session, const json::array& jobs, std::optional<Instant> now,
                 bool with_tenants) {
  constexpr std::size_t summary_shown_max = 48;
  std::vector<std::string> headings{"ID",        "TENANT",    "STATE",        "PRIORITY",
                                    "NAME",      "ARGUMENTS", "KEY",          "RERUN",
                                    "SUBMITTED", "TOOK",      "ERROR OR WAIT"};
  std::vector<std::vector<Cell>> rows;
  for (const json::value& entry : jobs) {
    if (!entry.is_object()) continue;
    const json::object& job = entry.get_object();
    rows.push_back({{text_at(job, "id")},
                    {with_tenants ? text_at(job, "tenant") : ""},
                    state_cell(job),
                    {number_at(job, "priority") == 0 ? "" : text_at(job, "priority")},
                    {name_with_instance(job)},
                    {cut(summary_text(job), summary_shown_max, true)},
                    {true_at(job, "generated_key") ? "" : text_at(job, "key")},
                    {rerun_of(job)},
                    {age_of(job, now), Tone::dim},
                    {took_of(job)},
                    {cut(error_or_wait(job, now), 2 * reason_shown_max, true)}});
  }
  for (auto column = std::ssize(headings) - 1; column > 0; --column) {
    const auto is_empty = [column](const auto& row) {
      return (row.begin() + column)->text.empty();
    };
    if (!std::ranges::all_of(rows, is_empty)) continue;
    headings.erase(headings.begin() + column);
    for (std::vector<Cell>& row : rows) row.erase(row.begin() + column);
  }
  Table table(headings);
  for (std::vector<Cell>& row : rows) table.add(std::move(row));
  session.output.print(table.text(session.output.out()));
}

struct Pages {
  json::array jobs;
  std::string next;  // empty: no more
  std::optional<Instant> at;
};

void print_ids(const Session& session, const json::array& jobs) {
  std::string text;
  for (const json::value& job : jobs) {
    if (job.is_object()) text += text_at(job.get_object(), "id") + "\n";
  }
  session.output.print(text);
}

void print(const Session& session, const ListJobs& command, const Pages& pages) {
  if (session.json) {
    json::object document;
    document["jobs"] = pages.jobs;
    document["next"] = pages.next.empty() ? json::value() : json::value(pages.next);
    session.output.print(indented(one_line(document)));
    return;
  }
  if (session.output.quiet()) return print_ids(session, pages.jobs);
  if (pages.jobs.empty()) {
    session.output.note(command.asked.says_something()
                            ? "no such jobs\n"
                            : "no jobs yet (submit one: stepctl job submit FILE)\n");
    if (!command.asked.text("error").empty() && command.asked.text("retrying").empty()) {
      session.output.note("for steps that are still being retried, add --retrying\n");
    }
    return;
  }
  print_table(session, pages.jobs, pages.at, !command.asked.text("all_tenants").empty());
  if (!pages.next.empty()) {
    session.output.note("there are more: --all, --limit N, or --before " + pages.next + "\n");
  }
}

}  // namespace

ExitCode run(const Session& session, const ListJobs& command) {
  Asked asked = command.asked;
  const bool hides_bodies = !command.with_bodies && leave_out_bodies(asked);
  if (!session.json && !session.output.quiet()) asked.set("with_summary", "true");
  Pages pages;
  pages.next = asked.text("before");
  const std::string wanted = asked.text("limit");
  std::uint64_t left = wanted.empty() ? usual_jobs : std::stoull(wanted);
  do {
    const std::uint64_t limit = command.all ? page_jobs_max : std::min(left, page_jobs_max);
    asked.set("limit", std::to_string(limit));
    if (!pages.next.empty()) asked.set("before", pages.next);
    const Answer answer = send(session.client, asked);
    std::optional<json::object> page = parse_object(answer.body);
    if (!answer.is_good() || !page) return refuse(session, answer);
    const json::array& jobs = list_at(*page, "jobs");
    left -= std::min<std::uint64_t>(left, jobs.size());
    const std::string next = text_at(*page, "next");
    const bool stuck = next == pages.next;
    pages.jobs.insert(pages.jobs.end(), jobs.begin(), jobs.end());
    pages.next = stuck ? "" : next;
    pages.at = answer.at;
  } while (!pages.next.empty() && (command.all || left > 0));
  print(session, command, pages);
  if (hides_bodies) note_hidden_bodies(session, command.asked);
  return ExitCode::done;
}

}  // namespace stepd::stepctl
