#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "host/core/engine/acceptance.hpp"
#include "host/core/engine/body_tally.hpp"
#include "host/core/engine/clock_leaps.hpp"
#include "host/core/engine/engine.hpp"
#include "host/core/engine/job_permits.hpp"
#include "host/core/engine/job_size.hpp"
#include "host/core/engine/job_timers.hpp"
#include "host/core/engine/tenant_table.hpp"
#include "host/core/engine/worker_slots.hpp"
#include "host/core/rules/admission_rules.hpp"
#include "host/core/rules/body_rules.hpp"
#include "host/core/rules/entry_assertions.hpp"
#include "host/core/rules/job_machine.hpp"
#include "host/core/rules/multi_wait.hpp"
#include "host/core/rules/request_rules.hpp"
#include "host/core/rules/row_trim.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "host/core/rules/wait_rules.hpp"
#include "model/notice.hpp"
#include "model/origin.hpp"
#include "model/tags.hpp"

namespace stepd::engine {

/// What a turn adds to one job, before it becomes a record.
struct Draft {
  Entries entries;
  std::vector<StepBlob> blobs;
  std::vector<EffectAction> effects;  // on the record
  std::set<StepIndex> waits;          // it has changed what is to be heard for these steps
  std::vector<EventNumber> taken;     // this and the next two as in Change
  std::vector<NewJob> children;
  std::vector<StepIndex> cancelled_children;
  std::vector<ParentLink> discarded;
  std::vector<ReturnedEvent> returned;
  std::vector<GivenUp> given_up;
  std::vector<SentMessage> messages;
  Rare<Observations> observed;
  Rare<InstanceEnd> instance_end;
  Rare<RequestEnd> request_end;
  Rare<FailedTypes> failed_types;
  Rare<ReplacementRecord> replacement;
  bool remove = false;

  /// There is nothing of the job's own to record.
  [[nodiscard]] bool empty() const { return entries.empty() && blobs.empty() && taken.empty(); }
};

/// A job has a ready step that only another host can call (N8).
struct HandOver {
  std::uint64_t target = 0;  // see JobHead
  IndexSet last_calls{};     // the steps that this host still calls, once each
};

/// Says what the calls of a broker's source have left in this host's plugin (M25).
enum class SourceState : std::uint8_t {
  unused,  // No call has started, or the plugin knows no last call.
  open,    // The plugin may hold unconfirmed messages.
  closed   // The last call has started.
};

/// How a job waits for the slots of workers (U3).
struct WorkerUse {
  std::vector<WorkerSlots::Ticket> tickets{};
  bool keeps_place = false;        // In this turn, it is not sent to the backlog for lack of room.
  bool must_stay = false;          // Something else keeps it in memory.
  bool is_in_backlog = false;      // It is set aside with this turn's record.
  bool is_outside_window = false;  // Only workers keep it in memory.
  bool was_handed_over = false;    // It came with a ready retry, as from another host (U20).
  // The job starts no call before this time, so that it can still pass to its worker's host (U17).
  SteadyPoint reserved_until{};
  bool is_wanted = false;  // Another host has asked for it since it was reserved.
};

/// What a job has added to the engine's sums of bytes (D13).
struct CountedBytes {
  std::size_t in_window = 0;
  std::size_t for_workers = 0;
};

/// A job in memory, and what this turn has done to it so far.
class ActiveJob {
 public:
  explicit ActiveJob(JobState state) : state_(std::move(state)) {}

  [[nodiscard]] const JobState& state() const { return state_; }
  [[nodiscard]] Draft& draft() { return draft_; }
  [[nodiscard]] const Draft& draft() const { return draft_; }
  [[nodiscard]] RowTrim& trim() { return trim_; }

  /// Records entries: memory runs ahead of the disk from here on.
  void write(Entries entries, TimePoint now) {
    if (entries.empty()) return;
    assert_that(!leaving, state_.id, "a host writes no entry for a job that it has released");
    if (draft_.entries.empty()) {
      draft_.entries.reserve(entries_usual);
      begin_row(state_, state_.rows + 1, std::max(now, state_.last_at));
    }
    for (Entry& entry : entries) {
      assert_may_apply(state_, entry);
      const auto* moved = std::get_if<StepMoved>(&entry);
      const bool waited = moved && waits_for_others(moved->step);
      const bool had_event = moved && state_.steps[moved->step].has_unseen_event;
      engine::apply(state_, entry);
      if (had_event) return_event_if_ended(moved->step);
      if (waited || (moved && waits_for_others(moved->step))) draft_.waits.insert(moved->step);
      note_children(entry);
      if (std::holds_alternative<Rescheduled>(entry)) forget_start();
      draft_.entries.push_back(std::move(entry));
    }
  }

