#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/terminal/table.hpp"
#include "tools/stepctl/views/definition_lists.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

std::string jobs_text(const json::object& counts, const Screen& screen) {
  std::string text;
  for (const auto& [state, count] : counts) {
    if (!count.is_int64() || count.get_int64() == 0) continue;
    const std::string word = printable(std::string_view(state.data(), state.size()));
    text += (text.empty() ? "" : "  ") +
            paint(grouped(static_cast<std::uint64_t>(count.get_int64())) + " " + word,
                  tone_of_state(word), screen);
  }
  return text.empty() ? "none" : text;
}

/// "name      text"; the text may be painted already.
std::string line(std::string_view name, const std::string& text, const Screen& screen) {
  constexpr std::size_t name_width = 12;
  return paint(name, Tone::dim, screen) + std::string(name_width - name.size(), ' ') + text + "\n";
}

std::int64_t sum_of_counts(const json::object& counts) {
  std::int64_t sum = 0;
  for (const auto& count : counts) sum += number_at(counts, count.key());
  return sum;
}

/// The status counts bodies as jobs, so the submitted jobs are counted apart (B3).
std::string job_lines(const Session& session, const json::object& status) {
  const Screen& screen = session.output.out();
  const json::object& all = object_at(status, "jobs");
  const auto count = parse_object(
      session.client.get("/v1/jobs:count?all_tenants=true&body=false&quick=true").body);
  if (!count || !count->contains("states") || number_at(*count, "total") >= sum_of_counts(all))
    return line("jobs", jobs_text(all, screen), screen);
  const bool is_complete = true_at(*count, "complete");
  const std::string rest = is_complete ? "without operations and other bodies"
                                       : "of the newest jobs; the others are being counted";
  return line("jobs", jobs_text(object_at(*count, "states"), screen), screen) +
         line("",
              paint(rest + " (see: stepctl job count --with-bodies --all-tenants)", Tone::dim,
                    screen),
              screen);
}

/// How many there are: the daemon may give the number or the list.
std::string count_text(const json::object& status, std::string_view name) {
  const json::value* value = member(status, name);
  if (value != nullptr && value->is_array()) return std::to_string(value->get_array().size());
  return std::to_string(number_at(status, name));
}

/// Returns a text such as ", the oldest from 3d ago", or nothing without a time.
std::string age_of_oldest(const json::object& status, std::string_view field,
                          std::optional<Instant> now) {
  const std::optional<Instant> oldest = parse_instant(text_at(status, field));
  return oldest ? ", the oldest from " + relative_text(*oldest, now) : "";
}

/// The counts cover all tenants, and `message dead` lists one tenant.
std::string dead_letter_lines(const json::object& status, std::optional<Instant> now,
                              const Screen& screen) {
  const std::string see = " (see: stepctl tenant list, stepctl --tenant NAME message dead)";
  std::string text;
  if (const std::int64_t dead = number_at(status, "dead_letters"); dead > 0) {
    const std::string fact =
        counted(dead, "dead letter") + age_of_oldest(status, "oldest_dead_letter_at", now);
    text += line("dead", paint(fact + see, Tone::bad, screen), screen);
  }
  if (const std::int64_t early = number_at(status, "early_letters"); early > 0) {
    const std::string fact = counted(early, "dead letter") + " waiting for a saga instance";
    text += line("early", paint(fact + see, Tone::warn, screen), screen);
  }
  return text;
}

std::string show_command(std::string_view kind, const json::object& definition) {
  const std::string tenant = text_at(definition, "tenant");
  std::string command = "see: stepctl ";
  if (tenant != "default") command.append("--tenant ").append(tenant).append(" ");
  return command.append(kind).append(" show ").append(text_at(definition, "name"));
}

std::string problem_lines(const json::object& status, const Screen& screen) {
  std::string text;
  for (const json::value& entry : list_at(status, "problems")) {
    if (!entry.is_object()) continue;
    const json::object& problem = entry.get_object();
    const Tone tone = text_at(problem, "severity") == "fault" ? Tone::bad : Tone::warn;
    text += line("problem", paint(printable(text_at(problem, "message")), tone, screen), screen);
    text += line("", "-> " + printable(text_at(problem, "remedy")), screen);
  }
  return text;
}

/// The fact, and a command for each schedule of the list.
std::string schedule_lines(const std::string& fact, const json::array& schedules,
                           const Screen& screen) {
  std::string text = line("schedules", paint(fact, Tone::bad, screen), screen);
  for (const json::value& entry : schedules) {
    if (!entry.is_object()) continue;
    text += line("", printable(show_command("schedule", entry.get_object())), screen);
  }
  return text;
}

std::string breaker_and_schedule_lines(const json::object& status, const Screen& screen) {
  std::string text;
  if (const std::int64_t open = number_at(status, "breakers_open"); open > 0) {
    const std::string fact = counted(open, "circuit breaker") + " open (see: stepctl limit list)";
    text += line("breakers", paint(fact, Tone::bad, screen), screen);
  }
  if (const std::int64_t refused = number_at(status, "schedules_failing"); refused > 0) {
    text += schedule_lines("the last firing of " + counted(refused, "schedule") + " was refused",
                           list_at(status, "failing_schedules"), screen);
  }
  if (const std::int64_t failed = number_at(status, "schedules_with_failed_jobs"); failed > 0) {
    text += schedule_lines("the last job of " + counted(failed, "schedule") + " failed",
                           list_at(status, "failed_schedule_jobs"), screen);
  }
  return text;
}

