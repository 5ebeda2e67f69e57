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

std::string json_of(const json::object& object, std::string_view name) {
  const json::value* value = member(object, name);
  return value == nullptr ? "" : one_line(*value);
}

/// Which job it was made from, and how.
std::string origin_text(const json::object& job) {
  const json::object& origin = object_at(job, "origin");
  if (origin.empty()) return {};
  if (true_at(origin, "resumed"))
    return "rerun of " + text_at(origin, "job") + " from where it failed";
  const std::string from = text_at(origin, "from");
  return text_at(origin, "kind") + " of " + text_at(origin, "job") +
         (from.empty() ? "" : " from step " + from);
}

/// How the last of its undos stands. One that has left something is gone on with by a rerun of it.
std::string undo_text(const std::string& by, const std::string& state) {
  if (state.empty()) return by + ", which has been removed: its result is unknown";
  if (state == "compensated") return "undone by " + by;
  if (state != "failed") return "being undone by " + by + " (" + state + ")";
  return by + " failed and left effects: to undo them, rerun it (stepctl job rerun " + by + ")";
}

void add_undo(Table& table, const json::object& job) {
  const json::object& undo = object_at(job, "undo");
  if (undo.empty()) return;
  const std::string by = text_at(undo, "job");
  const std::string state = text_at(undo, "state");
  // An undo that another one goes on with is not undone itself.
  if (text_at(object_at(job, "origin"), "kind") == "undo") {
    return add_line(table, "resumed by", by + " (" + (state.empty() ? "removed" : state) + ")",
                    tone_of_state(state));
  }
  add_line(table, "undo", undo_text(by, state), tone_of_state(state));
}

/// Only the parent of a body knows whether its step is a workflow function.
bool is_operation(const Session& session, const json::object& job) {
  const json::object& place = object_at(job, "body_of");
  if (member(place, "iteration") == nullptr) return false;
  const json::object parent = parse_object(session.client.get(path_of(text_at(place, "job"))).body)
                                  .value_or(json::object{});
  return std::ranges::any_of(list_at(parent, "steps"), [&place](const json::value& step) {
    return step.is_object() && is_function(step.get_object()) &&
           text_at(step.get_object(), "id") == text_at(place, "step");
  });
}

void add_kin(const Session& session, Table& table, const json::object& job) {
  for (const json::value& entry : list_at(job, "derived")) {
    if (!entry.is_object() || text_at(entry.get_object(), "kind") == "undo") continue;
    add_line(table, "rerun as", text_at(entry.get_object(), "job"));
  }
  add_undo(table, job);
  add_submitted_jobs(table, job);
  const json::object& parent = object_at(job, "parent");
  const std::string body_of = body_of_text(job, is_operation(session, job));
  add_line(table, "runs", body_of);
  if (!parent.empty() && body_of.empty()) {
    add_line(table, "parent", text_at(parent, "id") + ", with the key " + text_at(parent, "key"));
  }
  const json::object& message = object_at(job, "message");
  const std::string message_id = text_at(message, "id");
  if (!message_id.empty()) {
    add_line(
        table, "message",
        text_at(message, "type") + " " + message_id + ", for " + text_at(message, "subscriber"));
  } else if (!message.empty()) {
    add_line(table, "saga", text_at(message, "subscriber") + " " + text_at(message, "correlation"));
  }
  const json::object& children = object_at(job, "children");
  // The children of a function are its operations, which are listed as its steps.
  const json::array& steps = list_at(job, "steps");
  const bool are_operations =
      steps.size() == 1 && steps[0].is_object() && is_function(steps[0].get_object());
  if (children.empty() || are_operations) return;
  const std::int64_t unsuccessful = number_at(children, "unsuccessful");
  add_line(table, "children",
           text_at(children, "started") + ", " + text_at(children, "settled") + " settled" +
               (unsuccessful == 0 ? "" : ", " + std::to_string(unsuccessful) + " unsuccessful") +
               " (see: stepctl job children " + text_at(job, "id") + ")");
}

/// The queue and the schedule have lines of their own, so their tags are left out.
void add_tags(Table& table, const json::object& job) {
  const json::object& tags = object_at(job, "tags");
  for (const auto& tag : tags) {
    const std::string name(tag.key());
    if ((name == "queue" || name == "schedule") && member(job, name) != nullptr) continue;
    add_line(table, "tag", std::string(name).append("=").append(text_at(tags, name)));
  }
}