  /// Adds a new notice to the row that this turn has begun. `Settled` stays the last entry.
  void add_notice(const Notice& notice) {
    if (has_notice(state_.notices, notice)) return;
    const auto place = draft_.entries.end() - (state_.settled ? 1 : 0);
    engine::apply(state_, *draft_.entries.emplace(place, notice));
  }

  /// What is to be heard from now on, for the steps for which that has changed; with a head for
  /// all.
  [[nodiscard]] std::vector<StepWait> waits(bool with_head, TimePoint events_since) const {
    std::set<StepIndex> steps = draft_.waits;
    if (with_head) {
      for (const StepIndex step : state_.progress.active) {
        if (waits_for_others(step)) steps.insert(step);
      }
    }
    const bool has_broods = with_head && state_.progress.broods_open != 0;
    for (StepIndex step = 0; has_broods && step < state_.steps.size(); ++step) {
      if (state_.steps[step].children.open) steps.insert(step);
    }
    std::vector<StepWait> waits;
    for (const StepIndex step : steps) {
      waits.push_back(wait_of(step, events_since));
      waits.back().is_new = draft_.waits.contains(step) && !waits.back().key.empty();
    }
    return waits;
  }

  /// The next record states the marks of all steps with unsettled bodies (B1).
  void restate_marks() {
    for (StepIndex step = 0; state_.progress.broods_open != 0 && step < state_.steps.size();
         ++step) {
      if (has_open_bodies(step)) draft_.waits.insert(step);
    }
  }

  /// Ends the turn for this job.
  [[nodiscard]] Draft take_draft() {
    if (!draft_.entries.empty()) {
      // The trim wants a row; the entries come back out of it, so nothing is copied.
      JournalRow row{state_.rows, state_.last_at, std::move(draft_.entries)};
      trim_.note(state_, row);
      draft_.entries = std::move(row.entries);
    }
    // Constructing the empty draft in place costs less than assigning each of its members.
    Draft taken = std::move(draft_);
    std::destroy_at(&draft_);
    std::construct_at(&draft_);
    return taken;
  }

  /// It is set aside with this turn's record, because its tenant's quota has no room (Q12).
  [[nodiscard]] bool awaits_quota() const { return is_over_quota && worker_use.is_in_backlog; }
  /// The step asks for its limit's permit only when its turn under the quota has come (Q12).
  [[nodiscard]] bool defers_permit(StepIndex step) const {
    return tenant->quota.calls_max != 0 && permits.find(step) == nullptr &&
           (tenant->is_at_quota() || tenant->calls.waiting() != 0);
  }

  /// A step is waiting for a slot already.
  [[nodiscard]] bool is_queued(StepIndex step) const { return queued_.contains(step); }
  void queue(StepIndex step) { queued_.insert(step); }
  void unqueue(StepIndex step) { queued_.erase(step); }
  void unqueue_all() { queued_ = {}; }
  [[nodiscard]] bool has_queued() const { return !queued_.empty(); }

  /// Brings the timers in line with the state; spans that have begun go on.
  void reset_timers(Now now, const ClockLeaps& leaps, bool clock_leapt) {
    std::vector<Timer> timers;
    const auto keep_or_set = [&](Timer::Subject subject, const Due& due) {
      for (const Timer& timer : timers_) {
        if (!timer.is_for(subject) || timer.due != due) continue;
        timers.push_back(timer);
        if (clock_leapt || timer.look_at <= now.steady) timers.back().follow(now);
        return;
      }
      const bool is_deadline = subject == Timer::Subject(Timer::OfJob::deadline);
      const TimePoint end = leaps.end_of(is_deadline ? with_delay(state_, due) : due);
      timers.push_back(Timer::set(subject, due, end, now));
    };
    for (const StepIndex step : state_.progress.active) {
      const StepCondition& condition = state_.steps[step].condition;
      if (const auto* retrying = std::get_if<Retrying>(&condition)) {
        keep_or_set(step, retrying->due);
      } else if (const auto* suspended = std::get_if<Suspended>(&condition)) {
        if (takes_nothing()) continue;
        const std::vector<Timeout>& timeouts = state_.steps[step].timeouts;
        for (const Timeout& each : timeouts) keep_or_set(step, each.due);
        if (suspended->wait.due && timeouts.empty()) keep_or_set(step, *suspended->wait.due);
      }
    }
    if (!state_.settled && state_.progress.active.empty()) {
      for (const auto& [step, due] : requests_awaited_at_end(state_)) keep_or_set(step, due);
    }
    if (const auto start = state_.gate ? start_of(state_) : std::nullopt) {
      keep_or_set(Timer::OfJob::start, *start);
    }
    const auto deadline = deadline_of(state_);
    if (deadline && !state_.backward && !state_.deadline_passed && !state_.settled) {
      keep_or_set(Timer::OfJob::deadline,
                  {*deadline, state_.definition->deadline.value_or(Duration{})});
    } else if (deadline && is_overtime_due(state_)) {
      keep_or_set(Timer::OfJob::deadline, {.at = std::min(*deadline, now.wall)});
    }
    timers_ = std::move(timers);
    if (const auto aside = std::exchange(set_aside_, std::nullopt)) end_span(*aside, now);
  }

