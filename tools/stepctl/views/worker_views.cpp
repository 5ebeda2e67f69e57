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

std::vector<Cell> worker_row(const json::object& worker, std::optional<Instant> now) {
  const std::string state = text_at(worker, "state");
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
          pool_cell(worker),
          age_cell(worker, "connected_at", now),
          {text_at(worker, "actor") + (address == "unix" ? "" : " at " + address) +
           (host.empty() ? "" : ", on host " + host)}};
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

void note_worker_warnings(const Session& session, const json::object& worker) {
  for (const json::value& warning : list_at(worker, "warnings")) {
    if (!warning.is_string()) continue;
    session.output.note(printable("warning: worker " + text_at(worker, "name") + ": " +
                                  std::string(warning.get_string())) +
                        "\n");
  }
}

}  // namespace

ExitCode view_workers(const Session& session, const Answered& answered) {
  const json::array& workers = list_at(answered.document, "workers");
  if (session.output.quiet()) {
    print_column(session, workers, "name");
    return ExitCode::done;
  }
  if (workers.empty()) {
    session.output.note(
        "no workers (start one: python -m stepd worker MODULE, or stepd-node worker FILE)\n");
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
  add("pools", pool_row,
      Table({"POOL", "STATE", "WORKERS", "CALLS", "SLOTS", "STARTED", "STEP TYPES"}));
  add("backlogs", backlog_row, Table({"BACKLOG", "JOBS", "OLDEST", "WAITS FOR"}));
  session.output.print(tables);
  for (const json::value& worker : workers) {
    if (worker.is_object()) note_worker_warnings(session, worker.get_object());
  }
  return ExitCode::done;
}

}  // namespace stepd::stepctl
