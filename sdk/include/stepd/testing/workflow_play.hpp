#pragma once

#include <stepd/plugin.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <stepd/testing/workflow_run.hpp>
#include <stepd/testing/workflow_steps.hpp>
#include <stepd/testing/workflow_turns.hpp>
#include <stepd/workflow/replay.hpp>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace stepd::detail {

/// Plays the host for one run of a workflow function: gives it one result in each turn, in the
/// order of simulated time, and compensates. A sub-workflow is another play.
class WorkflowPlay final {
 public:
  struct Start {
    const stepd_step& function;
    JsonText arguments;
    std::string prefix;  // A sub-workflow's operations have it before their names.
    testing::Time at;
    int depth = 0;
  };

  WorkflowPlay(WorkflowScript& script, testing::WorkflowRun& run, Start start)
      : script_(&script), run_(&run), start_(std::move(start)), now_(start_.at) {
    const testing::Surroundings& around = script.surroundings;
    const std::string key =
        around.execute_key.empty() ? around.job_id + "/" + around.step_id : around.execute_key;
    turn_ = {std::string(text_of(start_.function.type)),
             around.job_id,
             around.step_id,
             around.tenant,
             start_.prefix + key,
             start_.arguments,
             {.started_at_ms = now_.time_since_epoch().count()}};
  }

  /// Returns how the function has ended, or nothing if it waits for an event that never comes.
  [[nodiscard]] std::optional<testing::Ending> play() {
    while (true) {
      TakenTurn taken = take_turn(start_.function, turn_);
      run_->log.insert(run_->log.end(), taken.log.begin(), taken.log.end());
      if (taken.ending.outcome != testing::Outcome::suspended) {
        taken.ending.outcome == testing::Outcome::succeeded ? cancel_open() : roll_back();
        return std::move(taken.ending);
      }
      record(read_leniently<TurnAnswer>(taken.ending.workflow_answer));
      if (!settle_next()) return std::nullopt;
    }
  }

  [[nodiscard]] std::chrono::milliseconds elapsed() const { return now_ - start_.at; }
  [[nodiscard]] std::string history() const { return json_text_of(turn_); }

 private:
  struct Entry {
    PlayedOperation played;
    std::optional<testing::Time> due;  // It is empty if the result never comes.
    std::size_t row = 0;               // This is its index in the run's operations.
    bool is_open = true;
    WorkflowPlay* inner = nullptr;   // This plays the operation, if it is a sub-workflow.
    std::optional<JsonText> wait{};  // These are the arguments of a simulated wait.event.
    testing::Time started{};
  };

  void record(const TurnAnswer& answer) {
    if (entries_.size() + answer.start.size() > Replay::operations_max) {
      throw testing::WorkflowFault(
          "operation " + start_.prefix + answer.start.back().name +
          " exceeds the limit of 1000 operations; divide the function into sub-workflows");
    }
    Turn& turn = turn_.workflow;
    for (TurnResult& result : turn.results) turn.history.results.push_back(std::move(result));
    turn.results.clear();
    turn.patches = answer.patches;
    for (const AskedOperation& asked : answer.start) {
      const std::size_t row = run_->operations.size();
      const std::string name = start_.prefix + asked.name;
      run_->operations.push_back({name, asked.type(), asked.args.text()});
      const std::size_t plays = inner_.size();
      Entry entry{.played = play_operation(asked, name), .due = {}, .row = row, .started = now_};
      if (is_simulated_wait(asked, name)) entry.wait = asked.args;
      if (inner_.size() > plays) entry.inner = inner_[plays].get();
      const auto given = script_->durations.find(asked.type());
      if (given != script_->durations.end()) entry.played.duration = given->second;
      if (entry.played.duration) entry.due = now_ + *entry.played.duration;
      entries_.push_back(std::move(entry));
      turn.history.operations.push_back({asked.name, asked.digest});
    }
    turn.operations = entries_.size();
    for (const std::size_t number : answer.discard) {
      turn.history.operations.at(number).discarded = true;
      discard(entries_[number]);
    }
    if (!answer.discard.empty()) offer_returned_events();
  }

  [[nodiscard]] bool is_simulated_wait(const AskedOperation& asked, const std::string& name) const {
    return asked.step == "wait.event" && !asked.compensate && !script_->failures.contains(name) &&
           !script_->stubs.contains(asked.step) && !script_->durations.contains(asked.step);
  }

  /// The open waits whose event has not arrived yet choose again, the oldest first.
  void offer_returned_events() {
    std::vector<std::pair<Entry*, JsonText>> waiting;
    for (Entry& entry : entries_) {
      ScriptedEvent* const event = entry.played.event;
      if (!entry.is_open || !entry.wait || (event != nullptr && event->at <= now_)) continue;
      if (event != nullptr) event->is_taken = false;
      waiting.emplace_back(&entry, *entry.wait);
    }
    for (const auto& [entry, arguments] : waiting) {
      entry->played = play_event(*script_, arguments.value(), entry->started);
      const auto duration = entry->played.duration;
      entry->due.reset();
      if (duration) entry->due = std::max<testing::Time>(now_, entry->started + *duration);
    }
  }

