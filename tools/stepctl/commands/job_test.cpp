#include <algorithm>
#include <vector>

#include "tools/stepctl/client/job_reader.hpp"
#include "tools/stepctl/client/span_text.hpp"
#include "tools/stepctl/commands/commands.hpp"
#include "tools/stepctl/commands/job_source.hpp"
#include "tools/stepctl/commands/test_outputs.hpp"
#include "tools/stepctl/terminal/confirmation.hpp"
#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/terminal/table.hpp"
#include "tools/stepctl/views/timeline.hpp"

namespace stepd::stepctl {
namespace {

/// So many paths are shown whole; of more, so many of each verdict that is not simply all right.
constexpr std::size_t paths_shown = 40;
constexpr std::size_t paths_shown_of_verdict = 20;
constexpr std::size_t reproductions_shown = 10;

/// Verdicts, the worst first.
constexpr const char* verdicts[] = {"broken", "step_at_fault", "bad_arguments", "parked",
                                    "waits",  "starts_jobs",   "effect_stays",  "ok"};

std::size_t severity(const api::PathResult& result) {
  const auto found = std::find(std::begin(verdicts), std::end(verdicts), result.verdict);
  return static_cast<std::size_t>(found - std::begin(verdicts));
}

Tone tone_of_verdict(const std::string& verdict) {
  if (verdict == "ok") return Tone::good;
  const bool fails =
      verdict == "broken" || verdict == "step_at_fault" || verdict == "bad_arguments";
  return fails ? Tone::bad : Tone::warn;
}

bool has_failed(const api::PathResult& result) { return severity(result) < 3; }

std::int64_t paths_with(const api::JobTest& answer, std::string_view verdict) {
  for (const auto& [name, count] : answer.verdicts) {
    if (name == verdict) return count;
  }
  return 0;
}

/// The job as it stands in its file, so that the daemon judges what is there.
std::string body_of(const TestJob& command, const std::optional<TestOutputs>& outputs,
                    const JobSource& source) {
  std::string body = "{\"job\":" + source.job.text;
  if (!command.path.empty()) body += ",\"path\":" + one_line(json::value(command.path));
  if (outputs) body += ",\"outputs\":" + outputs->text();
  return body + (command.real ? ",\"real\":true" : "");
}

/// Of what --outputs has brought in, with the place in that file.
ExitCode refuse_test(const Session& session, const std::optional<TestOutputs>& outputs,
                     const JobSource& source, const Answer& answer) {
  const api::Problem problem = problem_in(answer);
  const std::string place = outputs ? outputs->place_of(problem) : std::string();
  if (place.empty()) return refuse_job(session, answer, source);
  session.output.clear_status();
  session.output.say(problem_text(problem, place, session.output.err()));
  return ExitCode::refused;
}

/// How many calls there will be, and that they are real; absent: go on.
std::optional<ExitCode> stopped_before_real_calls(const Session& session, const TestJob& command,
                                                  const std::optional<TestOutputs>& outputs,
                                                  const JobSource& source) {
  const std::string body = body_of(command, outputs, source);
  const Answer answer = session.client.post("/v1/jobs:test", body + ",\"only_count\":true}");
  const auto count = response_in<api::JobTest>(answer);
  if (!count) return refuse_test(session, outputs, source, answer);
  const std::string calls = "about " + counted(or_empty(count->code_calls), "time");
  session.output.note(counted(count->played, "path") + ": the steps' own code runs " + calls +
                      ", and what it does is real\n");
  const Question question{.fact = "the steps' own code would run " + calls,
                          .what = "run the steps' own code " + calls,
                          .yes = command.yes};
  if (is_confirmed(session.output, question)) return std::nullopt;
  return ExitCode::refused;
}

std::string summary(const api::JobTest& answer, const Screen& screen) {
  const std::uint64_t paths = static_cast<std::uint64_t>(answer.paths);
  const std::uint64_t played = static_cast<std::uint64_t>(answer.played);
  std::string text = grouped(played) + (played == 1 ? " path: " : " paths: ");
  bool first = true;
  for (const char* verdict : verdicts) {
    const std::int64_t count = paths_with(answer, verdict);
    if (count == 0) continue;
    if (!first) text += ", ";
    first = false;
    text += paint(grouped(static_cast<std::uint64_t>(count)) + " " + spoken(verdict),
                  tone_of_verdict(verdict), screen);
  }
  const std::string cut_short = or_empty(answer.cut_short);
  if (!cut_short.empty()) {
    text += "\n" + paint("cut short: " + printable(cut_short), Tone::bad, screen);
  } else if (played < paths) {
    text += "\na sample of " + grouped(paths) + " paths: select any other with --path";
  }
  const std::string plain_run = or_empty(answer.plain_run);
  if (!plain_run.empty()) text += "\n" + paint(printable(plain_run), Tone::bad, screen);
  return text + "\n";
}

std::string first_remark(const api::PathResult& result) {
  const std::vector<std::string>& remarks = result.remarks;
  if (remarks.empty()) return {};
  const std::string text = printable(remarks.front());
  return remarks.size() == 1 ? text
                             : text + " (and " + std::to_string(remarks.size() - 1) + " more)";
}

std::string table_of(const std::vector<api::PathResult>& results, const Screen& screen) {
  Table table({"VERDICT", "PATH", "ENDED", "CALLS", "TIME", "WHY"});
  for (const api::PathResult& result : results) {
    const std::string& verdict = result.verdict;
    const std::string& ended = result.ended;
    const std::optional<Span> took = parse_span(result.took);
    table.add({{spoken(verdict), tone_of_verdict(verdict)},
               {printable(result.path), Tone::strong},
               {ended, tone_of_state(ended)},
               {std::to_string(result.calls), Tone::dim},
               {took ? span_text(*took) : "", Tone::dim},
               {first_remark(result)}});
  }
  return table.text(screen);
}

std::string again(const TestJob& command, const api::PathResult& result) {
  std::string line = "  stepctl job test" + (command.file.empty() ? "" : " " + command.file);
  const WorkflowChoice& workflow = command.workflow;
  if (!workflow.name.empty()) line += " --workflow " + workflow.name;
  if (!workflow.args.empty()) line += " --args " + in_shell_quotes(workflow.args);
  if (!command.outputs.empty()) line += " --outputs " + command.outputs;
  if (command.real) line += " --real";
  return line + " --path " + in_shell_quotes(printable(result.path)) + "\n";
}

std::string reproductions(const TestJob& command, const std::vector<api::PathResult>& results) {
  std::string lines;
  std::size_t count = 0;
  for (const api::PathResult& result : results) {
    if (result.verdict == "ok" || ++count > reproductions_shown) continue;
    lines += again(command, result);
  }
  if (count > reproductions_shown) lines += "  and likewise for the others\n";
  return lines.empty() ? lines : "\nto repeat one path and show its journal:\n" + lines;
}

/// A line for each path that is not simply all right.
std::string in_short(const std::vector<api::PathResult>& results) {
  std::string lines;
  for (const api::PathResult& result : results) {
    const std::string& verdict = result.verdict;
    if (verdict != "ok") lines += verdict + " " + printable(result.path) + "\n";
  }
  return lines;
}

/// The worst first, and of many so few of each verdict that no other is hidden by it.
struct Shown {
  std::vector<api::PathResult> results;
  std::string hidden;  // "30 effect stays, 12 ok"; empty: none
};

Shown shown_of(std::vector<api::PathResult> results, bool all) {
  std::ranges::stable_sort(results, {}, severity);
  if (all || results.size() <= paths_shown) return {std::move(results), {}};
  Shown shown;
  for (const char* verdict : verdicts) {
    const std::size_t most = std::string_view(verdict) == "ok" ? 0 : paths_shown_of_verdict;
    std::size_t seen = 0;
    for (api::PathResult& result : results) {
      if (result.verdict != verdict) continue;
      if (++seen <= most) shown.results.push_back(std::move(result));
    }
    if (seen <= most) continue;
    shown.hidden +=
        (shown.hidden.empty() ? "" : ", ") + std::to_string(seen - most) + " " + spoken(verdict);
  }
  return shown;
}

/// What has to be known to read some of the verdicts.
std::string legend(const api::JobTest& answer) {
  if (paths_with(answer, "effect_stays") == 0) return {};
  return "effect stays: the job rolled back after a plain step ran, which has no compensation. "
         "That is harmless if the step only reads or computes; otherwise make it a saga step.\n";
}

void print_all(const Session& session, const TestJob& command, const api::JobTest& answer) {
  const Screen& screen = session.output.out();
  const Shown shown = shown_of(answer.results, command.all);
  std::string text = summary(answer, screen);
  if (!shown.results.empty()) text += "\n" + table_of(shown.results, screen);
  if (!shown.hidden.empty()) text += "not shown: " + shown.hidden + "; --all shows them\n";
  session.output.print(text + reproductions(command, shown.results));
  session.output.note(legend(answer));
}

void print_one(const Session& session, const api::PathResult& result) {
  const Screen& screen = session.output.out();
  Timeline timeline;
  std::vector<TimelineLine> lines;
  for (const api::Row& row : items_of(result.journal)) {
    const std::vector<TimelineLine> more = timeline.add(row);
    lines.insert(lines.end(), more.begin(), more.end());
  }
  const std::string& verdict = result.verdict;
  std::string text = table_of({result}, screen) + "\n" + timeline_text(lines, 0, screen);
  for (const std::string& remark : result.remarks) {
    text +=
        paint(spoken(verdict), tone_of_verdict(verdict), screen) + ": " + printable(remark) + "\n";
  }
  session.output.print(text);
}

}  // namespace

ExitCode run(const Session& session, const TestJob& command) {
  std::optional<TestOutputs> outputs;
  if (!command.outputs.empty()) outputs.emplace(command.outputs, session.output);
  const JobSource source = draft_job(command.file, command.workflow, session.output);
  const std::string body = body_of(command, outputs, source);
  if (command.real) {
    const auto stopped = stopped_before_real_calls(session, command, outputs, source);
    if (stopped) return *stopped;
  }
  const Answer answer = session.client.post_patiently("/v1/jobs:test", body + "}");
  const auto tested = response_in<api::JobTest>(answer);
  if (!tested) return refuse_test(session, outputs, source, answer);
  const std::vector<api::PathResult>& results = tested->results;
  if (session.json) {
    session.output.print(indented(answer.body));
  } else if (session.output.quiet()) {
    session.output.print(in_short(results));
    const std::string cut_short = or_empty(tested->cut_short);
    if (!cut_short.empty()) session.output.say(error_line(cut_short, session.output.err()));
  } else if (!command.path.empty() && results.size() == 1) {
    print_one(session, results.front());
  } else {
    print_all(session, command, *tested);
  }
  if (!session.json) {
    for (const std::string& remark : tested->remarks) {
      session.output.note(printable(remark) +
                          (command.real ? "\n" : " (stepctl job test FILE --outputs FILE)\n"));
    }
    session.output.note(
        placed_warnings(tested->warnings, source.file, source.job, session.output.err()));
  }
  const bool failed = std::any_of(results.begin(), results.end(), has_failed) ||
                      !or_empty(tested->cut_short).empty();
  return failed ? ExitCode::refused : ExitCode::done;
}

}  // namespace stepd::stepctl
