#include <algorithm>
#include <utility>

#include "tools/stepctl/commands/body_watch.hpp"
#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/terminal/table.hpp"
#include "tools/stepctl/views/crash_view.hpp"
#include "tools/stepctl/views/flow_text.hpp"
#include "tools/stepctl/views/job_tree.hpp"
#include "tools/stepctl/views/timeline.hpp"
#include "tools/stepctl/views/value_views.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

std::string path_of(const std::string& id) { return "/v1/jobs/" + encoded(id); }

/// Which job it was made from, and how.
std::string origin_text(const api::JobOrigin& origin) {
  if (or_empty(origin.resumed)) return "rerun of " + origin.job + " from where it failed";
  return origin.kind + " of " + origin.job + (origin.from ? " from step " + *origin.from : "");
}

/// How the last of its undos stands. One that has left something is gone on with by a rerun of it.
std::string undo_text(const std::string& by, const std::string& state) {
  if (state.empty()) return by + ", which has been removed: its result is unknown";
  if (state == "compensated") return "undone by " + by;
  if (state != "failed") return "being undone by " + by + " (" + state + ")";
  return by + " failed and left effects: to undo them, rerun it (stepctl job rerun " + by + ")";
}

void add_undo(Table& table, const api::Job& job) {
  if (!job.undo) return;
  const std::string& by = job.undo->job;
  const std::string state = or_empty(job.undo->state);
  // An undo that another one goes on with is not undone itself.
  if (or_empty(job.origin).kind == "undo") {
    return add_line(table, "resumed by", by + " (" + (state.empty() ? "removed" : state) + ")",
                    tone_of_state(state));
  }
  add_line(table, "undo", undo_text(by, state), tone_of_state(state));
}

/// Only the parent of a body knows whether its step is a workflow function.
bool is_operation(const Session& session, const api::JobBodyOf& place) {
  if (!place.iteration) return false;
  const api::Job parent =
      or_empty(response_in<api::Job>(session.client.get(path_of(place.job) + "?summary=true")));
  return std::ranges::any_of(parent.steps, [&place](const api::Step& step) {
    return is_function(step) && step.id == place.step;
  });
}

void add_kin(const Session& session, Table& table, const api::Job& job) {
  for (const api::JobDerived& derived : job.derived) {
    if (derived.kind != "undo") add_line(table, "rerun as", derived.job);
  }
  add_undo(table, job);
  add_submitted_jobs(table, job);
  if (job.body_of) {
    add_line(table, "runs", body_of_text(*job.body_of, is_operation(session, *job.body_of)));
  } else if (job.parent) {
    add_line(table, "parent", job.parent->id + ", with the key " + job.parent->key);
  }
  if (const auto& message = job.message; message && message->id) {
    add_line(table, "message",
             or_empty(message->type) + " " + *message->id + ", for " + message->subscriber);
    if (const auto& owner = message->instance_of) {
      add_line(table, "instance", *owner + " " + message->correlation);
    }
  } else if (message) {
    add_line(table, "saga", message->subscriber + " " + message->correlation);
  }
  // The children of a function are its operations, which are listed as its steps.
  if (!job.children || (job.steps.size() == 1 && is_function(job.steps[0]))) return;
  const auto& [started, settled, unsuccessful] = *job.children;
  add_line(table, "children",
           std::to_string(started) + ", " + std::to_string(settled) + " settled" +
               (unsuccessful == 0 ? "" : ", " + std::to_string(unsuccessful) + " unsuccessful") +
               " (see: stepctl job children " + job.id + ")");
}

/// The queue and the schedule have lines of their own, so their tags are left out.
void add_tags(Table& table, const api::Job& job) {
  for (const auto& [name, value] : items_of(job.tags)) {
    if ((name == "queue" && job.queue) || (name == "schedule" && job.schedule)) continue;
    add_line(table, "tag", std::string(name).append("=").append(value));
  }
}

void add_admission(Table& table, const api::Job& job, std::optional<Instant> now) {
  add_line(table, "queue", or_empty(job.queue));
  if (const auto& schedule = job.schedule) {
    add_line(table, "schedule",
             schedule->name + ", for " + moment(schedule->scheduled_at, std::nullopt));
  }
  add_line(table, "run at", moment(job.run_at, now));
}

std::string attention_text(const api::Job& job) {
  if (!job.trouble) return "needed";
  const std::string code = or_empty(job.trouble->error).code;
  return "needed at " + job.trouble->path.value_or(job.trouble->job) +
         (code.empty() ? "" : " (" + code + ")");
}

