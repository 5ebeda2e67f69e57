#include "host/core/flow/functions/rerun_plan.hpp"

#include <algorithm>
#include <charconv>
#include <limits>
#include <optional>
#include <utility>
#include <vector>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/flow_residue.hpp"
#include "host/core/flow/functions/function_record.hpp"
#include "host/core/flow/functions/kept_history.hpp"
#include "host/core/flow/functions/operation.hpp"
#include "host/core/flow/functions/operation_effects.hpp"
#include "host/core/flow/resume/work_effects.hpp"
#include "host/core/flow/unseen_events.hpp"
#include "host/core/rules/admission_rules.hpp"
#include "host/core/rules/wait_rules.hpp"
#include "model/codec.hpp"
#include "model/function_instance.hpp"

namespace stepd::flow {
namespace {

using engine::JobState;
using engine::Refused;
using engine::TurnMark;

constexpr std::size_t restarted_bytes_max = std::size_t{16} << 20U;
constexpr std::uint32_t no_place = std::numeric_limits<std::uint32_t>::max();

std::optional<std::uint32_t> whole_number_in(std::string_view text) {
  std::uint32_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  const bool is_valid = error == std::errc{} && end == text.data() + text.size();
  return is_valid ? std::optional(number) : std::nullopt;
}

/// Returns the body without what it has inherited from the old job.
std::string restarted_body(engine::JobDefinition body, std::optional<engine::Origin> origin = {}) {
  body.origin = std::move(origin);
  if (!engine::has_timeout(body)) body.deadline.reset();
  body.admission = engine::admission_of_derived(body);
  body.parent.reset();
  body.trace.reset();
  body.key_root.clear();
  if (body.enclosure) body.enclosure->catches = {{.in_doubt = true}};
  return engine::encode(body);
}

/// The new result has the time of the result `timed_like`.
std::string result_without_output(std::uint32_t number, std::string_view state,
                                  std::string_view timed_like) {
  return R"({"operation":)" + std::to_string(number) + R"(,"state":)" + text::in_quotes(state) +
         R"(,"at_ms":)" + std::string(text::child(timed_like, "at_ms")) + '}';
}

/// An operation in the old job's history. Places count the function's results from 1.
struct PastOperation {
  std::string operation{};  // See ChildLine.
  bool is_discarded = false;
  std::uint32_t success_place = no_place;
  std::uint32_t end_place = no_place;  // It has failed, or was cancelled or undone.

  [[nodiscard]] std::uint32_t first_place() const { return std::min(success_place, end_place); }
};

class RerunPlan {
 public:
  RerunPlan(storage::Reader& reader, const JobState& job, engine::StepIndex step)
      : reader_(reader), job_(job), step_(step) {}

  engine::KeptOperations from(std::uint32_t target) && {
    read_history();
    if (target >= past_.size()) {
      throw RerunRefused(
          "its function has started " + std::to_string(past_.size()) +
              " operations in this job, numbered from 0; name one of those, or rerun from " +
              step_id(),
          Refused::Why::not_found);
    }
    cut_before_turn_of(target);
    keep_until_cut();
    check_operations_beside(target);
    return kept_operations_at_cut();
  }

  /// Repeats the last turn that has started work before the trouble, so that its code may have
  /// changed. If that work has an effect, the turn is kept, and its open operations are resumed.
  std::optional<engine::KeptOperations> resumed(const OperationPlanner& planner) && {
    planner_ = &planner;
    read_history();
    if (past_.empty()) {
      const engine::KeptOperations* earlier = kept_operations(*job_.definition, step_);
      return earlier != nullptr ? std::optional(*earlier) : std::nullopt;
    }
    const std::uint32_t trouble = first_result_to_replace();
    auto count = static_cast<std::uint32_t>(past_.size());
    for (; !job_of(count - 1) || turn_of(count - 1).results_after >= trouble; --count) {
      if (has_lasting_effect(count - 1)) refuse_work_after(trouble, named(count - 1));
    }
    cut_before_turn_of(count - 1);
    for (std::uint32_t number = cut_.operations; number < count; ++number) {
      if (!has_lasting_effect(number)) continue;
      cut_before_result(trouble);
      cut_.operations = count;
      break;
    }
    if (cut_.operations == 0) return std::nullopt;
    keep_until_cut();
    return kept_operations_at_cut();
  }

