#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/child_undo.hpp"
#include "host/core/flow/flow_iteration.hpp"
#include "host/core/flow/flow_residue.hpp"
#include "host/core/flow/overtaken_events.hpp"
#include "host/core/flow/result_order.hpp"
#include "host/core/rules/wait_rules.hpp"

namespace stepd::flow {
namespace {

using engine::JobWord;
using engine::Outcome;
using engine::OutcomeKind;

/// The definition or its arguments are wrong. Such a step may be the race's only time limit, so
/// the race does not go on without it.
bool is_bug(const engine::Error& error) {
  return error.code == "bad_arguments" || error.code == "unresolved_reference";
}

std::uint32_t racer_of(const storage::ChildLine& child) {
  const bool is_undo = engine::is_name_of_undo(child.key);
  return static_cast<std::uint32_t>(
      std::stoul(child.key.substr(is_undo ? engine::name_of_undo("").size() : 0)));
}

/// Runs the bodies of a `race` (G3).
class Race {
 public:
  explicit Race(const FlowCall& call)
      : call_(call),
        racers_(call.branch().racers),
        state_(load_state<RaceState>(call).value_or(RaceState{})),
        iterations_(call, state_.context) {}

  Outcome outcome() && { return iterations_.completed(decide()); }

 private:
  Outcome decide() {
    if (state_.started == 0) {
      start();
    } else if (auto early = take_settled()) {
      return *std::move(early);
    }
    if (state_.open.empty() && state_.output.empty()) {
      return {.kind = OutcomeKind::bad_answer,
              .error = {.code = "no_winner",
                        .message = "every step of the race was skipped or has failed; resolve the "
                                   "race with an output, or abandon it"}};
    }
    if (state_.open.empty()) return {.output = state_.output};
    const engine::ChildWait wait{.until = engine::ChildWait::Until::another_settled,
                                 .seen = state_.seen};
    Outcome outcome = iterations_.suspend(state_, {.children = wait}, std::move(spawns_));
    if (!discarded_.empty()) outcome.flow.ensure().discarded = std::move(discarded_);
    return outcome;
  }

  /// A body of a race is an inline job without a timeout of its own, so it can always start.
  void start() {
    for (; state_.started < racers_.size(); ++state_.started) {
      Iteration::State state = iterations_.state_of({.index = state_.started, .is_new = true});
      engine::Spawn& spawn = spawns_.emplace_back(std::get<Iteration::ToStart>(state).spawn);
      state_.open.insert(static_cast<std::uint32_t>(std::stoul(spawn.key)));
    }
  }

  /// Returns the step's outcome if it fails, or if it cannot tell yet which body was first (E13).
  std::optional<Outcome> take_settled() {
    StepChildren& children = iterations_.children();
    if (!state_.output.empty() || call_.simulates_waits || !contains_wait(call_.step())) {
      for (const auto& child : children.settled(state_.seen, state_.open.size())) {
        if (auto failed = take(child)) return failed;
      }
      return std::nullopt;
    }
    const Contenders contenders{
        .includes = [this](const storage::ChildLine& child) { return has_waits(child); },
        .unsettled =
            [this](engine::TimePoint /*now*/) {
              return call_.reader.unsettled_children(call_.parent(), call_.request.step_index);
            }};
    const OrderedResults results = results_in_order(call_, state_.seen, contenders);
    if (results.hold) return iterations_.suspend(state_, *results.hold);
    for (const std::uint32_t number : results.numbers) {
      if (auto failed = take(StepChildren(call_).settled(number - 1, 1).at(0))) return failed;
    }
    return std::nullopt;
  }

  [[nodiscard]] bool has_waits(const storage::ChildLine& child) const {
    return !engine::is_name_of_undo(child.key) && contains_wait(*racers_.at(racer_of(child)).job);
  }

  std::optional<Outcome> take(const storage::ChildLine& child) {
    state_.seen = std::max(state_.seen, child.number);
    iterations_.note_hidden_effect(child);
    const bool is_undo = engine::is_name_of_undo(child.key);
    const std::uint32_t index = racer_of(child);
    state_.open.erase(index);
    const engine::ChildOutcome outcome = child.outcome.value_or(engine::ChildOutcome{});
    if (outcome.word == JobWord::failed &&
        (is_undo || residue_of(call_.reader, child.job).has_left)) {
      return effect_left(index, child.job);
    }
    if (is_undo) return std::nullopt;
    const bool has_succeeded = outcome.word == JobWord::succeeded;
    const bool is_open = state_.output.empty();
    if (has_succeeded && is_open && !was_skipped(call_.reader, child.job)) {
      win(index, outcome.output);
      note_overtaken_events(child);
      return std::nullopt;
    }
    if (has_waits(child)) iterations_.unseen_events().add_body(child.job);
    if (has_succeeded) return undo(index, child.key);
    if (is_open && (state_.open.empty() || is_bug(outcome.error))) return failure(index, child);
    return std::nullopt;
  }

