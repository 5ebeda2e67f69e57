#include <algorithm>
#include <set>

#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

Cell age_cell(const json::object& entry, std::string_view name, std::optional<Instant> now) {
  const std::optional<Instant> time = parse_instant(text_at(entry, name));
  return {time ? relative_text(*time, now) : "-", Tone::dim};
}

/// The first digits of a pool's hash tell pools with the same build label apart.
Cell pool_cell(const json::object& entry) {
  const std::string build = text_at(entry, "build");
  const json::array& labels = list_at(entry, "labels");
  return {text_at(entry, "pool").substr(0, 8) +
          (build.empty() ? "" : " (" + cut(build, 20, false) + ")") +
          (labels.empty() ? "" : " [" + comma_list(labels) + "]")};
}

std::string worker_state_text(const json::object& worker) {
  std::string state = text_at(worker, "state");
  if (!list_at(worker, "resting").empty()) return "resting";
  const bool is_idle = state == "draining" && number_at(worker, "calls") == 0;
  return is_idle && true_at(worker, "drained") ? "drained" : state;
}

Cell build_cell(const json::object& worker) {
  const json::object& plugin = object_at(worker, "plugin");
  if (plugin.empty()) return pool_cell(worker);
  const json::array& labels = list_at(worker, "labels");
  return {text_at(worker, "pool").substr(0, 8) + " (" + text_at(plugin, "name") + " " +
          text_at(plugin, "version") + ", " + text_at(plugin, "sha256").substr(0, 8) + ")" +
          (labels.empty() ? "" : " [" + comma_list(labels) + "]")};
}

std::vector<Cell> worker_row(const json::object& worker, std::optional<Instant> now) {
  const std::string state = worker_state_text(worker);
  const std::string host = text_at(worker, "host");
  const std::string address = text_at(worker, "address");
  const std::string slots = text_at(worker, "slots");
  const std::string capacity = text_at(worker, "capacity");
  const std::string suspects = text_at(worker, "suspect_calls");
  return {{text_at(worker, "name")},
          {state, state == "connected" ? Tone::good : Tone::warn},
          {text_at(worker, "calls") +
           (suspects.empty() || suspects == "0" ? "" : " (" + suspects + " suspect)")},
          {slots + (capacity.empty() || capacity == slots ? "" : " (now " + capacity + ")")},
          build_cell(worker),
          age_cell(worker, "connected_at", now),
          {text_at(worker, "actor") + (address == "unix" ? "" : " at " + address) +
           (host.empty() ? "" : ", on host " + host)}};
}

std::vector<Cell> awaited_row(const json::object& worker, std::optional<Instant> now) {
  const std::string name = text_at(worker, "name");
  return {{name, Tone::warn},
          {text_at(worker, "calls")},
          age_cell(worker, "until", now),
          {"stepctl worker bury " + name}};
}

std::vector<Cell> pool_row(const json::object& pool, std::optional<Instant> now) {
  const std::string state = text_at(pool, "state");
  return {pool_cell(pool),
          {state, state == "serving" ? Tone::good : Tone::dim},
          {text_at(pool, "workers")},
          {text_at(pool, "calls")},
          {text_at(pool, "slots")},
          age_cell(pool, "since", now),
          {comma_list(list_at(pool, "step_types"))}};
}

Cell awaited_cell(const std::string& waits_for) {
  if (waits_for == "slot") return {"a free slot"};
  if (waits_for == "worker") return {"a worker: none takes calls", Tone::warn};
  if (waits_for == "type") return {"a worker, plugin or step server with this type", Tone::warn};
  return {waits_for == "build" ? "a build that can run them" : waits_for, Tone::warn};
}

std::vector<Cell> backlog_row(const json::object& backlog, std::optional<Instant> now) {
  const std::string label = text_at(backlog, "label");
  return {{text_at(backlog, "type") + (label.empty() ? "" : " [" + label + "]")},
          {text_at(backlog, "jobs")},
          age_cell(backlog, "oldest_created_at", now),
          awaited_cell(text_at(backlog, "waits_for"))};
}