 private:
  void cut_before_turn_of(std::uint32_t target) {
    cut_ = turn_of(target);
    // A turn without results has only started a further portion of the turn before.
    while (cut_.operations != 0 && cut_.results_before == cut_.results_after) {
      cut_ = turn_of(cut_.operations - 1);
    }
  }

  /// Without a place, the cut is at the function's last checkpoint.
  void cut_before_result(std::uint32_t place) {
    cut_.results_after = std::min(place - 1, static_cast<std::uint32_t>(kept_.results.size()));
    cut_.results_before = cut_.results_after;
    cut_.patches = json_of_patches(state_.patches);
    for (std::uint32_t number = 0; number < past_.size() && place == no_place; ++number) {
      if (past_[number].is_discarded) cut_.discarded.push_back(number);
    }
  }

  /// Returns the place of the first success that was undone, or of the failure that the function
  /// has passed on. Mostly that failure has no place, because a failed turn saves no checkpoint.
  [[nodiscard]] std::uint32_t first_result_to_replace() const {
    const engine::Cause cause = job_.cause.value_or(engine::Cause{});
    const bool may_be_recorded =
        job_.cause && cause.step == step_ && !failed_iteration(reader_, job_, step_);
    std::uint32_t first = no_place;
    for (std::uint32_t number = 0; number < past_.size(); ++number) {
      const PastOperation& past = past_[number];
      if (past.is_discarded || past.first_place() >= first) continue;
      const JobState body = body_of(number);
      const bool is_replaced =
          body.cause ? may_be_recorded && body.cause->error.code == cause.error.code &&
                           cause.error.message.ends_with(body.cause->error.message)
                     : !planner_->effects(body).revoked.empty();
      if (is_replaced && !is_committed(reader_, body)) first = past.first_place();
    }
    return first;
  }

  [[nodiscard]] bool has_lasting_effect(std::uint32_t number) const {
    return job_of(number) && !planner_->effects(body_of(number)).lasting().empty();
  }

  [[noreturn]] void refuse_work_after(std::uint32_t place, const std::string& later) const {
    const std::uint32_t number =
        operation_of(text::child(kept_.results.at(place - 1), "operation"));
    throw RerunRefused(
        "the effect of " + later + " may stand, but it comes after " + named(number) +
        (past_[number].success_place == place ? ", which was undone" : ", which has failed") +
        "; to repeat both, rerun " +
        (job_.definition->enclosure ? "the whole job" : "from " + path(number)));
  }

  void keep_until_cut() {
    kept_.results.resize(std::min<std::size_t>(kept_.results.size(), cut_.results_after));
    for (std::uint32_t number = 0; number < cut_.operations; ++number) keep(number);
  }

  engine::KeptOperations kept_operations_at_cut() {
    kept_.started_at_ms = static_cast<std::uint64_t>(state_.started_at_ms);
    kept_.patches = cut_.patches;
    kept_.memo = memo();
    kept_.origins = origins();
    kept_.replayed = cut_.results_before;
    return {.step = step_,
            .count = cut_.operations,
            .relies_on = std::move(relies_on_),
            .history = kept_.stored()};
  }

  void read_history() {
    const storage::StepOfJob step{.job = job_.id, .step = step_};
    state_ = stored_state<FunctionState>(reader_, step).value_or(FunctionState{}).before_cancel();
    if (state_.operations == 0) return;
    state_.kept = kept_operations(*job_.definition, step_);
    if (state_.kept != nullptr) inherited_ = KeptHistory::from(*state_.kept).operations;
    const std::string history = history_json(reader_, step, state_);
    text::JsonCursor operations(text::child(history, "operations"));
    for (operations.open(); operations.more();) {
      const std::string_view json = operations.take();
      past_.push_back({.operation = string_field(json, "digest") + ' ' + string_field(json, "name"),
                       .is_discarded = text::child(json, "discarded") == "true"});
    }
    text::JsonCursor results(text::child(history, "results"));
    for (results.open(); results.more();) {
      const std::string& json = kept_.results.emplace_back(results.take());
      PastOperation& past = past_.at(operation_of(text::child(json, "operation")));
      const std::string state = string_field(json, "state");
      if (state == "returned") continue;
      (state == "succeeded" ? past.success_place : past.end_place) =
          static_cast<std::uint32_t>(kept_.results.size());
    }
  }

