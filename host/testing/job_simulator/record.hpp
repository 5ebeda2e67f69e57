#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "model/codec.hpp"
#include "model/entry.hpp"
#include "model/record.hpp"

namespace stepd::rehearsal {

/// What a job's journal says on plain reading, without the engine's own fold: the judge must not
/// share the mistakes of the judged.
struct Record {
  static constexpr unsigned losses_max = 10;  // in a row; then the step parks

  engine::JobDefinition definition{};
  std::map<std::uint64_t, engine::CallStarted> calls_started{};
  std::map<std::uint64_t, engine::OutcomeKind> calls_ended{};
  std::set<engine::StepIndex> succeeded{};  // or skipped; at some time
  std::set<engine::StepIndex> skipped{};
  std::set<engine::StepIndex> left{};
  std::map<engine::StepIndex, engine::Phase> parked{};  // now
  std::vector<engine::StepIndex> compensated{};         // in the order they were
  std::set<std::string> request_ids{};                  // of verbs
  std::multiset<std::string> taken_events{};            // by id
  std::map<engine::StepIndex, unsigned> lost_in_row{};  // calls, up to now (A4)
  bool paused = false;                                  // now
  std::set<std::uint64_t> started_paused{};             // calls
  std::set<std::uint64_t> started_backward{};           // calls of execute
  std::set<std::uint64_t> stopped_with_host{};          // calls, in good order
  std::optional<engine::Cause> turned_back{};
  std::optional<engine::SettledState> settled{};
  std::uint64_t rows_after_settling = 0;
  // These events count as taken with their step's next call, and are returned without one (E12).
  std::map<engine::StepIndex, std::string> unseen_events{};

  static Record read(const engine::LoadedJob& job) {
    Record record{.definition = engine::decode_definition(job.definition)};
    for (const engine::StoredRow& row : job.rows) {
      record.add_row(engine::decode_entries(row.entries));
    }
    return record;
  }

  void add_row(std::span<const engine::Entry> entries) {
    if (settled) ++rows_after_settling;
    for (const engine::Entry& entry : entries) note(entry);
  }

 private:
  void note(const engine::Entry& entry) {
    if (const auto* started = std::get_if<engine::CallStarted>(&entry)) {
      calls_started.emplace(started->call, *started);
      auto event = unseen_events.extract(started->step);
      if (event) taken_events.insert(event.mapped());
      if (paused) started_paused.insert(started->call);
      const bool forward = started->phase == engine::Phase::execute;
      if (turned_back && forward) started_backward.insert(started->call);
    } else if (const auto* ended = std::get_if<engine::CallEnded>(&entry)) {
      calls_ended[ended->call] = ended->outcome;
      note_loss(*ended);
    } else if (const auto* moved = std::get_if<engine::StepMoved>(&entry)) {
      note_move(*moved);
    } else if (const auto* turned = std::get_if<engine::TurnedBack>(&entry)) {
      turned_back = turned->cause;
      lost_in_row.clear();
    } else if (std::holds_alternative<engine::Paused>(entry) ||
               std::holds_alternative<engine::Resumed>(entry)) {
      paused = std::holds_alternative<engine::Paused>(entry);
    } else if (const auto* acted = std::get_if<engine::OperatorActed>(&entry)) {
      request_ids.insert(acted->request_id);
      if (acted->verb == "retry" || acted->verb == "resolve") lost_in_row.clear();
    } else if (const auto* over = std::get_if<engine::WaitEnded>(&entry)) {
      const bool executes = over->as.phase == engine::Phase::execute;
      if (over->as.event && executes) unseen_events[over->step] = over->as.event->id;
      if (over->as.event && !executes) taken_events.insert(over->as.event->id);
    } else if (const auto* end = std::get_if<engine::Settled>(&entry)) {
      settled = end->state;
    }
  }

  /// What a probe answers does not tell whether the step can end.
  void note_loss(const engine::CallEnded& ended) {
    const auto started = calls_started.find(ended.call);
    const bool of_probe =
        started != calls_started.end() && started->second.phase == engine::Phase::probe;
    if (ended.outcome == engine::OutcomeKind::lost) {
      ++lost_in_row[ended.step];
    } else if (!of_probe) {
      lost_in_row.erase(ended.step);
    }
  }

  void note_move(const engine::StepMoved& moved) {
    const bool done = std::holds_alternative<engine::Succeeded>(moved.to) ||
                      std::holds_alternative<engine::Skipped>(moved.to);
    if (done) succeeded.insert(moved.step);
    if (done || std::holds_alternative<engine::Abandoned>(moved.to))
      unseen_events.erase(moved.step);
    const auto* stopping = std::get_if<engine::Stopping>(&moved.to);
    const bool host_ends = stopping && stopping->cause == engine::StopCause::shutdown;
    if (host_ends) stopped_with_host.insert(stopping->call);
    if (std::holds_alternative<engine::Skipped>(moved.to)) skipped.insert(moved.step);
    parked.erase(moved.step);
    if (std::holds_alternative<engine::Parked>(moved.to)) parked.emplace(moved.step, moved.phase);
    if (std::holds_alternative<engine::Left>(moved.to)) left.insert(moved.step);
    if (std::holds_alternative<engine::Compensated>(moved.to)) compensated.push_back(moved.step);
  }
};

}  // namespace stepd::rehearsal
