#include <algorithm>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "host/core/flow/child_undo.hpp"
#include "host/core/flow/flow_residue.hpp"
#include "host/core/flow/flow_step.hpp"
#include "host/core/flow/functions/function_record.hpp"
#include "host/core/flow/spawn_size.hpp"
#include "host/core/flow/states.hpp"
#include "host/core/rules/derived_job.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "model/codec.hpp"
#include "storage/pages.hpp"

namespace stepd::flow {
namespace {

using engine::Outcome;
using engine::OutcomeKind;

bool has_compensated_child(storage::Reader& reader, storage::StepOfJob step);

/// The end state does not always tell. A child that is stopped while it runs ends `cancelled`, and
/// the undo of a function ends `compensated`, whether or not they undo an effect.
bool was_compensated(storage::Reader& reader, const storage::ChildLine& child) try {
  if (!child.outcome) return false;
  const bool is_compensated = child.outcome->word == engine::JobWord::compensated;
  const bool is_undo = is_compensated && engine::is_name_of_undo(child.key);
  if (!is_undo && child.outcome->word != engine::JobWord::cancelled) return is_compensated;
  const auto loaded = reader.find(child.job);
  if (!loaded) return is_compensated;
  const engine::JobState job = engine::fold(*loaded);
  const auto undone = engine::undone_job(*job.definition);
  for (engine::StepIndex step = 0; step < job.steps.size(); ++step) {
    if (!std::holds_alternative<engine::Compensated>(job.steps[step].condition)) continue;
    if (!is_undo) {
      if (job.steps[step].effect != engine::Effect::none) return true;
    } else if (!engine::is_function(job, step) || has_compensated_child(reader, {job.id, step}) ||
               (undone && has_compensated_child(reader, {*undone, step}))) {
      return true;
    }
  }
  return false;
} catch (const engine::UnreadableRecord&) {
  return false;  // Only the name of the end state depends on this, so the rollback goes on.
}

bool has_compensated_child(storage::Reader& reader, storage::StepOfJob step) {
  constexpr std::size_t page = 32;  // Each child comes with its output.
  for (std::uint32_t after = 0;;) {
    const auto children = reader.settled_children(step.job, step.step, after, page);
    for (const storage::ChildLine& child : children) {
      after = child.number;
      if (was_compensated(reader, child)) return true;
    }
    if (children.size() < page) return false;
  }
}

/// Returns how many of the first settled children the function had seen when it started this one.
/// Release 1.0 has not recorded that, so its operations count as consecutive.
std::uint32_t results_before(storage::Reader& reader, const FunctionState& function,
                             const storage::ChildLine& child) {
  const auto loaded = reader.find(child.job);
  const auto body = loaded ? engine::fold(*loaded).definition : nullptr;
  if (!body || !body->enclosure || !body->enclosure->turn) return child.number - 1;
  const std::uint32_t places = body->enclosure->turn->results_after - function.kept_results;
  std::uint32_t count = places;
  for (const MovedResult& moved : function.moved) {
    if (moved.place <= places) count = std::max(count, moved.number);
  }
  return count;
}

/// Undoes the children that have succeeded, the last iteration first, `parallel` at a time (F7,
/// B6). A function's operation waits for the undos of those that were started after its result
/// (H4). All children have settled before it begins (W3). What a function has committed stays
/// (H15).
class Rollback {
 public:
  explicit Rollback(const FlowCall& call)
      : call_(call),
        parallel_(is_function() ? engine::flow_limits::parallel_max : call.numbers().parallel) {}

  Outcome outcome() && {
    if (is_function()) function_ = load_state<FunctionState>(call_).value_or(FunctionState{});
    auto saved = load_state<RollbackState>(call_);
    if (saved && saved->job == call_.request.id.job) {
      state_ = *std::move(saved);
    } else {
      state_.job = call_.request.id.job;
      const auto executed = load_state<Progress>(call_).value_or(Progress{});
      state_.remaining = is_function() ? settled_beyond(executed.seen) : executed.index + 1;
      if (!call_.request.executed_in) state_.seen = executed.seen;
    }
    if (auto unfinished = sweep()) return *std::move(unfinished);
    // What earlier calls found left, an operator may have undone since.
    state_.remaining = std::exchange(state_.left_below, 0);
    left_.clear();
    if (auto unfinished = sweep()) return *std::move(unfinished);
    call_.assert_that(spawns_.empty(), "a rollback that ends starts no undo");
    if (left_.empty() && is_function_without_effect()) return {.no_effect = true};
    if (left_.empty()) return {};
    const std::string others =
        left_.size() == 1 ? "" : " and " + std::to_string(left_.size() - 1) + " more";
    return {.kind = OutcomeKind::failed,
            .error = {std::string(engine::effect_left_code),
                      "an effect was left by job " + engine::to_text(left_.front()) + others}};
  }