  /// An operation that was held until the function's end has no job.
  [[nodiscard]] std::optional<engine::JobId> job_of(std::uint32_t number) const {
    if (number < inherited_.size() && inherited_[number].restart.empty())
      return inherited_[number].job;
    const auto child = reader_.child(job_.id, {.step = step_, .key = std::to_string(number)});
    if (!child || child->operation != past_[number].operation) return std::nullopt;
    return child->job;
  }

  [[nodiscard]] JobState body_of(std::uint32_t number) const {
    const auto id = job_of(number);
    const auto loaded = id ? reader_.find(*id) : std::nullopt;
    if (loaded && !loaded->imported_at) return engine::fold(*loaded);
    throw RerunRefused(named(number) + (id ? " has been removed" : " never began") +
                       "; rerun from an earlier operation, or from " + step_id());
  }

  /// Release 1.0 has not marked its turns. They are evident while one operation follows another.
  [[nodiscard]] TurnMark turn_of(std::uint32_t target) const {
    const JobState body = body_of(target);
    const auto& enclosure = body.definition->enclosure;
    if (enclosure && enclosure->turn) return *enclosure->turn;
    engine::TimePoint idle_since;
    for (std::uint32_t number = 0; number <= target; ++number) {
      const JobState each = body_of(number);
      if (each.accepted_at < idle_since || (number != 0 && past_[number - 1].is_discarded)) {
        throw RerunRefused(
            "stepd 1.0 has not recorded the order of its parallel operations; rerun from " +
            path(number - 1) + " or earlier");
      }
      idle_since = each.last_at;
    }
    return {.operations = target,
            .results_before = target == 0 ? 0 : target - 1,
            .results_after = target,
            .patches = json_of_patches(state_.patches)};
  }

  void keep(std::uint32_t number) {
    const PastOperation& past = past_[number];
    const JobState body = body_of(number);
    KeptOperation kept{.operation = past.operation, .job = body.id};
    kept.is_discarded = std::ranges::count(cut_.discarded, number) != 0 ||
                        (past.is_discarded && past.end_place <= cut_.results_before);
    if (kept.is_discarded) {
      if (past.end_place > cut_.results_after) end_discarded(number);
    } else if (past.success_place <= cut_.results_after && has_returned_event(number, body)) {
      // The result keeps its place, because draws and origins are recorded by counts of results.
      std::string& result = kept_.results.at(past.success_place - 1);
      result = result_without_output(number, "returned", result);
      kept.restart = restarted_body(*body.definition);
    } else if (past.success_place <= cut_.results_after) {
      keep_success(number, body);
    } else if (past.end_place > cut_.results_after) {
      if (planner_ == nullptr) require_no_effect(number, body);
      kept.restart = planner_ != nullptr && has_lasting_effect(number)
                         ? restarted_body(*body.definition, planner_->resume(number, body))
                         : restarted_body(*body.definition);
    }
    restarted_bytes_ += kept.restart.size();
    if (restarted_bytes_ > restarted_bytes_max) {
      throw RerunRefused(
          "the operations that overlap it have more than 16 MiB; rerun from an operation before "
          "them");
    }
    kept_.operations.push_back(std::move(kept));
  }

  /// The old job has settled, so an operation that it had discarded is over by now.
  void end_discarded(std::uint32_t number) {
    const bool has_succeeded = past_[number].success_place <= cut_.results_after;
    const std::string last = kept_.results.empty()
                                 ? R"({"at_ms":)" + std::to_string(state_.started_at_ms) + '}'
                                 : kept_.results.back();
    kept_.results.push_back(
        result_without_output(number, has_succeeded ? "undone" : "cancelled", last));
  }