void print_head(const Session& session, const api::Job& job, std::optional<Instant> now) {
  Table table({});
  add_line(table, "job", job.id, Tone::strong);
  add_line(table, "name", job.name);
  if (const auto workflow = job.workflow.value_or(std::nullopt)) {
    add_line(table, "workflow", workflow->name + "@" + std::to_string(workflow->version));
  }
  add_line(table, "key", or_empty(job.key));
  if (job.tenant != "default") add_line(table, "tenant", job.tenant);
  add_tags(table, job);
  add_line(table, "imported", moment(or_empty(job.imported_at), now));
  add_line(table, "by", or_empty(job.submitted_by));
  add_line(table, "state", job.state, tone_of_state(job.state));
  if (const std::string end = or_empty(job.settles_as); !end.empty()) {
    add_line(table, "finally", "under way; the job then settles as " + end, tone_of_state(end));
  }
  add_line(table, "reason", or_empty(job.reason));
  if (job.attention) add_line(table, "attention", attention_text(job), Tone::bad);
  if (job.origin) add_line(table, "origin", origin_text(*job.origin));
  add_kin(session, table, job);
  if (job.pin != "compatible") add_line(table, "pin", job.pin);
  if (job.priority != 0) add_line(table, "priority", std::to_string(job.priority));
  add_line(table, "submitted", moment(job.created_at, now));
  add_admission(table, job, now);
  const auto created = parse_instant(job.created_at);
  const auto settled = parse_instant(or_empty(job.settled_at));
  if (created && settled) {
    add_line(table, "settled", local_text(*settled) + ", after " + span_text(*settled - *created));
  }
  add_line(table, "deadline", moment(job.deadline, now));
  if (!object_of(job.args).empty()) add_line(table, "args", summary_line(job.args));
  add_values(table, job);
  add_line(table, "output", summary_line(job.output));
  add_line(table, "no output", error_text(job.output_error), Tone::bad);
  if (!job.left.empty()) add_line(table, "left", one_line(json::value_from(job.left)), Tone::warn);
  session.output.print(table.text(session.output.out()));
}

std::string attempts_of(const api::Step& step) {
  if (step.calls == step.attempts) return std::to_string(step.attempts);
  return std::to_string(step.attempts) + " (" + std::to_string(step.calls) + " calls)";
}

std::string remark_of(const api::Step& step, std::optional<Instant> now) {
  std::string text = error_text(step.error);
  if (step.progress) {
    const std::int64_t permille = step.progress->permille;
    std::string report = step.progress->note;
    if (permille > 0 || report.empty()) {
      report = std::to_string(permille / 10) + " %" + (report.empty() ? "" : " ") + report;
    }
    text = report + (text.empty() ? "" : "; ") + text;
  }
  const std::optional<Instant> due = parse_instant(or_empty(step.due));
  if (due) text = "due " + relative_text(*due, now) + (text.empty() ? "" : "; ") + text;
  if (text.empty()) text = summary_line(step.output);
  return text;
}

std::vector<Cell> step_cells(const TreeLine& line, const api::Step& step,
                             std::optional<Instant> now) {
  const bool runs_bodies = step.flow || is_function(step) || line.loop != nullptr;
  std::string state = is_discarded(step.state, step.error) ? "cancelled" : step.state;
  const bool has_bug = is_function(step) && state == "retrying";
  std::string attempts = has_bug ? std::to_string(step.attempts) : "";
  if (!runs_bodies) attempts = attempts_of(step);
  if (const std::string worker = or_empty(step.worker); !worker.empty() && !runs_bodies)
    attempts += " on " + worker;
  if (runs_bodies && state == "suspended") state = "waiting";
  const std::string& phase = step.phase;
  const bool told =
      phase == "execute" || phase.empty() || state == "compensated" || state == "left";
  const char* doubt = or_empty(step.compensated_in_doubt) ? " (in doubt)" : "";
  std::string remark = remark_of(step, now);
  if (remark.empty() && line.loop != nullptr) remark = iterations_text(*line.loop);
  return {{std::string(2 * line.depth, ' ') + line.path},
          {line.role + type_text(step.flow, step.type), Tone::dim},
          {(told ? state : phase + ": " + state) + doubt, tone_of_state(state)},
          {step.effect},
          {std::move(attempts)},
          {std::move(remark)}};
}