/// Returns a table of the running calls or the failures of all workers, or nothing. The sessions
/// of one worker may report the same failure.
std::string worker_calls_text(const Session& session, const Answered& answered,
                              std::string_view list) {
  constexpr std::size_t shown_per_worker = 5;
  const bool are_failures = list == "failures";
  Table table({"WORKER", are_failures ? "FAILED JOB" : "RUNS JOB", "STEP", "TYPE",
               are_failures ? "FAILED" : "STARTED", are_failures ? "ERROR" : ""});
  std::set<std::string> shown;
  for (const json::value& entry : list_at(answered.document, "workers")) {
    const json::object* worker = entry.if_object();
    if (worker == nullptr) continue;
    const json::array& calls = list_at(*worker, list);
    for (std::size_t at = 0; at < std::min(calls.size(), shown_per_worker); ++at) {
      const json::object* call = calls[at].if_object();
      if (call == nullptr || !shown.insert(json::serialize(*call)).second) continue;
      table.add({{text_at(*worker, "name")},
                 {text_at(*call, "job")},
                 {text_at(*call, "step")},
                 {text_at(*call, "type")},
                 age_cell(*call, are_failures ? "at" : "started_at", answered.answer.at),
                 {text_at(*call, "code"), Tone::warn}});
    }
  }
  return shown.empty() ? "" : "\n" + table.text(session.output.out());
}

void note_worker_warnings(const Session& session, const json::object& list) {
  std::set<std::string> lines;
  std::set<std::string> connected;
  for (const json::value& entry : list_at(list, "workers")) {
    const json::object* worker = entry.if_object();
    if (worker == nullptr) continue;
    const std::string start = "warning: worker " + text_at(*worker, "name");
    connected.insert(text_at(*worker, "name"));
    for (const json::value& warning : list_at(*worker, "warnings")) {
      if (warning.is_string()) lines.insert(start + ": " + std::string(warning.get_string()));
    }
    for (const json::value& refused : list_at(*worker, "refusals")) {
      if (!refused.is_object()) continue;
      lines.insert(start + " refuses " + text_at(refused.get_object(), "file") + ": " +
                   text_at(refused.get_object(), "reason"));
    }
    if (const json::array& types = list_at(*worker, "resting"); !types.empty())
      lines.insert(start + " keeps failing " + comma_list(types) + ", and gets only trial calls");
  }
  for (const json::value& name : list_at(list, "drained")) {
    if (!name.is_string() || connected.contains(std::string(name.get_string()))) continue;
    lines.insert("worker " + std::string(name.get_string()) + " is drained and not connected");
  }
  for (const std::string& line : lines) session.output.note(printable(line) + "\n");
}

}  // namespace

ExitCode view_worker_resumed(const Session& session, const Answered& answered) {
  const bool changed = true_at(answered.document, "changed");
  session.output.note("worker " + printable(text_at(answered.document, "name")) +
                      (changed ? " is resumed\n" : " was not drained\n"));
  return ExitCode::done;
}

ExitCode view_worker_buried(const Session& session, const Answered& answered) {
  session.output.note("worker " + printable(text_at(answered.document, "name")) + " is buried: " +
                      counted(number_at(answered.document, "calls_ended"), "call") + " ended\n");
  return ExitCode::done;
}

ExitCode view_workers(const Session& session, const Answered& answered) {
  const json::array& workers = list_at(answered.document, "workers");
  if (session.output.quiet()) {
    print_column(session, workers, "name");
    return ExitCode::done;
  }
  if (workers.empty()) {
    session.output.note(
        "no workers (start one: python -m stepd worker MODULE, stepd-node worker FILE, your Go "
        "program, or stepd worker with a plugin)\n");
  }
  std::string tables;
  const auto add = [&](std::string_view list, decltype(&worker_row) row_of, Table table) {
    const json::array& entries = list_at(answered.document, list);
    if (entries.empty()) return;
    for (const json::value& entry : entries) {
      if (entry.is_object()) table.add(row_of(entry.get_object(), answered.answer.at));
    }
    tables.append(tables.empty() ? "" : "\n").append(table.text(session.output.out()));
  };
  add("workers", worker_row,
      Table({"WORKER", "STATE", "CALLS", "SLOTS", "POOL", "CONNECTED", "ACCESS"}));
  add("awaited", awaited_row, Table({"OUT OF REACH", "CALLS", "REPEATED", "IF IT IS DEAD"}));
  add("pools", pool_row,
      Table({"POOL", "STATE", "WORKERS", "CALLS", "SLOTS", "STARTED", "STEP TYPES"}));
  add("backlogs", backlog_row, Table({"BACKLOG", "JOBS", "OLDEST", "WAITS FOR"}));
  session.output.print(tables + worker_calls_text(session, answered, "running") +
                       worker_calls_text(session, answered, "failures"));
  note_worker_warnings(session, answered.document);
  return ExitCode::done;
}

}  // namespace stepd::stepctl