  void win(std::uint32_t index, const text::JsonText& output) {
    call_.assert_that(state_.output.empty(), "a race has one winner");
    call_.assert_that(!state_.open.contains(index), "the winner of a race is not discarded");
    std::string json = R"({"winner":)" + text::in_quotes(name_of(index)) + R"(,"output":)";
    state_.output = text::JsonText(json.append(output.empty() ? "null" : output.view()) + '}');
    for (const std::uint32_t loser : state_.open) {
      discarded_.push_back(body_key(call_.branch(), loser));
    }
  }

  void note_overtaken_events(const storage::ChildLine& winner) const {
    if (call_.notices == nullptr || may_be_event(winner)) return;
    if (!std::ranges::all_of(racers_.at(racer_of(winner)).job->steps, engine::only_waits)) return;
    std::optional<engine::TimePoint> due;
    for (const std::uint32_t loser : state_.open) {
      if (!engine::may_wait(*racers_.at(loser).job)) continue;
      if (!due) due = end_by_timer(call_.reader, winner.job);
      if (!due) return;
      const auto child = call_.reader.child(
          call_.parent(),
          {.step = call_.request.step_index, .key = body_key(call_.branch(), loser)});
      if (child && note_overtaken_event(call_, child->job, name_of(loser), *due)) return;
    }
  }

  std::optional<Outcome> undo(std::uint32_t index, const std::string& key) {
    plugin::CheckedUndo checked = check_undo(call_.reader, call_.request, key);
    if (std::holds_alternative<plugin::NothingToUndo>(checked)) return std::nullopt;
    if (auto* job = std::get_if<std::shared_ptr<const engine::DerivedJob>>(&checked)) {
      spawns_.push_back({.key = engine::name_of_undo(key), .undo = std::move(*job)});
      state_.open.insert(index);
      return std::nullopt;
    }
    const auto* refusal = std::get_if<std::string>(&checked);
    return Outcome{
        .kind = OutcomeKind::failed,
        .error = {
            .code = "undo_refused",
            .message = refusal != nullptr ? *refusal : "another job undoes " + name_of(index)}};
  }

  [[nodiscard]] Outcome effect_left(std::uint32_t index, engine::JobId job) const {
    return {.kind = OutcomeKind::failed,
            .error = {.code = std::string(engine::effect_left_code),
                      .message = text::in_quotes(name_of(index)) + " (job " + engine::to_text(job) +
                                 ") has not won the race, but has left an effect"}};
  }

  /// `refused` says that the step as a whole has no effect, so that nothing is compensated.
  Outcome failure(std::uint32_t last, const storage::ChildLine& child) {
    bool is_clean = state_.open.empty();
    for (std::uint32_t index = 0; is_clean && index < racers_.size(); ++index) {
      const Iteration::State state = iterations_.state_of({.index = index});
      const auto* failed = std::get_if<Iteration::Failed>(&state);
      is_clean = failed != nullptr && failed->is_clean;
    }
    engine::Error error = child.outcome.value_or(engine::ChildOutcome{}).error;
    error.message.insert(
        0, (is_bug(error) ? "in the race's step " : "every step of the race has failed, last ") +
               text::in_quotes(name_of(last)) + (error.message.empty() ? "" : ": "));
    Outcome outcome{.kind = is_clean ? OutcomeKind::refused : OutcomeKind::failed,
                    .error = std::move(error)};
    outcome.flow.ensure().failed_type = failed_type_in(call_.reader, child.job);
    return outcome;
  }

  [[nodiscard]] const std::string& name_of(std::uint32_t index) const {
    return racers_.at(index).job->name;
  }

  const FlowCall& call_;
  const std::vector<engine::Body>& racers_;
  RaceState state_;
  Iterations iterations_;
  std::vector<engine::Spawn> spawns_;
  std::vector<std::string> discarded_;
};

}  // namespace

Outcome execute_race(const FlowCall& call) { return Race(call).outcome(); }

}  // namespace stepd::flow