  /// Another job may take an event that the function has not read (E12), unless it names this job.
  /// Then only a resume gets it anew (J17).
  [[nodiscard]] bool has_returned_event(std::uint32_t number, const JobState& body) const {
    const auto taken = state_.unread.contains(number) ? event_of(body, 0) : std::nullopt;
    if (!taken) return false;
    const auto event = stored_event(reader_, job_.definition->tenant, *taken);
    if (event) return (!event->job || planner_ != nullptr) && has_lost_event(reader_, body, 0);
    // The last turn may have read the event, and has saved no checkpoint.
    const LastTurns last = last_turns(reader_, {job_.id, step_});
    if (!last.has_ended || state_.end || last.open.contains(number)) return true;
    if (job_.steps[step_].output.empty() && job_.backward) return false;
    throw RerunRefused(
        "the event of " + named(number) +
        " has expired, and may have returned unread before; rerun from that operation, or from " +
        step_id());
  }

  /// The store then keeps operators from undoing what the new job builds on (J5).
  void keep_success(std::uint32_t number, const JobState& body) {
    const bool is_compensable = effects_of(reader_, body).has_compensable;
    if (past_[number].is_discarded ||
        (is_compensable && (is_rolled_back(body) || reader_.undo_of(body.id)))) {
      throw RerunRefused(named(number) +
                         " comes before it and was undone; rerun from that operation, or rerun the "
                         "whole job (--again), which repeats its effects");
    }
    if (!is_compensable) return;
    relies_on_.push_back(body.id);
    const engine::JobId parent = parent_of(body);
    if (std::ranges::count(relies_on_, parent) == 0) relies_on_.push_back(parent);
  }

  /// Those that began after the target's result follow from it, and are meant to run again.
  void check_operations_beside(std::uint32_t target) const {
    const engine::TimePoint ended_at = body_of(target).last_at;
    for (std::uint32_t number = cut_.operations; number < past_.size(); ++number) {
      if (number == target || !job_of(number)) continue;
      const JobState body = body_of(number);
      const auto& enclosure = body.definition->enclosure;
      const bool is_later = enclosure && enclosure->turn
                                ? enclosure->turn->results_after >= past_[target].first_place()
                                : body.accepted_at >= ended_at;
      if (is_later) return;
      require_no_effect(number, body);
    }
  }

  void require_no_effect(std::uint32_t number, const JobState& body) const {
    const OperationEffects effects = effects_of(reader_, body);
    if (!effects.has_lasting && (!effects.has_compensable || is_undone(body))) return;
    throw RerunRefused(named(number) + " overlaps it and would run again, but " +
                       (body.backward ? "may have left an effect" : "its effect stands") +
                       "; to repeat both, rerun from an operation before them, or from " +
                       step_id());
  }

  [[nodiscard]] bool is_undone(const JobState& body) const {
    const auto undo = reader_.undo_of(body.id);
    const auto loaded = undo ? reader_.find(*undo) : std::nullopt;
    return is_rolled_back(body) || (loaded && loaded->head.word == engine::JobWord::compensated);
  }

  /// This is also true if an operator has resolved the function's compensation, without any undo.
  [[nodiscard]] bool is_rolled_back(const JobState& body) const {
    return parent_of(body) == job_.id &&
           std::holds_alternative<engine::Compensated>(job_.steps[step_].condition) &&
           !is_committed(reader_, body);
  }

  [[nodiscard]] static engine::JobId parent_of(const JobState& body) {
    return body.definition->parent.value_or(engine::ParentLink{}).job;
  }