void add_admission(Table& table, const json::object& job, std::optional<Instant> now) {
  add_line(table, "queue", text_at(job, "queue"));
  if (const json::object& schedule = object_at(job, "schedule"); !schedule.empty()) {
    add_line(table, "schedule",
             text_at(schedule, "name") + ", for " + moment(schedule, "scheduled_at", std::nullopt));
  }
  add_line(table, "run at", moment(job, "run_at", now));
}

std::string attention_text(const json::object& job) {
  const json::object& trouble = object_at(job, "trouble");
  if (trouble.empty()) return "needed";
  const std::string path = text_at(trouble, "path");
  const std::string code = text_at(object_at(trouble, "error"), "code");
  return "needed at " + (path.empty() ? text_at(trouble, "job") : path) +
         (code.empty() ? "" : " (" + code + ")");
}

void print_head(const Session& session, const json::object& job, std::optional<Instant> now) {
  const std::string state = text_at(job, "state");
  const std::string tenant = text_at(job, "tenant");
  Table table({});
  add_line(table, "job", text_at(job, "id"), Tone::strong);
  add_line(table, "name", text_at(job, "name"));
  if (const json::object& workflow = object_at(job, "workflow"); !workflow.empty()) {
    add_line(table, "workflow", text_at(workflow, "name") + "@" + text_at(workflow, "version"));
  }
  add_line(table, "key", text_at(job, "key"));
  if (tenant != "default") add_line(table, "tenant", tenant);
  add_tags(table, job);
  add_line(table, "imported", moment(job, "imported_at", now));
  add_line(table, "by", text_at(job, "submitted_by"));
  add_line(table, "state", state, tone_of_state(state));
  if (const std::string end = text_at(job, "settles_as"); !end.empty()) {
    add_line(table, "finally", "under way; the job then settles as " + end, tone_of_state(end));
  }
  add_line(table, "reason", text_at(job, "reason"));
  if (true_at(job, "attention")) add_line(table, "attention", attention_text(job), Tone::bad);
  add_line(table, "origin", origin_text(job));
  add_kin(session, table, job);
  if (text_at(job, "pin") != "compatible") add_line(table, "pin", text_at(job, "pin"));
  if (number_at(job, "priority") != 0) add_line(table, "priority", text_at(job, "priority"));
  add_line(table, "submitted", moment(job, "created_at", now));
  add_admission(table, job, now);
  const auto created = parse_instant(text_at(job, "created_at"));
  const auto settled = parse_instant(text_at(job, "settled_at"));
  if (created && settled) {
    add_line(table, "settled", local_text(*settled) + ", after " + span_text(*settled - *created));
  }
  add_line(table, "deadline", moment(job, "deadline", now));
  if (!object_at(job, "args").empty()) add_line(table, "args", json_of(job, "args"));
  add_values(table, job);
  add_line(table, "output", json_of(job, "output"));
  add_line(table, "no output", error_text(job, "output_error"), Tone::bad);
  if (!list_at(job, "left").empty()) add_line(table, "left", json_of(job, "left"), Tone::warn);
  session.output.print(table.text(session.output.out()));
}

std::string attempts_of(const json::object& step) {
  const std::int64_t attempts = number_at(step, "attempts");
  const std::int64_t calls = number_at(step, "calls");
  if (calls == attempts) return std::to_string(attempts);
  return std::to_string(attempts) + " (" + std::to_string(calls) + " calls)";
}

std::string remark_of(const json::object& step, std::optional<Instant> now) {
  std::string text = error_text(step);
  if (const json::object& progress = object_at(step, "progress"); !progress.empty()) {
    const std::int64_t permille = number_at(progress, "permille");
    std::string report = text_at(progress, "note");
    if (permille > 0 || report.empty()) {
      report = std::to_string(permille / 10) + " %" + (report.empty() ? "" : " ") + report;
    }
    text = report + (text.empty() ? "" : "; ") + text;
  }
  const std::optional<Instant> due = parse_instant(text_at(step, "due"));
  if (due) text = "due " + relative_text(*due, now) + (text.empty() ? "" : "; ") + text;
  if (text.empty()) text = json_of(step, "output");
  return text;
}

