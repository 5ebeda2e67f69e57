#include <algorithm>
#include <map>

#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/terminal/table.hpp"
#include "tools/stepctl/views/definition_lists.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

std::string jobs_text(const api::Map<api::Integer>& counts, const Screen& screen) {
  std::string text;
  for (const auto& [state, count] : counts) {
    if (count == 0) continue;
    const std::string word = printable(state);
    text +=
        (text.empty() ? "" : "  ") +
        paint(grouped(static_cast<std::uint64_t>(count)) + " " + word, tone_of_state(word), screen);
  }
  return text.empty() ? "none" : text;
}

/// "name      text"; the text may be painted already.
std::string line(std::string_view name, const std::string& text, const Screen& screen) {
  constexpr std::size_t name_width = 12;
  return paint(name, Tone::dim, screen) + std::string(name_width - name.size(), ' ') + text + "\n";
}

/// The status counts bodies as jobs, so the submitted jobs are counted apart (B3).
std::string job_lines(const Session& session, const api::Status& status) {
  const Screen& screen = session.output.out();
  std::int64_t all = 0;
  for (const auto& [state, jobs] : status.jobs) all += jobs;
  const Answer answer = session.client.get("/v1/jobs:count?all_tenants=true&body=false&quick=true");
  const auto count = response_in<api::JobCounts>(answer);
  const auto states = count ? states_in(answer) : api::Map<api::Integer>{};
  if (!count || states.empty() || count->total >= all) {
    return line("jobs", jobs_text(status.jobs, screen), screen);
  }
  const std::string rest = count->complete ? "without operations and other bodies"
                                           : "of the newest jobs; the others are being counted";
  return line("jobs", jobs_text(states, screen), screen) +
         line("",
              paint(rest + " (see: stepctl job count --with-bodies --all-tenants)", Tone::dim,
                    screen),
              screen);
}

/// Returns a text such as ", the oldest from 3d ago", or nothing without a time.
std::string age_of_oldest(const std::optional<std::optional<std::string>>& time,
                          std::optional<Instant> now) {
  const std::optional<Instant> oldest = parse_instant(or_empty(time));
  return oldest ? ", the oldest from " + relative_text(*oldest, now) : "";
}

/// The counts cover all tenants, and `message dead` lists one tenant.
std::string dead_letter_lines(const api::Status& status, std::optional<Instant> now,
                              const Screen& screen) {
  const std::string see = " (see: stepctl tenant list, stepctl --tenant NAME message dead)";
  std::string text;
  if (status.dead_letters > 0) {
    const std::string fact = counted(status.dead_letters, "dead letter") +
                             age_of_oldest(status.oldest_dead_letter_at, now);
    text += line("dead", paint(fact + see, Tone::bad, screen), screen);
  }
  if (status.early_letters > 0) {
    const std::string fact =
        counted(status.early_letters, "dead letter") + " waiting for a saga instance";
    text += line("early", paint(fact + see, Tone::warn, screen), screen);
  }
  return text;
}

std::string problem_lines(const api::Status& status, const Screen& screen) {
  std::string text;
  for (const api::StatusProblem& problem : items_of(status.problems)) {
    const Tone tone = problem.severity == "fault" ? Tone::bad : Tone::warn;
    text += line("problem", paint(printable(problem.message), tone, screen), screen);
    text += line("", "-> " + printable(problem.remedy), screen);
  }
  return text;
}

/// The fact, and a command for each schedule of the list.
std::string schedule_lines(const std::string& fact, const auto& schedules, const Screen& screen) {
  std::string text = line("schedules", paint(fact, Tone::bad, screen), screen);
  for (const auto& schedule : items_of(schedules)) {
    const std::string flag =
        schedule.tenant == "default" ? "" : "--tenant " + schedule.tenant + " ";
    text += line("", printable("see: stepctl " + flag + "schedule show " + schedule.name), screen);
  }
  return text;
}

std::string breaker_and_schedule_lines(const api::Status& status, const Screen& screen) {
  std::string text;
  if (const std::int64_t open = status.breakers_open.value_or(0); open > 0) {
    const std::string fact = counted(open, "circuit breaker") + " open (see: stepctl limit list)";
    text += line("breakers", paint(fact, Tone::bad, screen), screen);
  }
  if (const std::int64_t refused = status.schedules_failing.value_or(0); refused > 0) {
    text += schedule_lines("the last firing of " + counted(refused, "schedule") + " was refused",
                           status.failing_schedules, screen);
  }
  if (const std::int64_t failed = status.schedules_with_failed_jobs.value_or(0); failed > 0) {
    text += schedule_lines("the last job of " + counted(failed, "schedule") + " failed",
                           status.failed_schedule_jobs, screen);
  }
  return text;
}

/// Empty unless the store is shared.
std::string host_lines(const api::Status& status, const Screen& screen) {
  if (!status.hosts) return {};
  std::string text;
  if (const auto own = status.host.value_or(std::nullopt)) {
    text += line("host", host_text(own->name, own->epoch) + ", " + printable(own->state), screen);
  }
  std::map<std::string, std::int64_t> hosts(status.hosts->begin(), status.hosts->end());
  std::string counts;
  for (const std::string state : {"active", "draining", "drained", "silent"}) {
    if (hosts[state] > 0) append_part(counts, std::to_string(hosts[state]) + " " + state);
  }
  const bool is_well = hosts["active"] > 0 && hosts["silent"] == 0;
  text += line("hosts",
               is_well ? counts : paint(counts + " (see: stepctl host list)", Tone::bad, screen),
               screen);
  const std::string clock = printable(or_empty(status.clock_trouble));
  return clock.empty() ? text : text + line("clock", paint(clock, Tone::warn, screen), screen);
}