void print_steps(const Session& session, const api::Job& job, const api::Tree& tree,
                 std::optional<Instant> now) {
  Table table({"STEP", "TYPE", "STATE", "EFFECT", "ATTEMPTS", "ERROR OR OUTPUT"});
  for (const TreeLine& line : tree_lines(job, tree)) {
    if (line.step != nullptr) {
      table.add(step_cells(line, *line.step, now));
      continue;
    }
    table.add(
        {{std::string(2 * line.depth, ' ') + "...", Tone::dim},
         {std::to_string(line.hidden) + (line.are_kept ? " kept" : " more"), Tone::dim},
         {},
         {},
         {},
         {line.are_kept ? "see the origin" : "--from " + in_shell_quotes(line.path), Tone::dim}});
  }
  session.output.print("\n" + table.text(session.output.out()));
  if (const std::int64_t lost = count_lost_waits(tree); lost > 0) {
    session.output.note("not shown: " + counted(lost, "wait") + " that lost a race (see: " +
                        session.command("job children " + job.id) + ")\n");
  }
  if (tree.truncated) {
    session.output.note("not all bodies are shown; name one with --from, or see: " +
                        session.command("job children " + job.id) + "\n");
  }
}

void print_control_flow(const Session& session, const api::Job& job) {
  Table table({"STEP", "CONTROL FLOW"});
  bool has_lines = false;
  for (const api::Step& step : job.steps) {
    std::string id = step.id;
    const auto add = [&](std::string line) {
      if (line.empty()) return;
      table.add({{std::exchange(id, " ")}, {std::move(line)}});
      has_lines = true;
    };
    std::vector<FlowPart> parts = flow_parts(step);
    if (!step.flow && step.condition) add("if " + step.condition->if_);
    if (or_empty(step.finally)) continue;
    for (FlowPart& part : parts) add(std::move(part.label));
    add(choice_text(or_empty(step.condition)));
    if (!is_function(step)) add(iterations_text(step));
  }
  if (has_lines) session.output.print("\n" + table.text(session.output.out()));
}

/// A line for each reason: the step, or "-" for the job as a whole, and the code.
std::string codes_of(const api::Why& why) {
  std::string lines;
  for (const api::WhyReason& reason : why.reasons) {
    const std::string step = or_empty(reason.step);
    lines += (step.empty() ? "-" : escaped(step)) + " " + reason.code + "\n";
  }
  return lines;
}

struct Explanation {
  std::string sentence;
  std::string command;  // without "stepctl "; empty: none
};

/// The daemon appends a reason's only `next` request to its message, in parentheses. The rest may
/// quote a step's error and stays as it is.
Explanation explanation_of(const api::WhyReason& reason) {
  const std::string& message = reason.message;
  if (message.empty()) return {spoken(reason.code), {}};
  const auto next = items_of(reason.next);
  if (next.size() != 1 || !message.ends_with(')')) return {message, {}};
  const std::string& request = next.front();
  const std::string opening = request.starts_with("GET ") ? " (see: " : " (";
  const auto at = message.rfind(opening + request);
  if (at == std::string::npos) return {message, {}};
  const auto begin = at + opening.size();
  const std::string command = with_commands(message.substr(begin, message.size() - begin - 1));
  constexpr std::string_view program = "stepctl ";
  if (!command.starts_with(program)) return {message, {}};
  return {message.substr(0, at), command.substr(program.size())};
}

/// The commands that decide about a step in a body, by its path from the job `id`.
std::vector<std::string> commands_by_path(const std::string& id, const api::WhyReason& reason) {
  const std::string& code = reason.code;
  if (!reason.path || (code != "parked" && code != "retrying")) return {};
  const std::string place = id + " " + in_shell_quotes(or_empty(reason.path));
  std::vector<std::string> commands{"job retry " + place};
  if (code != "parked") return commands;
  const bool undoes = or_empty(reason.phase) == "compensate";
  commands.push_back("job resolve " + place + " --reason TEXT " +
                     (undoes ? "--undone" : "[--output JSON | --none]"));
  commands.push_back("job skip " + place + " --reason TEXT");
  const auto offers = [&reason](std::string_view verb) {
    return std::ranges::any_of(items_of(reason.next), [verb](const std::string& request) {
      return request.ends_with(verb);
    });
  };
  if (offers(":abandon")) commands.push_back("job abandon " + place + " --reason TEXT");
  if (offers(":resolve") && !offers(":retry")) commands.erase(commands.begin());
  return commands;
}