/// Empty unless the store is shared.
std::string host_lines(const json::object& status, const Screen& screen) {
  const json::object& hosts = object_at(status, "hosts");
  if (hosts.empty()) return {};
  std::string text;
  if (const json::object& own = object_at(status, "host"); !own.empty()) {
    text += line("host", host_text(own) + ", " + printable(text_at(own, "state")), screen);
  }
  std::string counts;
  for (const std::string state : {"active", "draining", "drained", "silent"}) {
    if (number_at(hosts, state) > 0)
      append_part(counts, text_at(hosts, state).append(" ").append(state));
  }
  const bool is_well = number_at(hosts, "active") > 0 && number_at(hosts, "silent") == 0;
  counts = printable(counts);
  text += line("hosts",
               is_well ? counts : paint(counts + " (see: stepctl host list)", Tone::bad, screen),
               screen);
  const std::string clock = printable(text_at(status, "clock_trouble"));
  return clock.empty() ? text : text + line("clock", paint(clock, Tone::warn, screen), screen);
}

std::string retention_line(const json::object& status, const Screen& screen) {
  const json::object& periods = object_at(status, "retention");
  std::string text;
  for (const auto& each : periods) {
    const std::string kind(each.key());
    append_part(text, (kind + " ").append(text_at(periods, kind)));
  }
  return text.empty() ? text : line("retention", printable(text), screen);
}

}  // namespace

ExitCode view_status(const Session& session, const Answered& answered) {
  const json::object& status = answered.document;
  const std::optional<Instant> now = answered.answer.at;
  const Screen& screen = session.output.out();
  const json::object& storage = object_at(status, "storage");
  const std::string trouble = printable(error_text(storage, "trouble"));
  const std::optional<Instant> started = parse_instant(text_at(status, "started_at"));
  std::string text = line(
      "stepd", printable(text_at(status, "version")) + " at " + to_text(session.client.address()),
      screen);
  if (started) {
    text +=
        line("started",
             local_text(*started) + (now ? " (" + relative_text(*started, now) + ")" : ""), screen);
  }
  text +=
      line("storage",
           printable(text_at(storage, "backend")) + ", " + bytes_text(number_at(storage, "bytes")) +
               " in " + printable(text_at(storage, "place")),
           screen);
  const std::string problems = problem_lines(status, screen);
  if (!trouble.empty()) {
    text += line("trouble", paint(trouble, Tone::bad, screen), screen);
  } else if (problems.empty()) {
    text += line("trouble", paint("none", Tone::good, screen), screen);
  }
  text += problems + retention_line(status, screen) + host_lines(status, screen);
  text += job_lines(session, status);
  if (const std::int64_t wanted = number_at(status, "attention"); wanted > 0) {
    const std::string fact = counted(wanted, "job") +
                             age_of_oldest(status, "oldest_attention_at", now) +
                             " (see: stepctl job list --attention --all-tenants)";
    text += line("attention", paint(fact, Tone::bad, screen), screen);
  }
  text += dead_letter_lines(status, now, screen) + breaker_and_schedule_lines(status, screen);
  text += line("active",
               count_text(status, "calls_running") + " calls, " +
                   count_text(status, "jobs_in_memory") + " jobs in memory",
               screen);
  text += line("plugins",
               count_text(status, "plugins") + " with " +
                   counted(number_at(status, "step_types"), "step type"),
               screen);
  if (const std::int64_t refused = number_at(status, "plugins_refused"); refused > 0) {
    text += line(
        "refused",
        paint(counted(refused, "plugin file") + " (see: stepctl plugin list)", Tone::bad, screen),
        screen);
  }
  for (const json::value& warning : list_at(status, "warnings")) {
    if (!warning.is_string()) continue;
    text += line("warning", paint(printable(warning.get_string()), Tone::warn, screen), screen);
  }
  session.output.print(text);
  return trouble.empty() ? ExitCode::done : ExitCode::refused;
}

bool tells_of_fault(const json::object& document) {
  return member(document, "fault") != nullptr ||
         std::ranges::any_of(list_at(document, "findings"), [](const json::value& finding) {
           return finding.is_object() && text_at(finding.get_object(), "state") == "fault";
         });
}

ExitCode view_findings(const Session& session, const Answered& answered) {
  Table table({});
  for (const json::value& entry : list_at(answered.document, "findings")) {
    if (!entry.is_object()) continue;
    const json::object& finding = entry.get_object();
    const std::string state = text_at(finding, "state");
    const std::string remedy = text_at(finding, "remedy");
    if (state == "ok" && session.output.quiet()) continue;
    const Tone unwell = state == "fault" ? Tone::bad : Tone::warn;
    table.add({{state, state == "ok" ? Tone::good : unwell},
               {text_at(finding, "check")},
               {text_at(finding, "fact")}});
    if (!remedy.empty()) table.add({{" "}, {" "}, {"-> " + remedy}});
  }
  Screen without_edge = session.output.out();
  without_edge.columns = 0;
  session.output.print(table.text(without_edge));
  return tells_of_fault(answered.document) ? ExitCode::refused : ExitCode::done;
}

/// Alone on its line, to be handed to a browser.
ExitCode view_dashboard(const Session& session, const Answered& answered) {
  session.output.print(printable(text_at(answered.document, "address")) + "\n");
  return ExitCode::done;
}

}  // namespace stepd::stepctl
