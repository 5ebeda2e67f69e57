#include "host/core/flow/result_order.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

#include "host/core/flow/functions/function_record.hpp"
#include "host/core/flow/states.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/wait_rules.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "model/quota.hpp"
#include "storage/pages.hpp"

namespace stepd::flow {
namespace {

using engine::not_occurred;
using engine::Occurrence;
using engine::possibly_past;

/// Returns when a timer ends that has not fired. If the wall clock has leapt ahead since its span
/// began, only the job's head knows that (T1).
Occurrence after_leaps(engine::TimePoint due, const engine::JobHead& head) {
  return {.at = head.wait > engine::Duration::zero() ? std::max(due, head.due.value_or(due)) : due};
}

/// Finds when a body has ended, or the earliest time at which it can end. Waits count from their
/// event or time, and all other work from when it was recorded.
class EndFinder {
 public:
  /// With the `timeout` of a job above, a result tells only on which side of that the end lies.
  explicit EndFinder(storage::Reader& reader, std::optional<engine::TimePoint> timeout = {})
      : reader_(reader), timeout_(timeout) {}

  Occurrence of_job(engine::JobId id) try {
    if (jobs_left_ == 0) return not_occurred;
    --jobs_left_;
    const auto loaded = reader_.find(id);
    if (!loaded) return not_occurred;
    std::vector<Occurrence> last_moves;
    const auto note = [&last_moves](const engine::JobState& job, const engine::JournalRow& row) {
      last_moves.resize(job.steps.size(), possibly_past);
      for (const engine::Entry& entry : row.entries) {
        if (const auto* move = std::get_if<engine::StepMoved>(&entry)) {
          last_moves[move->step] = {.at = row.at};
        }
      }
    };
    const engine::JobState job = engine::fold(*loaded, note);
    if (timeout_ && has_missed_outer_timeout(job)) return not_occurred;
    if (job.settled && job.last_at <= timeout_) return {.at = job.last_at};
    const bool has_work = !std::ranges::all_of(job.definition->steps, engine::only_waits);
    const std::string& needs = loaded->head.needs;
    const bool lacks_type = !needs.empty() && needs != engine::quota_need &&
                            !(enforces_timeout(job) && engine::has_any_bodies(job));
    const bool is_held_up =
        job.gate || job.quarantine || job.has_own_pause || lacks_type || (job.backward && has_work);
    if (!job.settled && is_held_up) return not_occurred;
    Occurrence end = possibly_past;
    for (engine::StepIndex step = 0; step < job.steps.size() && end != not_occurred; ++step) {
      const Occurrence moved = last_moves.at(step);
      const bool has_ended = moved != possibly_past && !job.progress.active.contains(step);
      const bool is_timely = has_ended && moved.at <= timeout_;
      end = std::max(end, is_timely ? moved : of_step(job, step, *loaded).value_or(moved));
    }
    const auto deadline = engine::deadline_of(job);
    if (has_work || !deadline || !engine::may_time_out(job)) return end;
    if (job.deadline_passed) return std::min(end, Occurrence{.at = *deadline});
    return std::min(end, after_leaps(*deadline, loaded->head));
  } catch (const engine::UnreadableRecord&) {
    return not_occurred;  // The job reports its own damage.
  }

  /// A race ends with its first success, and any other step with its last body.
  Occurrence of_bodies(const engine::JobState& job, engine::StepIndex step) {
    constexpr std::size_t page = storage::lines_per_read;
    const bool is_race = !engine::branch_in(job, step).racers.empty();
    std::optional<Occurrence> first;
    Occurrence last = possibly_past;
    for (storage::ChildPlace after{.step = step, .key = ""}; is_race || last != not_occurred;) {
      const auto children = reader_.children(job.id, after, page);
      for (const storage::ChildLine& child : children) {
        if (child.step != step) break;
        after.key = child.key;
        const Occurrence end = of_job(child.job);
        last = std::max(last, end);
        if (is_race && may_win(child)) first = std::min(end, first.value_or(end));
      }
      if (children.size() < page || children.back().step != step) break;
    }
    return first.value_or(last);
  }

 private:
  static bool has_missed_outer_timeout(const engine::JobState& job) {
    return engine::has_inherited_timeout(*job.definition) && job.cause &&
           job.cause->kind == engine::Cause::Kind::deadline;
  }