/// What an operator can do about parked steps.
std::string parked_hint(const Session& session, const api::Job& job) {
  // The steps of a message saga's instance cannot be skipped or resolved.
  const bool is_instance = job.message && !job.message->id;
  for (const api::Step& step : job.steps) {
    if (step.state != "parked") continue;
    const std::string place = job.id + " " + step.id;
    const bool undoes = step.phase == "compensate";
    std::string text = "decide with one of\n";
    const auto offer = [&](const std::string& verb, const std::string& flags) {
      // NOLINTNEXTLINE(performance-inefficient-string-concatenation): a few short lines
      text += "  " + session.command("job " + verb + " " + place + flags) + "\n";
    };
    // The step has had its effect, which a retry would repeat.
    const bool is_too_large = step.error && step.error->code == "output_too_large";
    if (!is_too_large || is_instance || undoes || is_function(step)) offer("retry", "");
    if (!is_instance) {
      const std::string truth = is_function(step) ? "[--output JSON]" : "[--output JSON | --none]";
      offer("resolve", " --reason TEXT " + (undoes ? "--undone" : truth));
      offer("skip", " --reason TEXT");
    }
    const bool may_turn_back = !undoes && !job.past_pivot && !job.settles_as;
    if (may_turn_back) offer("abandon", " --reason TEXT");
    return text;
  }
  return {};
}

/// All rows, as they came, in one JSON array; absent after a refusal, which has been said.
struct Journal {
  std::vector<api::Row> rows;
  std::string text = "[";
};

std::optional<Journal> read_journal(const Session& session, const std::string& id) {
  Journal journal;
  std::int64_t after = 0;
  while (true) {
    const Answer answer =
        session.client.get(path_of(id) + "/journal?limit=500&after=" + std::to_string(after) +
                           (session.json ? "" : "&summary=true"));
    const auto page = response_in<api::JournalPage>(answer);
    if (!page) {
      refuse(session, answer);
      return std::nullopt;
    }
    const std::vector<api::Row>& rows = page->rows;
    if (!journal.rows.empty() && !rows.empty()) journal.text += ",";
    journal.text += elements_text(answer.body, "rows");
    journal.rows.insert(journal.rows.end(), rows.begin(), rows.end());
    if (!page->next || *page->next == after) break;
    after = *page->next;
  }
  journal.text += "]";
  return journal;
}

void print_timeline(const Session& session, const api::Job& job, const api::Tree& tree,
                    const std::vector<api::Row>& rows) {
  TreeTimeline timeline(job, Timeline::Detail::usage);
  for (const api::Row& row : rows) timeline.add_own_row(row);
  timeline.add_tree(tree);
  const std::vector<TimelineLine> lines = timeline.take();
  session.output.print("\n" +
                       paint("JOURNAL, counted from the submit", Tone::dim, session.output.out()) +
                       "\n" + timeline_text(lines, 0, session.output.out()));
}

ExitCode show_json(const Session& session, const ShowJob& command, const api::Job& job,
                   const std::string& body) {
  std::string text = body;
  if (!command.from.empty()) {
    const Answer tree = read_tree(session, job, command.from);
    if (!tree.is_good()) return refuse(session, tree);
    text.insert(text.rfind('}'), ",\"tree\":" + tree.body);
  }
  if (command.journal) {
    const std::optional<Journal> journal = read_journal(session, command.id());
    if (!journal) return ExitCode::refused;
    text.insert(text.rfind('}'), ",\"journal\":" + journal->text);
  }
  session.output.print(indented(text));
  return ExitCode::done;
}

}  // namespace

std::string error_text(const std::optional<api::Error>& error) {
  if (!error) return {};
  if (error->code.empty() || error->message.empty()) return error->code + error->message;
  return error->code == error->message ? error->code : error->code + ": " + error->message;
}

std::string moment(const std::optional<std::string>& time, std::optional<Instant> now) {
  const std::optional<Instant> instant = parse_instant(time.value_or(""));
  if (!instant) return time.value_or("");
  std::string text = local_text(*instant);
  if (now) text += " (" + relative_text(*instant, now) + ")";
  return text;
}