  [[nodiscard]] PlayedOperation play_operation(const AskedOperation& asked,
                                               const std::string& name) {
    if (const auto code = script_->failures.find(name); code != script_->failures.end()) {
      PlayedOperation failed;
      failed.fail({code->second, "the test makes " + name + " fail"}, false);
      return failed;
    }
    PlayedOperation played = play_type(asked, name);
    if (asked.compensate) played.undo = compensation_of(*asked.compensate, name);
    if (played.undo && !is_real_function(asked)) {
      played.undo = [run = run_, undo = std::move(played.undo), name] {
        undo();
        run->compensated.push_back(name);
      };
    }
    if (played.result.succeeded()) return played;
    const auto undo = std::exchange(played.undo, nullptr);
    if (undo && played.result.state == "in_doubt") {
      undo();
      played.result.state = "failed";
    }
    return played;
  }

  [[nodiscard]] bool is_real_function(const AskedOperation& asked) const {
    return !script_->stubs.contains(asked.type()) &&
           script_->find_function(asked.type()) != nullptr;
  }

  [[nodiscard]] PlayedOperation play_type(const AskedOperation& asked, const std::string& name) {
    if (is_real_function(asked)) return play_function(asked, name);
    if (!script_->stubs.contains(asked.type())) {
      if (auto played = play_built_in(*script_, asked, name, now_)) return *std::move(played);
    }
    return play_step(*script_, asked, name, now_);
  }

  [[nodiscard]] PlayedOperation play_function(const AskedOperation& asked,
                                              const std::string& name) {
    constexpr int depth_max = 8;
    if (asked.compensate) {
      throw testing::WorkflowFault(
          "operation " + name +
          " is a workflow function, which compensates its own operations; remove its compensate");
    }
    if (start_.depth == depth_max) {
      throw testing::WorkflowFault("operation " + name + " is nested more than 8 levels deep; " +
                                   "use a loop in place of the recursion");
    }
    WorkflowPlay& inner = *inner_.emplace_back(std::make_unique<WorkflowPlay>(
        *script_, *run_,
        Start{*script_->find_function(asked.type()), with_secrets(*script_, asked), name + "/",
              now_, start_.depth + 1}));
    const auto ending = inner.play();
    PlayedOperation played{.duration = ending ? std::optional(inner.elapsed()) : std::nullopt};
    if (ending) played.end_as(*ending, inner.is_in_doubt());
    if (played.result.succeeded()) played.undo = [&inner] { inner.roll_back(); };
    return played;
  }

  [[nodiscard]] bool is_in_doubt() const {
    return std::ranges::any_of(
        entries_, [](const Entry& entry) { return entry.played.result.state == "in_doubt"; });
  }

  [[nodiscard]] std::function<void()> compensation_of(const JsonText& json,
                                                      const std::string& name) {
    return [this, name, asked = read_leniently<AskedOperation>(json.text())] {
      const auto error = play_type(asked, name + "/compensate").result.error;
      if (!error) return;
      throw testing::WorkflowFault("the compensation of " + name + " failed " + error->code + ": " +
                                   error->message);
    };
  }

  /// Undoes the operation and makes its last result due at once.
  void discard(Entry& entry) {
    entry.wait.reset();
    if (auto* const event = std::exchange(entry.played.event, nullptr)) event->is_taken = false;
    if (entry.inner != nullptr) entry.inner->return_events_after(now_);
    if (const auto undo = std::exchange(entry.played.undo, nullptr)) undo();
    entry.played.result = {.state = entry.is_open ? "cancelled" : "undone"};
    run_->operations[entry.row].state = entry.played.result.state;
    entry.due = now_;
    entry.is_open = true;
  }

  /// A sub-workflow is played ahead of time, so it has not seen what comes after it is discarded.
  void return_events_after(testing::Time end) {
    for (Entry& entry : entries_) {
      if (entry.inner != nullptr) entry.inner->return_events_after(end);
      if (entry.played.event == nullptr || entry.due <= end) continue;
      std::exchange(entry.played.event, nullptr)->is_taken = false;
    }
  }

  /// Of the results that are due together, events go first, in the order of their arrival.
  [[nodiscard]] static auto rank_of(const Entry& entry) {
    const ScriptedEvent* const event = entry.played.event;
    return std::tuple(entry.due, event != nullptr ? event->at : testing::Time::max(), event);
  }

  [[nodiscard]] bool settle_next() {
    Entry* next = nullptr;
    for (Entry& entry : entries_) {
      if (!entry.is_open || !entry.due) continue;
      if (next == nullptr || rank_of(entry) < rank_of(*next)) next = &entry;
    }
    if (next == nullptr) return false;
    next->is_open = false;
    now_ = next->due.value_or(now_);
    TurnResult& result = turn_.workflow.results.emplace_back(next->played.result);
    result.operation = static_cast<std::size_t>(next - entries_.data());
    result.at_ms = now_.time_since_epoch().count();
    run_->operations[next->row].state = result.state;
    settled_.push_back(result.operation);
    return true;
  }

  void cancel_open() {
    for (Entry& entry : entries_) {
      if (entry.is_open) discard(entry);
      entry.is_open = false;
    }
  }

  void roll_back() {
    cancel_open();
    for (auto number = settled_.rbegin(); number != settled_.rend(); ++number) {
      if (const auto undo = std::exchange(entries_[*number].played.undo, nullptr)) undo();
    }
  }

  WorkflowScript* script_;
  testing::WorkflowRun* run_;
  Start start_;
  testing::Time now_;
  ExportedTurn turn_;
  std::vector<Entry> entries_;
  std::vector<std::size_t> settled_;
  std::vector<std::unique_ptr<WorkflowPlay>> inner_;
};

}  // namespace stepd::detail