std::string retention_line(const api::Status& status, const Screen& screen) {
  std::string text;
  for (const auto& [kind, period] : items_of(status.retention)) {
    append_part(text, (kind + " ").append(period));
  }
  return text.empty() ? text : line("retention", printable(text), screen);
}

bool has_fault(const api::Findings& report) {
  return std::ranges::contains(report.findings, "fault", &api::FindingsFinding::state);
}

}  // namespace

ExitCode view_status(const Session& session, const Answered& answered) {
  const auto status = answered.as<api::Status>();
  const std::optional<Instant> now = answered.answer.at;
  const Screen& screen = session.output.out();
  const api::StatusStorage& storage = status.storage;
  std::string text =
      line("stepd", printable(status.version) + " at " + to_text(session.client.address()), screen);
  if (const std::optional<Instant> started = parse_instant(status.started_at)) {
    text +=
        line("started",
             local_text(*started) + (now ? " (" + relative_text(*started, now) + ")" : ""), screen);
  }
  text += line("storage",
               printable(storage.backend) + ", " + bytes_text(storage.bytes) + " in " +
                   printable(storage.place),
               screen);
  const std::string problems = problem_lines(status, screen);
  if (storage.trouble) {
    text += line("trouble", paint(printable(*storage.trouble), Tone::bad, screen), screen);
  } else if (problems.empty()) {
    text += line("trouble", paint("none", Tone::good, screen), screen);
  }
  text += problems + retention_line(status, screen) + host_lines(status, screen);
  text += job_lines(session, status);
  if (status.attention > 0) {
    const std::string fact = counted(status.attention, "job") +
                             age_of_oldest(status.oldest_attention_at, now) +
                             " (see: stepctl job list --attention --all-tenants)";
    text += line("attention", paint(fact, Tone::bad, screen), screen);
  }
  text += dead_letter_lines(status, now, screen) + breaker_and_schedule_lines(status, screen);
  text += line("active",
               std::to_string(status.calls_running) + " calls, " +
                   std::to_string(status.jobs_in_memory) + " jobs in memory",
               screen);
  if (const auto steps = status.steps_waiting_for_cores.value_or(0); steps != 0) {
    text += line("cores", "all busy; " + counted(steps, "step") + " waiting (see: stepctl top)",
                 screen);
  }
  text += line("plugins",
               std::to_string(status.plugins) + " with " + counted(status.step_types, "step type"),
               screen);
  if (status.plugins_refused > 0) {
    const std::string fact = counted(status.plugins_refused, "plugin file");
    text += line("refused", paint(fact + " (see: stepctl plugin list)", Tone::bad, screen), screen);
  }
  for (const std::string& warning : status.warnings) {
    text += line("warning", paint(printable(warning), Tone::warn, screen), screen);
  }
  session.output.print(text);
  return storage.trouble ? ExitCode::refused : ExitCode::done;
}

bool tells_of_fault(const Answered& answered) {
  const std::string& operation = answered.asked.operation->id;
  if (operation == "verify_audit") return answered.as<api::AuditVerdict>().fault.has_value();
  return operation == "examine_host" && has_fault(answered.as<api::Findings>());
}

ExitCode view_findings(const Session& session, const Answered& answered) {
  const auto report = answered.as<api::Findings>();
  Table table({});
  for (const auto& finding : report.findings) {
    const std::string& state = finding.state;
    if (state == "ok" && session.output.quiet()) continue;
    const Tone unwell = state == "fault" ? Tone::bad : Tone::warn;
    table.add({{state, state == "ok" ? Tone::good : unwell}, {finding.check}, {finding.fact}});
    if (finding.remedy) table.add({{" "}, {" "}, {"-> " + *finding.remedy}});
  }
  print_facts(session, table);
  return has_fault(report) ? ExitCode::refused : ExitCode::done;
}

ExitCode view_config_reload(const Session& session, const Answered& answered) {
  const auto reload = answered.as<api::ConfigReload>();
  std::string lines;
  for (const auto& change : reload.changes) {
    lines += "  " + change.change + " " + printable(change.key) + "\n";
  }
  if (!reload.plugins.empty()) {
    lines += "  reconfigured plugins: " + printable(comma_list(reload.plugins)) + "\n";
  }
  session.output.print("host " + printable(reload.host) + " reloaded " +
                       printable(reload.file.value_or("its configuration, which has no file")) +
                       (lines.empty() ? ": nothing changed\n" : "\n") + lines);
  if (!reload.needs_restart.empty()) {
    session.output.say("not in effect until stepd is restarted: " +
                       printable(comma_list(reload.needs_restart)) + "\n");
  }
  for (const std::string& warning : items_of(reload.warnings)) {
    session.output.say("warning: " + printable(warning) + "\n");
  }
  return ExitCode::done;
}

/// Alone on its line, to be handed to a browser.
ExitCode view_dashboard(const Session& session, const Answered& answered) {
  session.output.print(printable(answered.as<api::Dashboard>().address) + "\n");
  return ExitCode::done;
}

}  // namespace stepd::stepctl