std::string reasons_text(const Session& session, const api::Why& why, std::optional<Instant> now) {
  Table table({});
  for (const api::WhyReason& reason : why.reasons) {
    const std::string step = reason.path.value_or(or_empty(reason.step));
    auto [message, command] = explanation_of(reason);
    const std::optional<Instant> until = parse_instant(or_empty(reason.until));
    if (until) message += " (" + relative_text(*until, now) + ")";
    const std::optional<Instant> end = parse_instant(or_empty(reason.gives_up_at));
    table.add({{"  " + (step.empty() ? "job" : step), Tone::strong}, {std::move(message)}});
    std::vector<std::string> commands = commands_by_path(why.id, reason);
    // The next reason says which body it is, so the list of child jobs would add nothing.
    const std::string& code = reason.code;
    if (!command.empty() && code != "waiting_for_body" && code != "waiting_for_undo" &&
        !(code == "retrying" && !commands.empty())) {
      commands.push_back(std::move(command));
    }
    if (or_empty(reason.accept_arguments) && !commands.empty()) {
      commands = {commands.front() + " --accept-arguments"};
    }
    for (const std::string& each : commands) table.add({{" "}, {"-> " + session.command(each)}});
    if (!end) continue;
    table.add({{" "},
               {"if it keeps failing, it gives up " + relative_text(*end, now) +
                "; once the cause is fixed, end the wait of all retrying jobs"}});
    table.add({{" "}, {"-> " + session.command("job retry --retrying")}});
  }
  if (or_empty(why.resumable)) {
    const bool latest = or_empty(why.resumable_with_latest);
    std::string advice = "once the cause is fixed, resume it where it failed";
    if (latest) advice = "its workflow has changed since; resume it with the new version";
    if (why.state == "cancelled") {
      advice = "to keep the state of its instance, resume the job";
    }
    table.add({{"  job", Tone::strong}, {std::move(advice)}});
    const std::string resume = "job rerun " + why.id + " --failed";
    table.add({{" "}, {"-> " + session.command(latest ? resume + " --latest" : resume)}});
  }
  if (const std::string whole = or_empty(why.part_of); !whole.empty()) {
    table.add({{"  job", Tone::strong}, {"it is only a part of job " + whole}});
    table.add({{" "}, {"-> " + session.command("job why " + whole)}});
  }
  Screen without_edge = session.output.out();
  without_edge.columns = 0;
  return table.text(without_edge);
}

ExitCode run(const Session& session, const ShowJob& command) {
  const Answer answer =
      session.client.get(path_of(command.id()) + (session.json ? "" : "?summary=true"));
  const auto job = response_in<api::Job>(answer);
  if (!job) return refuse(session, answer);
  if (session.json) return show_json(session, command, *job, answer.body);
  if (session.output.quiet()) {
    session.output.print(job->state + "\n");
    return ExitCode::done;
  }
  api::Tree tree;
  if (has_bodies(*job) || !command.from.empty()) {
    const Answer bodies = read_tree(session, *job, command.from);
    if (!bodies.is_good() && !command.from.empty()) return refuse(session, bodies);
    tree = response_in<api::Tree>(bodies).value_or(api::Tree{});
  }
  print_head(session, *job, answer.at);
  print_steps(session, *job, tree, answer.at);
  print_control_flow(session, *job);
  print_parts(session, *job);
  std::optional<Journal> journal = Journal{};
  if (command.journal || was_ended_by_crash(*job)) journal = read_journal(session, command.id());
  if (!journal) return ExitCode::refused;
  print_crashes(session, *job, tree, journal->rows);
  if (!job->settled_at || job->attention) {
    const Answer why = session.client.get(path_of(command.id()) + "/why");
    if (const auto reasons = response_in<api::Why>(why)) {
      session.output.print("\n" + paint("NEXT", Tone::dim, session.output.out()) + "\n" +
                           reasons_text(session, *reasons, why.at));
    }
  }
  if (command.journal) print_timeline(session, *job, tree, journal->rows);
  if (const std::string hint = parked_hint(session, *job); !hint.empty())
    session.output.note("\n" + hint);
  return ExitCode::done;
}

ExitCode view_why(const Session& session, const Answered& answered) {
  const auto why = answered.as<api::Why>();
  if (session.output.quiet()) {
    session.output.print(codes_of(why));
    return ExitCode::done;
  }
  const Screen& screen = session.output.out();
  const std::optional<api::WhyHolder> holder = why.holder.value_or(std::nullopt);
  const std::string held =
      holder ? ", held by host " + host_text(holder->name, holder->epoch, holder->silent_for) : "";
  session.output.print("job " + printable(why.id) + ": " +
                       paint(printable(why.state), tone_of_state(why.state), screen) + held + "\n" +
                       reasons_text(session, why, answered.answer.at));
  return ExitCode::done;
}

}  // namespace stepd::stepctl