  /// The job times out by itself if one of its functions is too late for `timeout_`.
  [[nodiscard]] bool enforces_timeout(const engine::JobState& job) const {
    return timeout_ && engine::may_time_out(job) && !job.backward &&
           (engine::has_inherited_timeout(*job.definition) || engine::deadline_of(job) <= timeout_);
  }

  bool may_win(const storage::ChildLine& racer) {
    if (!racer.outcome) return true;
    return racer.outcome->word == engine::JobWord::succeeded && !was_skipped(reader_, racer.job);
  }

  /// Absent: the step has ended with its last move.
  std::optional<Occurrence> of_step(const engine::JobState& job, engine::StepIndex step,
                                    const engine::LoadedJob& loaded) {
    const engine::StepDefinition& definition = job.definition->steps[step];
    const engine::StepState& state = job.steps[step];
    if (state.choice && !state.choice->branch) return possibly_past;
    if (std::holds_alternative<engine::Pending>(state.condition)) {
      return only_waits(definition) ? possibly_past : not_occurred;
    }
    if (std::holds_alternative<engine::Parked>(state.condition)) return not_occurred;
    if (std::holds_alternative<engine::Skipped>(state.condition)) return std::nullopt;
    if (is_wait(definition)) {
      const auto given = std::ranges::find(loaded.mail.posts, step, &engine::GivenEvent::step);
      std::optional<Occurrence> end = end_of_wait(job, step);
      const bool is_timer = end && *end == Occurrence{.at = end->at};
      if (is_timer && std::holds_alternative<engine::Suspended>(state.condition)) {
        end = after_leaps(end->at, loaded.head);
      }
      if (given == loaded.mail.posts.end() || !end) return end;
      return std::min(*end, Occurrence{.at = given->event.at, .event = given->event.number.value});
    }
    if (engine::is_function(job, step) && enforces_timeout(job)) return possibly_past;
    if (timeout_ && may_end_by_wait(definition)) return of_bodies(job, step);
    if (definition.flow) {
      const bool ends_with_bodies = !engine::branch_in(job, step).until;
      if (only_waits(definition) || (ends_with_bodies && contains_wait(definition))) {
        return of_bodies(job, step);
      }
    }
    return job.progress.active.contains(step) ? std::optional(not_occurred) : std::nullopt;
  }