 private:
  enum class Undo : std::uint8_t { done, under_way, foreign, impossible };

  [[nodiscard]] bool is_function() const { return !call_.step().flow; }

  /// Returns how many children of the executed step have settled, which are at least `count`.
  [[nodiscard]] std::uint32_t settled_beyond(std::uint32_t count) const {
    constexpr std::size_t page = 32;  // Each child comes with its output.
    while (true) {
      const auto more =
          call_.reader.settled_children(call_.parent(), call_.request.step_index, count, page);
      if (more.empty()) return count;
      count = more.back().number;
    }
  }

  /// Whether a function is a saga shows only now: no operation of this one was compensated (C6).
  [[nodiscard]] bool is_function_without_effect() const {
    if (!is_function() || call_.request.executed_in) return false;
    return !has_compensated_child(call_.reader,
                                  {.job = call_.parent(), .step = call_.request.step_index});
  }

  [[nodiscard]] std::string key_of(std::uint32_t index) const {
    return key_to_undo(call_.reader, {.job = call_.parent(), .step = call_.request.step_index},
                       call_.branch(), index);
  }

  /// Absent once every iteration is undone or has left its effect.
  std::optional<Outcome> sweep() {
    std::uint32_t next = state_.open.empty() ? state_.remaining : state_.unvisited;
    for (const std::uint32_t index : open_with_news()) {
      if (auto outcome = advance(index)) return outcome;
    }
    std::size_t bytes = 0;
    std::uint32_t held = 0;  // So many of the first children wait for an open undo.
    for (const auto& open : state_.open) held = std::max(held, held_by(open.first));
    while (next > held && bytes <= started_bytes_max && state_.open.size() < parallel_) {
      const std::size_t started = spawns_.size();
      if (auto outcome = advance(--next)) return outcome;
      held = std::max(held, held_by(next));
      if (parallel_ > 1 && spawns_.size() != started) bytes += spawn_bytes(spawns_.back());
    }
    if (state_.open.empty()) return std::nullopt;
    state_.remaining = state_.open.rbegin()->first + 1;
    state_.unvisited = next;
    engine::Wait wait = next_wait();
    if (bytes > started_bytes_max) wait.due = engine::Due{.at = call_.now};
    return suspend_flow(call_, state_.stored(), wait, std::move(spawns_));
  }

  [[nodiscard]] std::uint32_t held_by(std::uint32_t index) const {
    if (!is_function() || !state_.open.contains(index)) return 0;
    const auto known = state_.depends_on.find(index);
    return known == state_.depends_on.end() ? index : known->second;
  }

  [[nodiscard]] std::optional<storage::ChildLine> executed_child(std::string key) const {
    return call_.reader.child(call_.parent(), {call_.request.step_index, std::move(key)});
  }

  /// Returns the iteration to which the undo with this key belongs.
  [[nodiscard]] std::uint32_t index_of(std::string_view undo) const {
    if (!is_function()) return call_.branch().is_loop() ? operation_of(undo) : 0;
    const auto child = executed_child(std::to_string(operation_of(undo)));
    return child ? child->number - 1 : 0;
  }

  /// The open iterations whose undo may have settled, the last one first. The settled children are
  /// counted before any undo is read, so one that settles in between still ends the next wait.
  std::vector<std::uint32_t> open_with_news() {
    constexpr std::size_t page = storage::lines_per_read;
    std::set<std::uint32_t> settled;
    for (std::size_t count = page; count == page;) {
      const auto children = call_.reader.settled_children(
          call_.request.id.job, call_.request.step_index, state_.seen, page);
      count = children.size();
      for (const storage::ChildLine& child : children) {
        state_.seen = child.number;
        if (engine::is_name_of_undo(child.key)) settled.insert(index_of(child.key));
      }
    }
    std::vector<std::uint32_t> indexes;
    for (const auto& [index, undo] : state_.open) {
      if (undo == OpenUndo::foreign || !call_.request.children_open || settled.contains(index)) {
        indexes.push_back(index);
      }
    }
    std::ranges::reverse(indexes);
    return indexes;
  }