  /// Leaves out what the SDK has noted about results and draws that are not kept.
  [[nodiscard]] std::string memo() const {
    if (state_.memo.empty()) return {};
    std::string json;
    text::JsonCursor cursor(state_.memo.view());
    for (cursor.open(); cursor.more();) {
      const std::string name = text::unquoted(cursor.key());
      const std::string_view value = cursor.take();
      const auto number = whole_number_in(std::string_view(name).substr(name.rfind('/') + 1));
      if (number && (*number >= past_.size() || past_[*number].first_place() > cut_.results_after))
        continue;
      if (name == "draws" && whole_number_in(text::child(value, "results")) > cut_.results_before)
        continue;
      json.append(json.empty() ? "{" : ",").append(text::in_quotes(name)).append(":") += value;
    }
    return json.empty() ? json : json + '}';
  }

  /// An instance's repeated turn may have replied with a random draw, which must not change (I19).
  /// Only work that the turn starts again needs new draws.
  [[nodiscard]] bool keeps_draws_of_cut_turn() const {
    if (engine::function_instance_of(*job_.definition) == nullptr) return false;
    for (std::uint32_t number = cut_.operations; number < past_.size() && job_of(number);
         ++number) {
      if (turn_of(number).results_after != cut_.results_after) break;
      if (!std::ranges::all_of(body_of(number).definition->steps, engine::is_wait)) return false;
    }
    return true;
  }

  [[nodiscard]] std::string origins() const {
    const std::uint32_t results =
        keeps_draws_of_cut_turn() ? cut_.results_after : cut_.results_before;
    std::vector<RerunOrigin> all = state_.origins;
    all.push_back({results, state_.key, engine::to_text(job_.id)});
    const auto last = std::ranges::find_if(
        all, [results](const RerunOrigin& each) { return each.results >= results; });
    last->results = results;
    return json_of_origins({all.begin(), last + 1});
  }

  [[nodiscard]] const std::string& step_id() const { return job_.definition->steps[step_].id; }
  [[nodiscard]] std::string path(std::uint32_t number) const {
    return step_id() + '[' + std::to_string(number) + ']';
  }
  [[nodiscard]] std::string named(std::uint32_t number) const {
    return "operation " + text::in_quotes(operation_name(past_[number].operation)) + " (" +
           path(number) + ")";
  }

  storage::Reader& reader_;
  const JobState& job_;
  const engine::StepIndex step_;
  const OperationPlanner* planner_ = nullptr;  // Only a resume has one.
  FunctionState state_;
  std::vector<KeptOperation> inherited_;  // The old job has kept these from a still older one.
  std::vector<PastOperation> past_;
  TurnMark cut_;
  KeptHistory kept_;
  std::vector<engine::JobId> relies_on_;
  std::size_t restarted_bytes_ = 0;
};

}  // namespace

std::variant<engine::KeptOperations, Refused> plan_rerun(storage::Reader& reader,
                                                         const JobState& job,
                                                         const std::string& from) try {
  const std::size_t bracket = from.find('[');
  const std::string id = from.substr(0, bracket);
  const auto step = engine::find_step(*job.definition, id);
  if (!step) throw RerunRefused("it has no step " + text::in_quotes(id), Refused::Why::not_found);
  const auto number = whole_number_in(from.substr(bracket + 1, from.size() - bracket - 2));
  if (!number || !from.ends_with(']') || !engine::is_function(job, *step)) {
    throw RerunRefused(
        "a rerun begins at a step of the job, or at an operation of such a step that is a workflow "
        "function; rerun from " +
            id + (engine::is_function(job, *step) ? "[NUMBER]" : ""),
        Refused::Why::invalid);
  }
  return RerunPlan(reader, job, *step).from(*number);
} catch (const RerunRefused& refused) {
  const std::string id = engine::to_text(job.id);
  return Refused{.why = refused.why,
                 .message = "job " + id + " cannot be rerun from " + text::in_quotes(from) + ": " +
                            refused.what(),
                 .hints = {{"show_job", id}}};
}

std::optional<engine::KeptOperations> plan_resumed_function(storage::Reader& reader,
                                                            const JobState& job,
                                                            engine::StepIndex step,
                                                            const OperationPlanner& planner) {
  return RerunPlan(reader, job, step).resumed(planner);
}

}  // namespace stepd::flow
