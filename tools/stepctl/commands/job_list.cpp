#include <algorithm>

#include "tools/stepctl/commands/commands.hpp"
#include "tools/stepctl/terminal/table.hpp"
#include "tools/stepctl/views/submitted_jobs.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

constexpr std::uint64_t page_jobs_max = 500;
constexpr std::uint64_t usual_jobs = 50;
constexpr std::size_t reason_shown_max = 70;

std::string age_of(const api::JobLine& job, std::optional<Instant> now) {
  const std::optional<Instant> created = parse_instant(job.created_at);
  return created ? relative_text(*created, now) : "";
}

std::string took_of(const api::JobLine& job) {
  const std::optional<Instant> created = parse_instant(job.created_at);
  const std::optional<Instant> settled = parse_instant(or_empty(job.settled_at));
  return created && settled ? span_text(*settled - *created) : "";
}

/// Empty for a job that nothing keeps from going on.
std::string next_of(const api::JobLine& job, std::optional<Instant> now) {
  if (job.settled_at) return {};
  const std::optional<Instant> due = parse_instant(or_empty(job.due));
  return due && (!now || *due > *now) ? relative_text(*due, now) : "";
}

/// The state of the rerun that replaces the job; empty if there is none.
std::string rerun_of(const api::JobLine& job) {
  return job.rerun ? job.rerun->state.value_or("removed") : "";
}

Cell state_cell(const api::JobLine& job) {
  const std::string& state = job.state;
  return job.attention ? Cell{state + " !", Tone::bad} : Cell{state, tone_of_state(state)};
}

std::string name_with_instance(const api::JobLine& job) {
  const std::string instance = or_empty(job.instance);
  return job.name + (instance.empty() ? "" : " " + instance) + (job.body ? " (body)" : "");
}

std::string error_or_wait(const api::JobLine& job, std::optional<Instant> now) {
  const api::JobLineError listed = or_empty(job.error);
  const std::string step = or_empty(listed.place);
  const std::string error =
      without_exception_code(error_text(api::Error{or_empty(listed.code), listed.message}));
  const std::string next = next_of(job, now);
  return (error.empty() ? or_empty(job.waits_for) : (step.empty() ? "" : step + ": ") + error) +
         (next.empty() ? "" : " (due " + next + ")");
}

/// The table has only the columns that some job fills.
void print_table(const Session& session, const std::vector<api::JobLine>& jobs,
                 std::optional<Instant> now, bool with_tenants) {
  constexpr std::size_t summary_shown_max = 48;
  std::vector<std::string> headings{"ID",        "TENANT",    "STATE",        "PRIORITY",
                                    "NAME",      "ARGUMENTS", "KEY",          "RERUN",
                                    "SUBMITTED", "TOOK",      "ERROR OR WAIT"};
  std::vector<std::vector<Cell>> rows;
  rows.reserve(jobs.size());
  for (const api::JobLine& job : jobs) {
    rows.push_back({{job.id},
                    {with_tenants ? job.tenant : ""},
                    state_cell(job),
                    {job.priority == 0 ? "" : std::to_string(job.priority)},
                    {name_with_instance(job)},
                    {cut(summary_text(job.summary), summary_shown_max, true)},
                    {or_empty(job.generated_key) ? "" : or_empty(job.key)},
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
  std::vector<api::JobLine> jobs;
  std::string text;  // These are the same jobs as they came, for --output json.
  std::string next;  // empty: no more
  std::optional<Instant> at;
};

void print_ids(const Session& session, const std::vector<api::JobLine>& jobs) {
  std::string text;
  for (const api::JobLine& job : jobs) text += job.id + "\n";
  session.output.print(text);
}

void print(const Session& session, const ListJobs& command, const Pages& pages) {
  if (session.json) {
    json::object document;
    document["jobs"] = parse_json("[" + pages.text + "]").value_or(nullptr);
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
    auto page = response_in<api::JobPage>(answer);
    if (!page) return refuse(session, answer);
    left -= std::min<std::uint64_t>(left, page->jobs.size());
    const std::string next = or_empty(page->next);
    const bool stuck = next == pages.next;
    if (session.json && !page->jobs.empty()) {
      pages.text.append(pages.text.empty() ? "" : ",").append(elements_text(answer.body, "jobs"));
    }
    std::ranges::move(page->jobs, std::back_inserter(pages.jobs));
    pages.next = stuck ? "" : next;
    pages.at = answer.at;
  } while (!pages.next.empty() && (command.all || left > 0));
  print(session, command, pages);
  if (hides_bodies) note_hidden_bodies(session, command.asked);
  return ExitCode::done;
}

}  // namespace stepd::stepctl