  /// The record says since when it waits: the span goes on from there.
  void was_set_aside(TimePoint due, Duration wait) {
    set_aside_ = wait > Duration::zero() ? std::optional(Due{due, wait}) : std::nullopt;
  }

  /// The length of the wait that ends first; zero: it is none, or it ends by the wall clock alone.
  [[nodiscard]] Duration span() const {
    const auto first = std::ranges::min_element(timers_, {}, &Timer::at);
    return first == timers_.end() ? Duration::zero() : first->due.span;
  }

  [[nodiscard]] TimePassed over(Now now) const {
    TimePassed passed;
    std::optional<TimePoint> first;
    for (const Timer& timer : timers_) {
      if (!timer.is_over(now)) continue;
      if (timer.is_for(Timer::OfJob::deadline)) {
        passed.deadline = true;
      } else if (timer.is_for(Timer::OfJob::start)) {
        passed.start = true;
      } else if (!is_instance(state_)) {
        passed.steps.push_back(std::get<StepIndex>(timer.subject));
      } else if (!first || timer.at < *first) {  // of several time-outs one at a time
        first = timer.at;
        passed.steps = {std::get<StepIndex>(timer.subject)};
        passed.time_out = timer.due;
      }
    }
    return passed;
  }

  [[nodiscard]] std::optional<SteadyPoint> look_at() const {
    std::optional<SteadyPoint> earliest;
    for (const Timer& timer : timers_) {
      if (!earliest || timer.look_at < *earliest) earliest = timer.look_at;
    }
    return earliest;
  }
  [[nodiscard]] std::optional<TimePoint> due() const {
    std::optional<TimePoint> earliest;
    for (const Timer& timer : timers_) {
      if (!earliest || timer.at < *earliest) earliest = timer.at;
    }
    return earliest;
  }

  // The engine's own notes on the job.
  TenantLoad* tenant = nullptr;          // set when it enters memory
  std::optional<SteadyPoint> timer_set;  // as JobTimers has it
  BatchId first_batch = 0;               // the batch it was accepted in; 0: it was loaded
  std::uint32_t batches_open = 0;        // not yet on disk
  bool touched = false;                  // in this turn
  bool leaving = false;                  // leaves memory once its last batch is on disk
  bool says_more_later = false;          // its head waits until its batches are on disk
  bool is_surplus = false;               // It leaves for another host, or for lack of memory.
  std::uint64_t stalled_target = 0;      // It is surplus because this plugin is stalled (Q8).
  bool may_be_evicted = false;           // It may have grown, or was loaded without a claim.
  SourceState source = SourceState::unused;
  JobSize size{};
  CountedBytes counted{};
  bool is_over_quota = false;  // It returns to disk as soon as it needs a call (Q12).
  JobHead head_on_record{};
  JobPermits permits{};
  ConditionBudget condition_budget{};  // of this turn
  Rare<HandOver> hand_over{};
  WorkerUse worker_use{};
  std::string state_on_record{};  // of an instance, as it came with its letter: for the next call
  std::optional<Acceptance> acceptance{};  // of this turn
  // Asked before with the same request id; answered once that one's record is on disk.
  std::vector<VerbRequested> repeated{};
  // These name a step whose call of stepd.flow runs, and are decided when it has returned.
  std::vector<VerbRequested> after_flow_call{};
  bool owes_marks = false;  // it writes its head, and with that the marks of its steps (B1)
  std::vector<Ancestor> ancestors{};  // of a body, its parent's step first
  // The bodies that it has started in memory and that are still there; it stays for them (B5).
  std::vector<JobId> near_bodies{};
  std::uint32_t near_bodies_started = 0;  // since it came into memory
  Rare<BodyTallies> tallies{};
  // This batch creates the body, which is in memory already. It is 0 after the first call (B9).
  BatchId admitted_in = 0;
  // These three fields let a busy instance await its next event in memory (I9).
  bool was_idle = false;    // When the job was loaded, it had been idle for `set_aside_after`.
  bool may_linger = false;  // The job is a busy instance's wait, and is not suspended yet.
  SteadyPoint lingers_until{};