std::vector<Cell> step_cells(const TreeLine& line, const json::object& step,
                             std::optional<Instant> now) {
  const bool runs_bodies =
      member(step, "flow") != nullptr || is_function(step) || line.loop != nullptr;
  std::string state = is_discarded(step) ? "cancelled" : text_at(step, "state");
  const bool has_bug = is_function(step) && state == "retrying";
  std::string attempts = has_bug ? text_at(step, "attempts") : "";
  if (!runs_bodies) attempts = attempts_of(step);
  if (const std::string worker = text_at(step, "worker"); !worker.empty() && !runs_bodies)
    attempts += " on " + worker;
  if (runs_bodies && state == "suspended") state = "waiting";
  const std::string phase = text_at(step, "phase");
  const bool told =
      phase == "execute" || phase.empty() || state == "compensated" || state == "left";
  const char* doubt = true_at(step, "compensated_in_doubt") ? " (in doubt)" : "";
  std::string remark = remark_of(step, now);
  if (remark.empty() && line.loop != nullptr) remark = iterations_text(*line.loop);
  return {{std::string(2 * line.depth, ' ') + line.path},
          {line.role + type_text(step, "type"), Tone::dim},
          {(told ? state : phase + ": " + state) + doubt, tone_of_state(state)},
          {text_at(step, "effect")},
          {std::move(attempts)},
          {std::move(remark)}};
}

void print_steps(const Session& session, const json::object& job, const json::object& tree,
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
                        session.command("job children " + text_at(job, "id")) + ")\n");
  }
  if (true_at(tree, "truncated")) {
    session.output.note("not all bodies are shown; name one with --from, or see: " +
                        session.command("job children " + text_at(job, "id")) + "\n");
  }
}

void print_control_flow(const Session& session, const json::object& job) {
  Table table({"STEP", "CONTROL FLOW"});
  bool has_lines = false;
  for (const json::value& entry : list_at(job, "steps")) {
    if (!entry.is_object()) continue;
    const json::object& step = entry.get_object();
    const json::object& condition = object_at(step, "condition");
    std::string id = text_at(step, "id");
    const auto add = [&](std::string line) {
      if (line.empty()) return;
      table.add({{std::exchange(id, " ")}, {std::move(line)}});
      has_lines = true;
    };
    std::vector<FlowPart> parts = flow_parts(step);
    if (!step.contains("flow") && !condition.empty()) add("if " + text_at(condition, "if"));
    if (true_at(step, "finally")) continue;
    for (FlowPart& part : parts) add(std::move(part.label));
    add(choice_text(condition));
    if (!is_function(step)) add(iterations_text(step));
  }
  if (has_lines) session.output.print("\n" + table.text(session.output.out()));
}

/// A line for each reason: the step, or "-" for the job as a whole, and the code.
std::string codes_of(const json::object& answer) {
  std::string lines;
  for (const json::value& entry : list_at(answer, "reasons")) {
    if (!entry.is_object()) continue;
    const std::string step = text_at(entry.get_object(), "step");
    lines +=
        (step.empty() ? "-" : escaped(step)) + " " + text_at(entry.get_object(), "code") + "\n";
  }
  return lines;
}

struct Explanation {
  std::string sentence;
  std::string command;  // without "stepctl "; empty: none
};