  /// Undoes the iteration's handler and then its body. Returns an outcome if the call must end.
  std::optional<Outcome> advance(std::uint32_t index) {
    if (call_.stop.stop_requested()) return Outcome{.kind = OutcomeKind::cancelled};
    const engine::Branch& branch = call_.branch();
    const std::size_t left_before = left_.size();
    const std::string key = key_of(index);
    Undo undo = branch.handlers.empty() ? Undo::done : undo_of(handler_key(branch, index));
    if (undo == Undo::done) undo = undo_of(key);
    if (undo == Undo::impossible) {
      return Outcome{.kind = OutcomeKind::failed, .error = {"undo_refused", obstacle_}};
    }
    if (left_.size() != left_before) {
      state_.left_below = std::max(state_.left_below, index + 1);
    }
    if (undo == Undo::done) {
      state_.open.erase(index);
      state_.depends_on.erase(index);
      return std::nullopt;
    }
    state_.open[index] = undo == Undo::foreign ? OpenUndo::foreign : OpenUndo::own;
    if (is_function() && !state_.depends_on.contains(index)) {
      const auto child = executed_child(key);
      state_.depends_on[index] = child ? results_before(call_.reader, function_, *child) : index;
    }
    return std::nullopt;
  }

  /// The step waits for the next of its own undos to settle (B6), and polls the foreign ones.
  [[nodiscard]] engine::Wait next_wait() const {
    constexpr engine::Duration poll = std::chrono::seconds(1);
    engine::Wait wait;
    if (!spawns_.empty() || call_.request.children_open) {
      wait.children = engine::ChildWait{engine::ChildWait::Until::another_settled, state_.seen};
    }
    const auto is_foreign = [](const auto& open) { return open.second == OpenUndo::foreign; };
    if (!wait.children || std::ranges::any_of(state_.open, is_foreign)) {
      wait.due = engine::Due{call_.now + poll, poll};
    }
    return wait;
  }

  Undo undo_of(const std::string& key) {
    const storage::ChildPlace place{call_.request.step_index, key};
    const auto child = executed_child(key);
    if (!child || !child->outcome || function_.committed.covers(*child)) return Undo::done;
    if (child->outcome->word == engine::JobWord::failed) {
      if (residue_of(call_.reader, child->job).has_left) left_.push_back(child->job);
      return Undo::done;
    }
    plugin::CheckedUndo checked = check_undo(call_.reader, call_.request, key);
    if (std::holds_alternative<plugin::NothingToUndo>(checked)) return Undo::done;
    if (auto* refusal = std::get_if<std::string>(&checked)) {
      obstacle_ = std::move(*refusal);
      return Undo::impossible;
    }
    if (auto* undo = std::get_if<std::shared_ptr<const engine::DerivedJob>>(&checked)) {
      spawns_.push_back({.key = engine::name_of_undo(key), .undo = std::move(*undo)});
      return Undo::under_way;
    }
    const auto undo = child_undo(call_.reader, call_.parent(), place);
    if (!undo || !undo->outcome) {
      const auto own = call_.reader.child(call_.request.id.job,
                                          {call_.request.step_index, engine::name_of_undo(key)});
      if (own && !own->outcome) return Undo::under_way;
      if (call_.awaits_undo) call_.awaits_undo(key);
      return Undo::foreign;
    }
    if (undo->outcome->word == engine::JobWord::compensated) return Undo::done;
    if (continue_undo(undo->job, key)) return Undo::under_way;
    left_.push_back(undo->job);
    return Undo::done;
  }

  /// The rerun of a failed undo reruns the failed undos of its children, each once.
  bool continue_undo(engine::JobId failed, const std::string& key) {
    const engine::CallRequest& request = call_.request;
    std::string name = engine::name_of_undo(key);
    if (!request.executed_in || call_.reader.child(request.id.job, {request.step_index, name})) {
      return false;
    }
    const auto loaded = call_.reader.find(failed);
    if (!loaded) return false;
    auto derived = engine::derive(engine::fold(*loaded),
                                  {.kind = engine::Verb::Kind::rerun,
                                   .reason = "the step that started it is compensated again",
                                   .request_id = engine::to_text(request.id.job) + "/" + key});
    auto* job = std::get_if<engine::DerivedJob>(&derived);
    if (!job) return false;
    spawns_.push_back({.key = std::move(name),
                       .undo = std::make_shared<const engine::DerivedJob>(std::move(*job))});
    return true;
  }

  const FlowCall& call_;
  const std::uint32_t parallel_;
  RollbackState state_;
  FunctionState function_;  // It stays empty for a loop or a race.
  std::vector<engine::Spawn> spawns_;
  std::vector<engine::JobId> left_;  // the jobs that have left an effect
  std::string obstacle_;
};

}  // namespace

Outcome compensate_flow(const FlowCall& call) { return Rollback(call).outcome(); }

}  // namespace stepd::flow
