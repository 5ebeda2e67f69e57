#include <ranges>
#include <set>

#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

Cell age_cell(const std::optional<std::string>& at, std::optional<Instant> now) {
  const std::optional<Instant> time = parse_instant(at.value_or(""));
  return {time ? relative_text(*time, now) : "-", Tone::dim};
}

/// The first digits of a pool's hash tell pools with the same build label apart. A worker's
/// `plugin` is shown in place of that label.
Cell pool_cell(const auto& entry, const std::optional<api::WorkersWorkerPlugin>& plugin = {}) {
  std::string text = entry.pool.substr(0, 8);
  if (plugin) {
    text += " (" + plugin->name + " " + plugin->version + ", " + plugin->sha256.substr(0, 8) + ")";
  } else if (entry.build) {
    text += " (" + cut(*entry.build, 20, false) + ")";
  }
  const auto labels = items_of(entry.labels);
  return {labels.empty() ? text : text + " [" + comma_list(labels) + "]"};
}

std::string worker_state_text(const api::WorkersWorker& worker) {
  if (!items_of(worker.resting).empty()) return "resting";
  const bool is_idle = worker.state == "draining" && worker.calls == 0;
  return is_idle && worker.drained == true ? "drained" : worker.state;
}

std::vector<Cell> worker_row(const api::WorkersWorker& worker, std::optional<Instant> now) {
  const std::string state = worker_state_text(worker);
  const std::int64_t capacity = worker.capacity.value_or(worker.slots);
  const std::int64_t suspects = worker.suspect_calls.value_or(0);
  return {{worker.name},
          {state, state == "connected" ? Tone::good : Tone::warn},
          {std::to_string(worker.calls) +
           (suspects == 0 ? "" : " (" + std::to_string(suspects) + " suspect)")},
          {std::to_string(worker.slots) +
           (capacity == worker.slots ? "" : " (now " + std::to_string(capacity) + ")")},
          pool_cell(worker, worker.plugin.value_or(std::nullopt)),
          age_cell(worker.connected_at, now),
          {worker.actor + (worker.address == "unix" ? "" : " at " + worker.address) +
           (worker.host ? ", on host " + *worker.host : "")}};
}

std::vector<Cell> awaited_row(const api::WorkersAwaited& worker, std::optional<Instant> now) {
  return {{worker.name, Tone::warn},
          {std::to_string(worker.calls)},
          age_cell(worker.until, now),
          {"stepctl worker bury " + worker.name}};
}

std::vector<Cell> pool_row(const api::WorkersPool& pool, std::optional<Instant> now) {
  return {pool_cell(pool),
          {pool.state, pool.state == "serving" ? Tone::good : Tone::dim},
          {std::to_string(pool.workers)},
          {std::to_string(pool.calls)},
          {std::to_string(pool.slots)},
          age_cell(pool.since, now),
          {comma_list(pool.step_types)}};
}

Cell awaited_cell(const std::string& waits_for) {
  if (waits_for == "slot") return {"a free slot"};
  if (waits_for == "worker") return {"a worker: none takes calls", Tone::warn};
  if (waits_for == "type") return {"a worker, plugin or step server with this type", Tone::warn};
  return {waits_for == "build" ? "a build that can run them" : waits_for, Tone::warn};
}

std::vector<Cell> backlog_row(const api::WorkersBacklog& backlog, std::optional<Instant> now) {
  return {{backlog.type + (backlog.label ? " [" + *backlog.label + "]" : "")},
          {std::to_string(backlog.jobs)},
          age_cell(backlog.oldest_created_at, now),
          awaited_cell(backlog.waits_for)};
}