 private:
  /// A step that ends before any code has had its event does not use that up (E12).
  void return_event_if_ended(StepIndex step) {
    if (state_.steps[step].has_unseen_event) return;
    for (const TakenEvent* event : held_events(state_, step)) {
      draft_.returned.push_back({.number = event->number, .holder = state_.id});
    }
  }

  void note_children(const Entry& entry) {
    if (const auto* spawned = std::get_if<ChildrenSpawned>(&entry)) {
      draft_.waits.insert(spawned->step);
    } else if (std::holds_alternative<TurnedBack>(entry) && state_.progress.broods_open != 0) {
      for (StepIndex step = 0; step < state_.steps.size(); ++step) {
        if (state_.steps[step].children.open) draft_.cancelled_children.push_back(step);
      }
    }
    if (state_.progress.broods_open == 0) return;
    if (const auto* moved = std::get_if<StepMoved>(&entry)) {
      const bool has_ended = !state_.progress.active.contains(moved->step);
      if (!has_ended || !has_open_bodies(moved->step)) return;
      draft_.waits.insert(moved->step);
      if (state_.steps[moved->step].cleanup == CleanupStage::turns &&
          moved->phase == Phase::execute) {
        draft_.cancelled_children.push_back(moved->step);
      }
    } else if (std::holds_alternative<TurnedBack>(entry) || std::holds_alternative<Paused>(entry) ||
               std::holds_alternative<Resumed>(entry) ||
               std::holds_alternative<CancelForced>(entry)) {
      restate_marks();
    }
  }

  /// The former start time must neither start the job in this turn nor shorten its new delay (K5).
  void forget_start() {
    std::erase_if(timers_, [](const Timer& timer) { return timer.is_for(Timer::OfJob::start); });
    set_aside_.reset();
  }

  [[nodiscard]] bool has_open_bodies(StepIndex step) const {
    return state_.steps[step].children.open && has_bodies(state_, step);
  }

  /// A paused instance takes neither letters nor time-outs, so that they keep their order (M8).
  [[nodiscard]] bool takes_nothing() const { return state_.paused && is_instance(state_); }

  /// For an event or its children, and not for a time alone.
  [[nodiscard]] bool waits_for_others(StepIndex step) const {
    const auto* suspended = std::get_if<Suspended>(&state_.steps[step].condition);
    return suspended && (suspended->wait.takes_event || suspended->wait.children);
  }
  [[nodiscard]] StepWait wait_of(StepIndex step, TimePoint events_since) const {
    const StepState& state = state_.steps[step];
    StepWait said{.step = step, .call = state.last_call, .since = events_since};
    if (state.children.open) said.children = ChildWait{};
    said.marks = marks_of(state_, step);
    said.is_eventless = state_.definition->steps[step].flow || is_function(state_, step);
    if (is_multi_wait(*state_.definition)) said.multi = wanted_events(state_);
    const auto* suspended = std::get_if<Suspended>(&state.condition);
    said.paused = suspended && takes_nothing();
    if (!suspended || said.paused) return said;
    if (suspended->wait.takes_event) {
      said.key = is_instance(state_) ? std::string(letters_key) : suspended->wait.key;
    }
    if (suspended->wait.children) said.children = suspended->wait.children;
    return said;
  }

  /// Of the waits of that length, the one that ends first ends when the record says.
  void end_span(const Due& recorded, Now now) {
    Timer* first = nullptr;
    for (Timer& timer : timers_) {
      if (timer.due.span != recorded.span) continue;
      if (!first || timer.due.at < first->due.at) first = &timer;
    }
    if (first) *first = Timer::set(first->subject, first->due, recorded.at, now);
  }

  // From the end of one call to the start of the next.
  static constexpr std::size_t entries_usual = 6;

  JobState state_;
  Draft draft_{};
  RowTrim trim_{};
  IndexSet queued_{};
  std::vector<Timer> timers_{};
  std::optional<Due> set_aside_{};  // as it was loaded, until the timers are set
};

}  // namespace stepd::engine