/// The daemon appends a reason's only `next` request to its message, in parentheses. The rest may
/// quote a step's error and stays as it is.
Explanation explanation_of(const json::object& reason) {
  const std::string message = text_at(reason, "message");
  if (message.empty()) return {spoken(text_at(reason, "code")), {}};
  const json::array& next = list_at(reason, "next");
  if (next.size() != 1 || !next.front().is_string() || !message.ends_with(')'))
    return {message, {}};
  const std::string request(next.front().get_string());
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
std::vector<std::string> commands_by_path(const std::string& id, const json::object& reason) {
  const std::string code = text_at(reason, "code");
  if (member(reason, "path") == nullptr || (code != "parked" && code != "retrying")) return {};
  const std::string place = id + " " + in_shell_quotes(text_at(reason, "path"));
  std::vector<std::string> commands{"job retry " + place};
  if (code != "parked") return commands;
  const bool undoes = text_at(reason, "phase") == "compensate";
  commands.push_back("job resolve " + place + " --reason TEXT " +
                     (undoes ? "--undone" : "[--output JSON | --none]"));
  commands.push_back("job skip " + place + " --reason TEXT");
  const auto abandons = [](const json::value& request) {
    return request.is_string() && request.get_string().ends_with(":abandon");
  };
  if (std::ranges::any_of(list_at(reason, "next"), abandons)) {
    commands.push_back("job abandon " + place + " --reason TEXT");
  }
  return commands;
}

/// What an operator can do about parked steps.
std::string parked_hint(const Session& session, const json::object& job) {
  // The steps of a message saga's instance cannot be skipped or resolved.
  const json::object& message = object_at(job, "message");
  const bool is_instance = !message.empty() && text_at(message, "id").empty();
  for (const json::value& entry : list_at(job, "steps")) {
    if (!entry.is_object() || text_at(entry.get_object(), "state") != "parked") continue;
    const std::string place = text_at(job, "id") + " " + text_at(entry.get_object(), "id");
    const bool undoes = text_at(entry.get_object(), "phase") == "compensate";
    std::string text = "decide with one of\n";
    const auto offer = [&](const std::string& verb, const std::string& flags) {
      // NOLINTNEXTLINE(performance-inefficient-string-concatenation): a few short lines
      text += "  " + session.command("job " + verb + " " + place + flags) + "\n";
    };
    offer("retry", "");
    if (!is_instance) {
      const std::string truth =
          is_function(entry.get_object()) ? "[--output JSON]" : "[--output JSON | --none]";
      offer("resolve", " --reason TEXT " + (undoes ? "--undone" : truth));
      offer("skip", " --reason TEXT");
    }
    const bool may_turn_back =
        !undoes && !true_at(job, "past_pivot") && !job.contains("settles_as");
    if (may_turn_back) offer("abandon", " --reason TEXT");
    return text;
  }
  return {};
}

/// All rows, as they came, in one JSON array; absent after a refusal, which has been said.
struct Journal {
  json::array rows;
  std::string text = "[";
};

std::optional<Journal> read_journal(const Session& session, const std::string& id) {
  Journal journal;
  std::string after = "0";
  while (true) {
    const Answer answer =
        session.client.get(path_of(id) + "/journal?limit=500&after=" + encoded(after));
    const std::optional<json::object> page = parse_object(answer.body);
    if (!answer.is_good() || !page) {
      refuse(session, answer);
      return std::nullopt;
    }
    const json::array& rows = list_at(*page, "rows");
    if (!journal.rows.empty() && !rows.empty()) journal.text += ",";
    journal.text += elements_text(answer.body, "rows");
    journal.rows.insert(journal.rows.end(), rows.begin(), rows.end());
    const std::string next = text_at(*page, "next");
    if (next.empty() || next == after) break;
    after = next;
  }
  journal.text += "]";
  return journal;
}

void print_timeline(const Session& session, const json::object& job, const json::object& tree,
                    const json::array& rows) {
  TreeTimeline timeline(job, Timeline::Detail::usage);
  for (const json::value& row : rows) {
    if (row.is_object()) timeline.add_own_row(row.get_object());
  }
  timeline.add_tree(tree);
  const std::vector<TimelineLine> lines = timeline.take();
  session.output.print("\n" +
                       paint("JOURNAL, counted from the submit", Tone::dim, session.output.out()) +
                       "\n" + timeline_text(lines, 0, session.output.out()));
}

ExitCode show_json(const Session& session, const ShowJob& command, const json::object& job,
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

std::string moment(const json::object& object, std::string_view name, std::optional<Instant> now) {
  return moment(text_at(object, name), now);
}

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

std::string reasons_text(const Session& session, const json::object& answer,
                         std::optional<Instant> now) {
  Table table({});
  for (const json::value& entry : list_at(answer, "reasons")) {
    if (!entry.is_object()) continue;
    const json::object& reason = entry.get_object();
    const std::string step = text_at(reason, member(reason, "path") != nullptr ? "path" : "step");
    auto [message, command] = explanation_of(reason);
    const std::optional<Instant> until = parse_instant(text_at(reason, "until"));
    if (until) message += " (" + relative_text(*until, now) + ")";
    const std::optional<Instant> end = parse_instant(text_at(reason, "gives_up_at"));
    table.add({{"  " + (step.empty() ? "job" : step), Tone::strong}, {std::move(message)}});
    std::vector<std::string> commands = commands_by_path(text_at(answer, "id"), reason);
    // The next reason says which body it is, so the list of child jobs would add nothing.
    const std::string code = text_at(reason, "code");
    if (!command.empty() && code != "waiting_for_body" && code != "waiting_for_undo" &&
        !(code == "retrying" && !commands.empty())) {
      commands.push_back(std::move(command));
    }
    if (true_at(reason, "accept_arguments") && !commands.empty()) {
      commands = {commands.front() + " --accept-arguments"};
    }
    for (const std::string& each : commands) table.add({{" "}, {"-> " + session.command(each)}});
    if (!end) continue;
    table.add({{" "},
               {"if it keeps failing, it gives up " + relative_text(*end, now) +
                "; once the cause is fixed, end the wait of all retrying jobs"}});
    table.add({{" "}, {"-> " + session.command("job retry --retrying")}});
  }
  if (true_at(answer, "resumable")) {
    const bool latest = true_at(answer, "resumable_with_latest");
    std::string advice = "once the cause is fixed, resume it where it failed";
    if (latest) advice = "its workflow has changed since; resume it with the new version";
    if (text_at(answer, "state") == "cancelled") {
      advice = "the next send starts the instance without its state; to keep that, resume the job";
    }
    table.add({{"  job", Tone::strong}, {std::move(advice)}});
    const std::string resume = "job rerun " + text_at(answer, "id") + " --failed";
    table.add({{" "}, {"-> " + session.command(latest ? resume + " --latest" : resume)}});
  }
  if (const std::string whole = text_at(answer, "part_of"); !whole.empty()) {
    table.add({{"  job", Tone::strong}, {"it is only a part of job " + whole}});
    table.add({{" "}, {"-> " + session.command("job why " + whole)}});
  }
  Screen without_edge = session.output.out();
  without_edge.columns = 0;
  return table.text(without_edge);
}

ExitCode run(const Session& session, const ShowJob& command) {
  const Answer answer = session.client.get(path_of(command.id()));
  const std::optional<json::object> job = parse_object(answer.body);
  if (!answer.is_good() || !job) return refuse(session, answer);
  if (session.json) return show_json(session, command, *job, answer.body);
  if (session.output.quiet()) {
    session.output.print(text_at(*job, "state") + "\n");
    return ExitCode::done;
  }
  json::object tree;
  if (has_bodies(*job) || !command.from.empty()) {
    const Answer bodies = read_tree(session, *job, command.from);
    if (!bodies.is_good() && !command.from.empty()) return refuse(session, bodies);
    if (bodies.is_good()) tree = parse_object(bodies.body).value_or(json::object{});
  }
  print_head(session, *job, answer.at);
  print_steps(session, *job, tree, answer.at);
  print_control_flow(session, *job);
  std::optional<Journal> journal = Journal{};
  if (command.journal || was_ended_by_crash(*job)) journal = read_journal(session, command.id());
  if (!journal) return ExitCode::refused;
  print_crashes(session, *job, tree, journal->rows);
  if (member(*job, "settled_at") == nullptr || true_at(*job, "attention")) {
    const Answer why = session.client.get(path_of(command.id()) + "/why");
    const std::optional<json::object> reasons = parse_object(why.body);
    if (why.is_good() && reasons) {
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
  const json::object& reasons = answered.document;
  if (session.output.quiet()) {
    session.output.print(codes_of(reasons));
    return ExitCode::done;
  }
  const std::string state = text_at(reasons, "state");
  const Screen& screen = session.output.out();
  const json::object& holder = object_at(reasons, "holder");
  session.output.print("job " + printable(text_at(reasons, "id")) + ": " +
                       paint(printable(state), tone_of_state(state), screen) +
                       (holder.empty() ? "" : ", held by host " + host_text(holder)) + "\n" +
                       reasons_text(session, reasons, answered.answer.at));
  return ExitCode::done;
}

}  // namespace stepd::stepctl