/// Returns the tables of the running calls and of the failures of all workers. The sessions of one
/// worker may report the same failure.
std::string worker_calls_text(const api::Workers& list, std::optional<Instant> now,
                              const Screen& screen) {
  constexpr auto first_five = std::views::take(5);
  Table running({"WORKER", "RUNS JOB", "STEP", "TYPE", "STARTED", ""});
  Table failed({"WORKER", "FAILED JOB", "STEP", "TYPE", "FAILED", "ERROR"});
  std::set<std::string> calls;
  std::set<std::string> failures;
  for (const api::WorkersWorker& worker : list.workers) {
    for (const auto& call : items_of(worker.running) | first_five) {
      if (!calls.insert(api::to_json(call)).second) continue;
      running.add({{worker.name},
                   {call.job},
                   {call.step},
                   {call.type},
                   age_cell(call.started_at, now),
                   {"", Tone::warn}});
    }
    for (const auto& call : items_of(worker.failures) | first_five) {
      if (!failures.insert(api::to_json(call)).second) continue;
      failed.add({{worker.name},
                  {call.job},
                  {call.step},
                  {call.type},
                  age_cell(call.at, now),
                  {call.code, Tone::warn}});
    }
  }
  return (calls.empty() ? "" : "\n" + running.text(screen)) +
         (failures.empty() ? "" : "\n" + failed.text(screen));
}

void note_worker_warnings(const Session& session, const api::Workers& list) {
  std::set<std::string> lines;
  std::set<std::string> connected;
  for (const api::WorkersWorker& worker : list.workers) {
    const std::string start = "warning: worker " + worker.name;
    connected.insert(worker.name);
    for (const std::string& warning : worker.warnings) lines.insert((start + ": ").append(warning));
    for (const auto& refused : items_of(worker.refusals)) {
      lines.insert(start + " refuses " + refused.file + ": " + refused.reason);
    }
    if (const auto types = items_of(worker.resting); !types.empty())
      lines.insert(start + " keeps failing " + comma_list(types) + ", and gets only trial calls");
  }
  for (const std::string& name : items_of(list.drained)) {
    if (!connected.contains(name)) lines.insert("worker " + name + " is drained and not connected");
  }
  for (const std::string& line : lines) session.output.note(printable(line) + "\n");
}

}  // namespace

ExitCode view_worker_resumed(const Session& session, const Answered& answered) {
  const auto worker = answered.as<api::WorkerDrain>();
  session.output.note("worker " + printable(worker.name) +
                      (worker.changed ? " is resumed\n" : " was not drained\n"));
  return ExitCode::done;
}

ExitCode view_worker_buried(const Session& session, const Answered& answered) {
  const auto burial = answered.as<api::WorkerBurial>();
  session.output.note("worker " + printable(burial.name) +
                      " is buried: " + counted(burial.calls_ended, "call") + " ended\n");
  return ExitCode::done;
}

ExitCode view_workers(const Session& session, const Answered& answered) {
  const auto list = answered.as<api::Workers>();
  if (session.output.quiet()) {
    for (const auto& worker : list.workers) session.output.print(escaped(worker.name) + "\n");
    return ExitCode::done;
  }
  if (list.workers.empty()) {
    session.output.note(
        "no workers (start one: python -m stepd worker MODULE, stepd-node worker FILE, your Go "
        "program, or stepd worker with a plugin)\n");
  }
  std::string tables;
  const auto add = [&](const auto& entries, auto row_of, Table table) {
    if (entries.empty()) return;
    for (const auto& entry : entries) table.add(row_of(entry, answered.answer.at));
    tables.append(tables.empty() ? "" : "\n").append(table.text(session.output.out()));
  };
  add(list.workers, worker_row,
      Table({"WORKER", "STATE", "CALLS", "SLOTS", "POOL", "CONNECTED", "ACCESS"}));
  add(items_of(list.awaited), awaited_row,
      Table({"OUT OF REACH", "CALLS", "REPEATED", "IF IT IS DEAD"}));
  add(list.pools, pool_row,
      Table({"POOL", "STATE", "WORKERS", "CALLS", "SLOTS", "STARTED", "STEP TYPES"}));
  add(list.backlogs, backlog_row, Table({"BACKLOG", "JOBS", "OLDEST", "WAITS FOR"}));
  session.output.print(tables + worker_calls_text(list, answered.answer.at, session.output.out()));
  note_worker_warnings(session, list);
  return ExitCode::done;
}

}  // namespace stepd::stepctl