  storage::Reader& reader_;
  std::optional<engine::TimePoint> timeout_;
  std::size_t jobs_left_ = 300;  // A larger tree counts when it settles.
};

/// Of the waits that end at one instant, the one that was started first goes first.
using ResultRank = std::pair<Occurrence, engine::JobId>;

engine::TimePoint settling_time(const storage::ChildLine& child) {
  if (child.damaged || !child.outcome) throw engine::damage_of(child);
  return child.outcome->settled_at.value_or(engine::TimePoint{});
}

/// Children that are no contenders keep the order of their numbers, whatever the clocks say.
std::vector<ResultRank> ranks_of(storage::Reader& reader, const Contenders& contenders,
                                 const std::vector<storage::ChildLine>& children) {
  std::vector<ResultRank> ranks;
  Occurrence settled;
  for (const storage::ChildLine& child : children) {
    settled.at = std::max(settled.at, settling_time(child));
    const Occurrence end =
        contenders.includes(child) ? EndFinder(reader).of_job(child.job) : settled;
    const bool is_earlier = end != possibly_past && end < settled;
    ranks.push_back(is_earlier ? ResultRank{end, child.job} : ResultRank{settled, {}});
  }
  return ranks;
}

/// Returns the children that have settled after the first `seen`, without their outputs.
std::vector<storage::ChildLine> settled_after(const FlowCall& call, std::uint32_t seen) {
  constexpr std::size_t page = storage::lines_per_read;
  std::vector<storage::ChildLine> all;
  for (std::size_t count = page; count == page;) {
    auto lines = call.reader.settled_children(call.parent(), call.request.step_index, seen, page);
    count = lines.size();
    for (storage::ChildLine& child : lines) {
      seen = child.number;
      if (child.outcome) child.outcome->output = {};
      all.push_back(std::move(child));
    }
  }
  return all;
}

/// Nothing wakes the step if a wait finds that it has to wait, so the step looks again.
engine::Due next_look(engine::TimePoint now, engine::TimePoint since) {
  const auto pause = std::clamp<engine::Duration>(now - since, std::chrono::milliseconds(20),
                                                  std::chrono::seconds(1));
  return {.at = now + pause, .span = pause};
}

/// A step that waits only for discarded bodies, which may be parked for long, is woken by them.
engine::Due rare_look(engine::TimePoint now) {
  constexpr engine::Duration rarely = std::chrono::hours(1);
  return {.at = now + rarely, .span = rarely};
}

/// Work that has ended in time gives a function no overtime, so an absent worker still times out.
bool may_have_waited_in_time(const FlowCall& call, engine::JobId operation,
                             engine::TimePoint limit) try {
  const auto loaded = call.reader.find(operation);
  return loaded && may_wait(*engine::fold(*loaded).definition) &&
         EndFinder(call.reader, limit).of_job(operation).at <= limit;
} catch (const engine::UnreadableRecord&) {
  return false;
}

}  // namespace

std::vector<storage::ChildLine> untaken_results(const FlowCall& call, const FunctionState& state) {
  const std::vector<std::uint32_t> singles = state.single_results();
  auto children = settled_after(call, singles.empty() ? state.seen : std::ranges::min(singles) - 1);
  std::erase_if(children, [&](const storage::ChildLine& child) {
    return child.number <= state.singly_until && std::ranges::count(singles, child.number) == 0;
  });
  return children;
}

bool was_skipped(storage::Reader& reader, engine::JobId body) {
  const auto loaded = reader.find(body);
  if (!loaded) return false;
  const engine::JobState job = engine::fold(*loaded);
  bool has_skip = false;
  for (engine::StepIndex step = 0; step < job.steps.size(); ++step) {
    const engine::StepState& state = job.steps[step];
    const engine::StepDefinition& definition = job.definition->steps[step];
    if (definition.is_finally || (state.choice && !state.choice->branch)) continue;
    if (std::holds_alternative<engine::Skipped>(state.condition)) {
      if (!state.output.empty()) return false;
    } else {
      const auto inner = definition.flow ? reader.child(body, {step, "body"}) : std::nullopt;
      if (!inner || !was_skipped(reader, inner->job)) return false;
    }
    has_skip = true;
  }
  return has_skip;
}

bool may_be_event(const storage::ChildLine& child) {
  const std::string_view output = child.outcome ? child.outcome->output.view() : "";
  return output.starts_with(R"({"timed_out":false,"id":)") ||
         output.starts_with(R"({"timed_out":false,"events":)");
}

std::optional<engine::TimePoint> end_by_timer(storage::Reader& reader, engine::JobId body) {
  const Occurrence end = EndFinder(reader).of_job(body);
  const bool is_timer =
      end == Occurrence{.at = end.at} && end != possibly_past && end != not_occurred;
  return is_timer ? std::optional(end.at) : std::nullopt;
}

OrderedResults results_in_order(const FlowCall& call, std::uint32_t seen,
                                const Contenders& contenders) {
  const std::vector<storage::ChildLine> settled = settled_after(call, seen);
  if (settled.empty()) return {};
  const engine::TimePoint latest = settling_time(settled.back());
  std::vector<engine::JobId> rivals = contenders.unsettled(std::max(call.now, latest));
  // A body that has settled between the two readings is in neither.
  for (const storage::ChildLine& child : settled_after(call, settled.back().number)) {
    if (contenders.includes(child)) rivals.push_back(child.job);
  }
  if (settled.size() == 1 && rivals.empty()) return {.numbers = {seen + 1}, .times = {latest}};
  const std::vector<ResultRank> ranks = ranks_of(call.reader, contenders, settled);
  ResultRank horizon{not_occurred, {}};
  for (const engine::JobId rival : rivals) {
    if (horizon < ranks.front()) break;
    horizon = std::min(horizon, ResultRank{EndFinder(call.reader).of_job(rival), rival});
  }
  std::vector<std::uint32_t> numbers(settled.size());
  std::iota(numbers.begin(), numbers.end(), seen + 1);
  const auto rank_of = [&](std::uint32_t number) { return ranks[number - seen - 1]; };
  std::ranges::stable_sort(numbers, {}, rank_of);
  // A checkpoint counts the results that were taken, so their numbers must leave no gap.
  std::size_t count = 0;
  std::uint32_t highest = 0;
  for (std::size_t at = 0; at < numbers.size() && rank_of(numbers[at]) <= horizon; ++at) {
    highest = std::max(highest, numbers[at]);
    if (highest == seen + at + 1) count = at + 1;
  }
  numbers.resize(count);
  std::vector<engine::TimePoint> times(settled.size());
  std::ranges::transform(settled, times.begin(), settling_time);
  if (count != 0) return {.numbers = std::move(numbers), .times = std::move(times)};
  const engine::ChildWait next{.until = engine::ChildWait::Until::another_settled,
                               .seen = settled.back().number};
  return {.hold = engine::Wait{.due = next_look(call.now, latest), .children = next}};
}

engine::Outcome within_timeout(const FlowCall& call, engine::Outcome outcome) {
  const std::optional<engine::TimePoint>& limit = call.request.deadline;
  if (!limit || call.now < *limit || call.simulates_waits) return outcome;
  if (!engine::has_timeout(*call.request.flow_job) || !may_end_by_wait(call.step())) return outcome;
  const auto loaded = call.reader.find(call.request.id.job);
  if (!loaded) return outcome;
  const engine::JobState job = engine::fold(*loaded);
  if (!engine::may_time_out(job)) return outcome;
  if (EndFinder(call.reader, limit).of_bodies(job, call.request.step_index).at > *limit) {
    return missed_timeout();
  }
  if (!outcome.wait || outcome.wait->due) return outcome;
  const auto race = call.branch().racers.empty() ? std::nullopt : load_state<RaceState>(call);
  const bool is_won = race && !race->output.empty();
  outcome.wait->due = is_won ? rare_look(call.now) : next_look(call.now, *limit);
  return outcome;
}

engine::Outcome missed_timeout() {
  return {.kind = engine::OutcomeKind::suspended,
          .wait = engine::Wait{.key = std::string(engine::timed_out_code)}};
}

/// An operation that has inherited the timeout may notice it a moment before its function's job.
bool is_late_result(const FlowCall& call, const storage::ChildLine& child) {
  const std::optional<engine::TimePoint>& limit = call.request.deadline;
  if (!limit || call.simulates_waits || !child.outcome) return false;
  if (call.now < *limit && child.outcome->error.code != engine::timed_out_code) return false;
  // A body with a timeout has no pivot, so its definition tells whether it may time out.
  return engine::may_time_out(engine::fresh(call.request.id.job, call.request.flow_job)) &&
         EndFinder(call.reader, limit).of_job(child.job).at > *limit;
}

engine::Outcome check_overtime(const FlowCall& call) {
  const engine::TimePoint limit = call.request.deadline.value_or(call.now);
  const auto state = load_state<FunctionState>(call).value_or(FunctionState{});
  const auto is_discarded = [](const auto& open) {
    return open.second == OpenOperation::discarded;
  };
  const auto may_be_timely = [&](engine::JobId operation) {
    return may_have_waited_in_time(call, operation, limit);
  };
  // In this order, an operation that settles meanwhile is in at least one list.
  const auto unsettled = call.reader.unsettled_children(call.parent(), call.request.step_index);
  engine::ChildWait next{.until = engine::ChildWait::Until::another_settled, .seen = state.seen};
  for (const storage::ChildLine& child : untaken_results(call, state)) {
    next.seen = std::max({next.seen, state.singly_until, child.number});
    const auto open = state.open.find(operation_of(child.key));
    if ((open != state.open.end() && is_discarded(*open)) || may_be_timely(child.job)) {
      return {
          .kind = engine::OutcomeKind::suspended,
          .wait = engine::Wait{.due = engine::Due{.at = call.now, .span = engine::Duration(1)}}};
    }
  }
  const bool is_undecided = std::ranges::any_of(unsettled, may_be_timely);
  if (!is_undecided && std::ranges::none_of(state.open, is_discarded)) return missed_timeout();
  const engine::Due due = is_undecided ? next_look(call.now, limit) : rare_look(call.now);
  return {.kind = engine::OutcomeKind::suspended,
          .wait = engine::Wait{.due = due, .children = next}};
}

}  // namespace stepd::flow
