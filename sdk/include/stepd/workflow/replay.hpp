#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <stepd/json_writer.hpp>
#include <stepd/outcome.hpp>
#include <stepd/workflow/answers.hpp>
#include <stepd/workflow/cancellation.hpp>
#include <stepd/workflow/changed_arguments.hpp>
#include <stepd/workflow/memo.hpp>
#include <stepd/workflow/new_operations.hpp>
#include <stepd/workflow/turn.hpp>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace stepd::detail {

/// Runs a workflow function from its start. Whenever the function waits, it takes the results one
/// at a time: first those of the history, which the function must fit, and then the new ones. When
/// none is left, or at a fault, the turn stops and Suspended is thrown. Nothing changes after that,
/// so a function that swallows the exception cannot alter its answer. A cancel takes its place
/// among the results, and is raised by the wait that comes to it. A kept function is parked in
/// place of being stopped. `advance` then leaves this class as a replay up to the next turn would.
///
/// Recorded operations are identified by the host's numbers, and new ones are numbered after them.
/// Only the function's thread may call this class.
class Replay final {
 public:
  static constexpr std::size_t operations_max = 10'000;
  /// Further operations are queued until a result arrives.
  static constexpr std::size_t open_max = 1000;

  /// `bad_events` are the error replies to the events that this turn sets aside, by id.
  explicit Replay(Turn turn, JsonFields bad_events = {})
      : turn_(std::move(turn)),
        memo_(turn_.memo),
        answers_(turn_.memo),
        bad_events_(std::move(bad_events)),
        operations_(turn_.history.operations.size()),
        results_before_(turn_.history.results.size()),
        now_ms_(turn_.started_at_ms),
        is_in_history_(turn_.operations != 0) {
    for (std::size_t number = 0; number < operations_.size(); ++number) {
      operations_[number].name = recorded(number).name;
      numbers_.emplace(recorded(number).name, number);
    }
    for (const std::string& name : turn_.patches) patches_.emplace(name, true);
    missed_patches_ = turn_.patches;
    if (const auto found = turn_.memo.find("set_aside"); found != turn_.memo.end()) {
      set_aside_ = read_leniently<std::set<std::string>>(found->second.text());
    }
    for (const auto& event : bad_events_) set_aside_.insert(event.first);
  }
  Replay(const Replay&) = delete;
  Replay& operator=(const Replay&) = delete;

  /// `park` answers the turn, and returns true after `advance`, or false to end the function.
  void park_with(std::function<bool()> park) { park_ = std::move(park); }
  [[nodiscard]] std::size_t operation_count() const { return operations_.size(); }
  /// Returns whether a parked function can take this turn. After a portion or a dropped operation,
  /// its numbers are not the host's.
  [[nodiscard]] bool is_followed_by(const Turn& next) const {
    const NewOperations::Started& started = new_.started();
    return !next.cancel && !next.more && next.operations == recorded_count() + started.size() &&
           (started.empty() || started.back().first + 1 == next.operations);
  }
  /// Makes the last turn history, since the host has recorded its answer.
  void advance(Turn next) {
    next.history = std::move(turn_.history);
    for (const auto& each : new_.started())
      next.history.operations.push_back({name_of(each.first)});
    recorded_started_ += new_.started().size();
    new_.forget_started();
    earlier_results_.push_back(std::move(turn_.results));
    results_before_ = taken_;
    turn_ = std::move(next);
    memo_.advance(drawn_);
    answers_.advance();
    checksum_before_ = checksum_;
    std::erase_if(settled_waits_, [this](std::size_t number) { return !is_unread(number); });
    bad_events_.clear();
    discards_.clear();
    lost_.clear();
    lost_to_timer_.clear();
    is_suspended_ = false;
  }

  /// Starts or queues an operation, or finds it in the history. `request` returns its JSON object,
  /// and is called only for a new one.
  template <class Request>
  [[nodiscard]] std::size_t start(const std::string& name, OperationKind kind,
                                  const Request& request) {
    const auto known = number_of(name);
    if (known && operations_[*known].is_started) {
      fail("bad_operation", "two operations have the id \"" + name + "\"; give each its own id");
    }
    const std::size_t number = known.value_or(operations_.size());
    if (known) {
      ++recorded_started_;
      ++open_;
    } else {
      new_.queue(number, request());
      numbers_.emplace(name, number);
      operations_.push_back({.name = name});
      start_queued();
    }
    operations_[number].is_started = true;
    operations_[number].kind = kind;
    operations_[number].cleans_up = kind == OperationKind::work && cancellation_.is_in_scope();
    // The host parks the step when the answer counts an operation beyond the bound.
    if (!known && operations_.size() - dropped_ > operations_max) suspend();
    return number;
  }

  /// Throws unless the function may start an operation here. `name` is its id or its type.
  void require_start(OperationKind kind, std::string_view name) {
    require_running();
    if (!cancellation_.has_begun()) return;
    if (kind != OperationKind::work) {
      if (cancellation_.allows_step()) cancellation_.note_skipped(name);  // It ends a clean-up.
      cancellation_.raise();
    }
    if (!cancellation_.allows_step()) cancellation_.skip(name);
  }
  [[nodiscard]] Cancellation& cancellation() { return cancellation_; }

  /// Returns the recorded digest, or null for a new operation.
  [[nodiscard]] const std::string* digest_of(std::size_t number) const {
    return number < recorded_count() ? &recorded(number).digest : nullptr;
  }
  /// Returns the first recorded operation that the function has not reached, or null.
  [[nodiscard]] const RecordedOperation* next_recorded() {
    while (reached_ < recorded_count() && operations_[reached_].is_started) ++reached_;
    return reached_ < recorded_count() ? &recorded(reached_) : nullptr;
  }
  /// Returns the recorded arguments of an operation whose digest differs. Returns null if they are
  /// known to fit, or if the host has to be asked for them before the function gets a new result.
  [[nodiscard]] const JsonText* arguments_to_compare(std::size_t number) {
    for (const RecordedArguments& given : turn_.arguments) {
      if (given.operation == number) return given.fits ? nullptr : &given.args;
    }
    unchecked_.push_back(number);
    return nullptr;
  }
  [[noreturn]] void refuse_arguments(std::size_t number) {
    unchecked_.clear();
    fault_ = other_arguments(number);
    throw Suspended{};
  }
  [[nodiscard]] ChangedArguments& changes() { return changes_; }
  /// Returns the answer for changed arguments or replies. Other operations are the graver change,
  /// but a replay that still lacks records must not let the host take these for fitting.
  [[nodiscard]] std::optional<Retry> refusal_of_changes() const {
    if (fault_ && fault_->code == "workflow_changed" && unchecked_.empty()) return std::nullopt;
    const auto refusal = changes_.refusal(turn_.accepted);
    return refusal || !unchecked_.empty() ? refusal : answers_.refusal(turn_.accepted);
  }
  /// Returns the operations whose recorded arguments the host has to supply.
  [[nodiscard]] const std::vector<std::size_t>& unchecked() const { return unchecked_; }
  [[nodiscard]] Retry other_arguments(std::size_t number) const {
    return change("starts " + name_of(number) + " with other arguments, or another type, than " +
                  name_of(number) + " in the history");
  }

  /// Waits until the operation has a result, and returns its number.
  [[nodiscard]] std::size_t wait_for_one(std::size_t number) {
    number = renewed(number);
    note_awaited(number);
    prepare_wait({&number, 1});
    require_unstopped({&number, 1});
    while (operations_[number].result == nullptr) take_result();
    note_read(number);
    return number;
  }

  /// Returns the number under which the function can wait for the operation. A lost wait that was
  /// discarded starts again.
  [[nodiscard]] std::size_t renewed(std::size_t number) {
    number = latest(number);
    if (!operations_[number].is_lost) return number;
    require_start(OperationKind::event, {});
    return renewals_[number] =
               wait_again(number, "wait.event#again-" + std::to_string(renewals_.size() + 1), "");
  }
  [[nodiscard]] std::size_t latest(std::size_t number) const {
    while (renewals_.contains(number)) number = renewals_.at(number);
    return number;
  }

  [[nodiscard]] EventWait& event_wait(std::size_t number) { return event_waits_[number]; }
  /// Describes a wait that has just started, and returns the number under which to await it. That
  /// is another if an earlier turn has replaced it by a wait with more keys.
  [[nodiscard]] std::size_t describe_wait(std::size_t number, EventWait wait) {
    const bool differs = number < recorded_count() && recorded(number).digest != wait.digest;
    wait.has_new_keys &= differs;
    const bool is_replaced = differs && wait.is_multi && number_of(wider_name(number));
    event_waits_[number] = std::move(wait);
    return is_replaced ? widen(number) : number;
  }
  /// Returns the wait that replaces this settled one, or else `number`. An event that does not fit
  /// its type is a bug, until an operator's retry sets it aside.
  [[nodiscard]] std::size_t replacement_of(std::size_t number) {
    if (!event_waits_.contains(number)) return number;
    if (replacements_.contains(number)) return replacements_.at(number);
    const std::string name = "wait.event#after-" + std::to_string(number);
    if (!number_of(name) && (!is_live() || has_timed_out(number) || !is_set_aside(number))) {
      return number;
    }
    note_read(number);
    const std::size_t next = wait_again(number, name, replaces(number));
    return replacements_[number] = next;
  }

  /// Returns the events of a succeeded multi-wait, without those that were set aside.
  [[nodiscard]] std::vector<MultiWaitEvent> events_of(std::size_t number) const {
    const std::string& json = result_of(number).output.text();
    auto output = read_leniently<MultiWaitOutput>(json);
    if (output.events.empty() && !output.timed_out) {
      const auto one = read_leniently<EventOutput>(json);
      output.events.push_back(
          {one.id.value_or(""), event_waits_.at(number).recorded_key, one.data});
    }
    std::erase_if(output.events, [&](const auto& event) { return set_aside_.contains(event.id); });
    return std::move(output.events);
  }
  /// Returns the multi-wait that has given this event, if a replay could do without the event.
  [[nodiscard]] std::optional<std::size_t> wait_that_can_spare(const std::string& id) const {
    for (const auto& [number, wait] : event_waits_) {
      const State& operation = operations_[number];
      if (!wait.is_multi || !operation.is_read || operation.is_over || !is_live()) continue;
      const std::vector<MultiWaitEvent> events = events_of(number);
      if (std::ranges::count(events, id, &MultiWaitEvent::id) == 0) continue;
      if (events.size() > 1 || operation.read_after > results_before_) return number;
    }
    return std::nullopt;
  }
  /// Returns the answer for a mistyped event of this wait, unless an operator's retry sets it
  /// aside.
  [[nodiscard]] std::optional<Retry> refusal_of_event(std::size_t number,
                                                      const std::string& misfit) const {
    if (std::ranges::count(turn_.accepted, "event " + name_of(number)) != 0) return std::nullopt;
    return Retry{"bad_result",
                 "the result of operation " + name_of(number) + " does not fit its type: " + misfit,
                 {{"event", name_of(number)}}};
  }
  [[nodiscard]] static JsonText bad_event_reply(const std::string& misfit) {
    const std::string message = "the data does not fit (" + misfit + "); send a corrected event";
    return JsonText(
        text_of_value(boost::json::object{{"code", "bad_event"}, {"message", message}}));
  }
  [[nodiscard]] const JsonFields& bad_events() const { return bad_events_; }

  /// Lets an instance's own function `commit` when it waits again for a key that it has answered.
  /// One without parameters does so only once it has read should_continue.
  void commit_answers_with(std::function<void()> commit, bool has_parameters) {
    commit_ = std::move(commit);
    keeps_state_ = has_parameters;
  }
  [[nodiscard]] bool may_commit() const { return commit_ != nullptr; }
  [[nodiscard]] Answers& answers() { return answers_; }

  /// Tells the host that a new multi-wait competes in `first`.
  void enter_race(std::size_t number) {
    if (operations_[number].kind != OperationKind::event || !event_waits_[number].is_multi) return;
    const bool is_marked = std::exchange(event_waits_[number].is_in_race, true);
    if (!is_marked && number >= recorded_count()) new_.add_field(number, in_race_field);
  }

  void note_read(std::size_t number) {
    if (!std::exchange(operations_[number].is_read, true)) operations_[number].read_after = taken_;
  }
  /// Returns whether the operation has taken an event that the function has not read or discarded.
  [[nodiscard]] bool is_unread(std::size_t number) const {
    const State& operation = operations_[number];
    return operation.kind == OperationKind::event && operation.result != nullptr &&
           !operation.is_over && !operation.is_read && !operation.is_discarded &&
           !has_timed_out(number);
  }

  /// Waits until one of the operations has succeeded, or if `success` is false, failed. Returns the
  /// first such operation in settling order. If there is none, returns the last one that settled.
  [[nodiscard]] std::size_t wait(const std::vector<std::size_t>& numbers, bool success) {
    std::size_t position = settled_.size();
    for (const std::size_t number : numbers) {
      note_awaited(number);
      if (operations_[number].result) position = std::min(position, operations_[number].position);
    }
    prepare_wait(numbers);
    for (std::set<std::size_t> open(numbers.begin(), numbers.end());; ++position) {
      if (position == settled_.size()) require_unstopped(numbers);
      while (position == settled_.size()) take_result();
      const std::size_t number = settled_[position];
      if (open.erase(number) == 0) continue;
      if (open.empty() || result_of(number).succeeded() == success) return number;
    }
  }

  /// Waits until one of the operations has a result, and returns the first in settling order. They
  /// do not count as awaited, so the waits among them are lost afterwards.
  [[nodiscard]] std::size_t wait_for_next(const std::vector<std::size_t>& numbers) {
    std::size_t position = settled_.size();
    for (const std::size_t number : numbers) {
      require_undiscarded(number);
      if (operations_[number].result) position = std::min(position, operations_[number].position);
    }
    prepare_wait(numbers);
    for (const std::size_t number : numbers) {
      if (operations_[number].kind != OperationKind::event) continue;
      for (const std::string& key : event_waits_[number].keys) raced_waits_[key].insert(number);
    }
    if (position == settled_.size()) require_unstopped(numbers);
    for (;; ++position) {
      while (position == settled_.size()) take_result();
      if (std::ranges::count(numbers, settled_[position]) == 0) continue;
      note_read(settled_[position]);
      return settled_[position];
    }
  }

  /// Call it when the function has ended without an error. It waits for the steps that the code
  /// has never awaited or cancelled, and after a cancel for the whole clean-up. Returns a failed
  /// one of the former, if there is one.
  [[nodiscard]] std::optional<std::size_t> wait_for_forgotten() {
    const Cancellation::Scope scope(cancellation_);
    std::vector<std::size_t> numbers;
    for (std::size_t number = 0; number < operations_.size(); ++number) {
      const State& each = operations_[number];
      if (each.is_started && each.kind == OperationKind::work && !each.is_awaited &&
          !each.precedes_cancel) {
        numbers.push_back(number);
      }
    }
    if (!numbers.empty()) {
      if (const std::size_t last = wait(numbers, false); !result_of(last).succeeded()) return last;
    }
    while (cancellation_.has_begun() && !open_numbers().empty()) take_result();
    return std::nullopt;
  }

  /// Cancels or undoes the operations other than the winner, and waits until they are over.
  void discard_losers(std::vector<std::size_t> numbers, std::size_t winner) {
    note_read(winner);
    std::erase_if(numbers, [this](std::size_t each) { return operations_[each].precedes_cancel; });
    for (const std::size_t number : numbers) {
      State& loser = operations_[number];
      if (number == winner || loser.is_over || loser.is_discarded) continue;
      const bool is_replayed = is_in_history_ && number < recorded_count();
      if (is_replayed && !recorded(number).discarded) {
        changed("discards " + loser.name + " in favour of " + name_of(winner) +
                ", which the history does not");
      }
      discard(number);
    }
    for (const std::size_t number : numbers) {
      while (number != winner && !operations_[number].is_over) take_result();
    }
    if (is_in_history_) return;
    std::vector<std::size_t>& losers = has_timed_out(winner) ? lost_to_timer_ : lost_;
    for (const std::size_t number : numbers) {
      const bool has_run = number < recorded_count();
      if (number != winner && has_run && operations_[number].kind == OperationKind::work)
        losers.push_back(number);
    }
  }

  /// Discards an operation whose result the function has not had. It never throws Suspended, so a
  /// destructor may call it.
  bool cancel(std::size_t number) {
    number = latest(number);
    if (!is_running() || operations_[number].precedes_cancel) return false;
    operations_[number].is_awaited = true;
    if (!is_pending(number)) return std::exchange(operations_[number].is_lost, false);
    if (is_in_history_ && number < recorded_count() && !recorded(number).discarded) {
      fault_ = change("cancels " + name_of(number) + ", which the history does not");
      return false;
    }
    discard(number);
    return true;
  }

  [[nodiscard]] bool patched(const std::string& name) {
    constexpr std::size_t patches_max = 100;
    constexpr std::size_t name_bytes_max = 200;
    require_running();
    std::erase(missed_patches_, name);
    const auto [patch, is_first] = patches_.emplace(name, !is_in_history_);
    if (!is_first || is_in_history_) return patch->second;
    if (name.empty() || name.size() > name_bytes_max || turn_.patches.size() >= patches_max) {
      fail("bad_patch", "the patch \"" + name + "\" cannot be recorded; use at most 100 patches, " +
                            "with names of 1 to 200 bytes");
    }
    turn_.patches.push_back(name);
    return true;
  }

  /// Takes the hash of a deferred step, or of an operation with an id and its arguments. With their
  /// sum, the host tells a reverted patch from a dropped one.
  void add_to_checksum(std::uint64_t hash) {
    checksum_ += static_cast<std::uint32_t>(hash >> 32U) ^ static_cast<std::uint32_t>(hash);
    if (is_in_history_) checksum_before_ = checksum_;
  }

  /// Counts a random draw, and returns how many came before it.
  [[nodiscard]] std::uint64_t draw() {
    if (is_running()) drawn_ = {.count = draws_ + 1, .results = taken_};
    return draws_++;
  }
  /// In a rerun, returns the job that first ran the function's present code, if that is another.
  [[nodiscard]] const TurnOrigin* origin() const {
    for (const TurnOrigin& one : turn_.origins) {
      if (taken_ <= one.results) return &one;
    }
    return nullptr;
  }
  [[nodiscard]] std::size_t results_taken() const { return taken_; }
  [[nodiscard]] bool should_continue() {
    keeps_state_ = true;
    return memo_.should_continue(taken_, turn_.should_continue && is_live());
  }
  /// Leaves the function as if it had returned these arguments of its successor.
  [[noreturn]] void continue_as_new(std::string arguments) {
    require_running();
    if (cancellation_.has_begun()) cancellation_.raise();
    successor_ = std::move(arguments);
    throw Suspended{};
  }
  [[nodiscard]] const std::optional<std::string>& successor() const { return successor_; }
  [[nodiscard]] Memo& memo() { return memo_; }
  [[nodiscard]] const std::string& instance() const { return turn_.instance; }
  [[nodiscard]] const JsonText& state() const { return turn_.state; }

  /// Stops the turn because the function does not fit its history.
  [[noreturn]] void changed(const std::string& difference) {
    fault_ = change(difference);
    throw Suspended{};
  }
  /// Stops the turn because of a bug in the function. The host retries it and rolls nothing back.
  [[noreturn]] void fail(std::string code, std::string message) {
    require_running();
    fault_ = Retry{std::move(code), std::move(message)};
    throw Suspended{};
  }
  /// Like fail, but for code that must not throw.
  void stop(Retry fault) { fault_ = std::move(fault); }
  [[nodiscard]] bool has_stopped() const { return is_suspended_ || fault_; }
  /// True while Suspended ends the function for good. Only its clean-ups still run.
  [[nodiscard]] bool is_leaving() const { return successor_ || cancellation_.is_ignored(); }
  [[nodiscard]] bool is_running() const {
    return !has_stopped() && (!is_leaving() || cancellation_.is_in_scope());
  }
  void require_running() const {
    if (!is_running()) throw Suspended{};
  }
  /// Throws Retry if the function has ended earlier than its history allows. `how` is "returns",
  /// for example.
  void require_end_of_history(const std::string& how) const {
    if (is_in_history_) throw change(how + " where the history " + next_in_history());
  }

  /// The operation must have settled.
  [[nodiscard]] const TurnResult& result_of(std::size_t number) const {
    return *operations_[number].result;
  }
  /// Returns whether the succeeded operation is a timer, or a wait that has had no event.
  [[nodiscard]] bool has_timed_out(std::size_t number) const {
    const OperationKind kind = operations_[number].kind;
    if (kind != OperationKind::event) return kind == OperationKind::timer;
    return read_leniently<EventOutput>(result_of(number).output.text()).timed_out;
  }
  [[nodiscard]] bool is_pending(std::size_t number) const {
    return operations_[number].result == nullptr && !operations_[number].is_discarded;
  }
  [[nodiscard]] const std::string& name_of(std::size_t number) const {
    return operations_[number].name;
  }
  [[nodiscard]] std::optional<std::size_t> number_of(const std::string& name) const {
    const auto found = numbers_.find(name);
    return found == numbers_.end() ? std::nullopt : std::optional(found->second);
  }
  /// Returns the operations that the host has not been given yet.
  [[nodiscard]] std::vector<std::string> new_names() const {
    std::vector<std::string> names;
    for (auto number = recorded_count(); number < operations_.size(); ++number) {
      const State& operation = operations_[number];
      if (!operation.is_discarded && !operation.precedes_cancel) names.push_back(name_of(number));
    }
    return names;
  }
  [[nodiscard]] std::int64_t now_ms() const { return now_ms_; }
  /// True while the function runs code that no recorded turn has run.
  [[nodiscard]] bool is_live() const { return !is_in_history_ && is_running(); }
  [[nodiscard]] bool is_suspended() const { return is_suspended_; }
  [[nodiscard]] const std::optional<Retry>& fault() const { return fault_; }
  /// Returns the answer of a suspended turn, without its closing brace. If the new operations are
  /// large it has the first portion, and the host asks for the next.
  [[nodiscard]] std::string suspended_answer() const {
    std::string answer = "{\"start\":[";
    std::vector<std::size_t> discards = discards_;
    std::erase_if(discards, [this](std::size_t number) { return number >= recorded_count(); });
    std::size_t sent = 0;
    for (const auto& [number, request] : new_.started()) {
      if (sent != 0 && answer.size() + request.size() > portion_bytes_max) break;
      if (operations_[number].is_discarded) discards.push_back(recorded_count() + sent);
      answer.append(sent++ == 0 ? "" : ",") += request;
    }
    answer += ']';
    append_field(answer, "discard", json_text_of(discards));
    append_field(answer, "patches", json_text_of(turn_.patches));
    append_field(answer, "cleans_up", "true");
    if (sent < new_.started().size()) append_field(answer, "more", "true");
    if (operations_.size() > open_max) {
      append_field(answer, "operations", std::to_string(operations_.size() - dropped_));
    }
    return answer;
  }
  /// Returns the answer of a function that has returned, without its closing brace.
  [[nodiscard]] std::string last_answer() const {
    std::string answer = "{";
    std::vector<std::size_t> open = open_numbers();
    if (!open.empty()) append_field(answer, "discard", json_text_of(open));
    std::erase_if(open, [this](std::size_t number) { return !operations_[number].is_discarded; });
    if (!open.empty()) append_field(answer, "cancelled", json_text_of(open));
    if (successor_) append_field(answer, "continue", "true");
    return answer;
  }
  /// Adds what belongs into the answer whether the function waits, returns or fails.
  void append_to(std::string& answer) const {
    if (!turn_.patches.empty())
      append_field(answer, "missed_patches", json_text_of(missed_patches_));
    if (checksum_ != 0 && !turn_.patches.empty()) {
      append_field(answer, "checksums",
                   "{\"before\":" + std::to_string(checksum_before_) +
                       ",\"after\":" + std::to_string(checksum_) + "}");
    }
    std::vector<std::size_t> unread;
    for (const std::size_t number : settled_waits_) {
      if (is_unread(number)) unread.push_back(number);
    }
    if (!unread.empty() || may_have_events()) {
      append_field(answer, "unread", json_text_of(unread));
    }
    std::vector<std::size_t> read = discards_;
    std::erase_if(read, [this](std::size_t number) { return !operations_[number].is_read; });
    if (!read.empty()) append_field(answer, "read", json_text_of(read));
    if (!lost_.empty()) append_field(answer, "lost", json_text_of(lost_));
    if (!lost_to_timer_.empty())
      append_field(answer, "lost_to_timer", json_text_of(lost_to_timer_));
    if (!turn_.origins.empty()) append_field(answer, "origins", "true");
    if (!cancellation_.skipped().empty())
      append_field(answer, "skipped", json_text_of(cancellation_.skipped()));
    JsonFields changes = memo_.changes(is_suspended_ ? drawn_ : memo_.draws());
    if (is_suspended_) answers_.append_to(changes);
    if (!bad_events_.empty()) changes.emplace("set_aside", JsonText(json_text_of(set_aside_)));
    if (!changes.empty()) append_field(answer, "memo", json_text_of(changes));
  }
  /// Returns the operations that are not over, as far as the function has taken their results.
  [[nodiscard]] std::vector<std::size_t> open_numbers() const {
    std::vector<std::size_t> numbers;
    for (std::size_t number = 0; number < operations_.size(); ++number) {
      const State& operation = operations_[number];
      const bool is_open = operation.is_discarded ? !operation.is_over : !operation.result;
      if (operation.is_started && is_open && !operation.precedes_cancel) numbers.push_back(number);
    }
    return numbers;
  }

 private:
  static constexpr std::size_t portion_bytes_max = 8U << 20U;
  static constexpr const char* in_race_field = R"("in_race":true,)";

  /// A replay counts a recorded operation as open from the start, even if it was queued at first.
  /// The queue keeps its order, so the same operations are left in it at the end of the history.
  void start_queued() {
    for (; open_ < open_max && new_.has_queued(); ++open_) {
      const bool was_kept_back =
          turn_.cancel && !cancellation_.has_begun()
              ? turn_.cancel->more && recorded_started_ == turn_.cancel->operations
              : turn_.more && recorded_started_ == recorded_count();
      const std::size_t number = new_.start_next();
      if (is_in_history_ && !was_kept_back) {
        changed("starts " + name_of(number) + " where the history " + next_in_history());
      }
      // A request beyond the first portion is not needed, because the next turn makes it again.
      if (new_.bytes_before_last() > portion_bytes_max) new_.free_last();
    }
  }

  /// The host never learns of an operation that is still queued.
  void discard(std::size_t number) {
    operations_[number].is_discarded = true;
    if (new_.drop(number)) {
      operations_[number].is_over = true;
    } else if (!is_in_history_ || number >= recorded_count()) {
      discards_.push_back(number);
    }
  }

  /// Call it before the function blocks on these operations.
  void prepare_wait(std::span<const std::size_t> awaited) {
    discard_lost_waits(awaited);
    if (!commit_ || !keeps_state_ || cancellation_.has_begun()) return;
    const auto is_next_request = [this](std::size_t number) {
      const State& wait = operations_[number];
      return wait.kind == OperationKind::event && !wait.is_read &&
             answers_.has_uncommitted(event_waits_.at(number).keys);
    };
    const auto is_open_step = [](const State& one) {
      return one.is_started && one.kind == OperationKind::work && !one.result && !one.is_discarded;
    };
    if (std::ranges::none_of(awaited, is_next_request)) return;
    if (std::ranges::none_of(operations_, is_open_step)) commit_();
  }

  /// A lost wait would take the event of a wait that the function is about to block on. Only
  /// Flow::next leaves lost waits, so no history is older than this rule.
  void discard_lost_waits(std::span<const std::size_t> awaited) {
    if (raced_waits_.empty() || cancellation_.has_begun()) return;
    const auto is_rival = [&](std::size_t other) {
      return std::ranges::count(awaited, other) == 0;
    };
    for (const std::size_t number : awaited) {
      if (operations_[number].kind != OperationKind::event || !is_pending(number)) continue;
      for (const std::string& key : event_waits_[number].keys) {
        std::erase_if(raced_waits_[key], [&](std::size_t other) {
          if (!is_rival(other)) return false;
          if (!operations_[other].is_awaited && (is_pending(other) || is_unread(other))) {
            operations_[other].is_lost = true;
            discard(other);
          }
          return true;
        });
      }
    }
  }

  /// Starts a copy of a wait. `field` is empty, or ends in a comma.
  [[nodiscard]] std::size_t wait_again(std::size_t number, const std::string& name,
                                       const std::string& field) {
    require_start(OperationKind::event, {});
    const EventWait& wait = event_waits_.at(number);
    const std::size_t next = start(name, OperationKind::event, [&] {
      return R"({"name":")" + name + R"(","digest":")" + wait.digest + "\"," + field +
             (wait.is_in_race ? in_race_field : "") + wait.fields + '}';
    });
    return describe_wait(next, wait);
  }
  /// The host gives a wait with this field the rest of the other's timeout.
  [[nodiscard]] static std::string replaces(std::size_t number) {
    return "\"replaces\":" + std::to_string(number) + ',';
  }

  [[nodiscard]] static std::string wider_name(std::size_t number) {
    return "stepd.events#wider-" + std::to_string(number);
  }
  /// Replaces a wait that has no result by one with all of today's keys.
  std::size_t widen(std::size_t number) {
    discard(number);
    return wait_again(number, wider_name(number), replaces(number));
  }
  void widen_open_waits() {
    if (cancellation_.has_begun() || !earlier_results_.empty()) return;
    for (const auto& [number, wait] : event_waits_) {
      if (wait.has_new_keys && is_pending(number)) widen(number);
    }
  }

  struct State {
    std::string name{};
    bool is_started = false;  // The function has reached it in this turn.
    OperationKind kind = OperationKind::work;
    bool is_awaited = false;
    bool is_read = false;
    std::size_t read_after = 0;  // The function had had so many results when it first read this.
    bool is_discarded = false;
    bool is_lost = false;                // The SDK has discarded this wait for another one.
    bool cleans_up = false;              // It is a step of Flow::cleanup or of a destructor.
    bool precedes_cancel = false;        // The host has stopped it, unless it has a result.
    bool is_over = false;                // It has had a result other than a success.
    const TurnResult* result = nullptr;  // This is its first result, which this class owns.
    std::size_t position = 0;            // This is the place of that result in `settled_`.
  };

  [[nodiscard]] const RecordedOperation& recorded(std::size_t number) const {
    return turn_.history.operations[number];
  }

  [[nodiscard]] std::size_t recorded_count() const { return turn_.history.operations.size(); }

  /// The host needs an empty list of unread events only then, so other functions save its cost.
  [[nodiscard]] bool may_have_events() const {
    const auto is_event = [](const TurnResult& each) {
      return each.output.text().starts_with(R"({"timed_out":)");
    };
    return !event_waits_.empty() || std::ranges::any_of(turn_.results, is_event);
  }

  /// Returns false for an event that fits. Stops the turn at one that no retry has set aside.
  [[nodiscard]] bool is_set_aside(std::size_t number) {
    const EventWait& wait = event_waits_.at(number);
    if (wait.is_multi) return !set_aside_.empty() && events_of(number).empty();
    if (wait.misfit == nullptr) return false;
    const auto output = read_leniently<EventOutput>(result_of(number).output.text());
    const std::string id = output.id.value_or("");
    if (set_aside_.contains(id)) return true;
    const std::string misfit = wait.misfit(output.data);
    if (misfit.empty()) return false;
    fault_ = refusal_of_event(number, misfit);
    if (fault_) throw Suspended{};
    if (id.empty()) return true;
    set_aside_.insert(id);
    bad_events_.emplace(id, bad_event_reply(misfit));
    return true;
  }

  void note_awaited(std::size_t number) {
    require_undiscarded(number);
    operations_[number].is_awaited = true;
  }

  void require_undiscarded(std::size_t number) {
    require_running();
    if (operations_[number].is_discarded) {
      fail("bad_operation", "operation " + name_of(number) +
                                " was cancelled, or lost in first(); start it again to use it");
    }
  }

  /// An operation that the cancel has stopped never gets a result.
  void require_unstopped(std::span<const std::size_t> numbers) {
    if (!cancellation_.has_begun()) return;
    for (const std::size_t number : numbers) {
      if (operations_[number].precedes_cancel && is_pending(number)) cancellation_.raise();
    }
  }

  /// An added or removed draw shifts all later random values.
  void require_recorded_draws() {
    const Draws& known = memo_.draws();
    if (known.count == 0 || known.results != taken_ || known.count == draws_) return;
    changed("has called flow.random() and flow.uuid() " + std::to_string(draws_) +
            " times where the history has " + std::to_string(known.count));
  }

  [[noreturn]] void suspend() {
    is_suspended_ = true;
    throw Suspended{};
  }

  /// Returns once the function is in its next turn.
  void await_turn() {
    widen_open_waits();
    const bool may_park = park_ && !has_stopped() && unchecked_.empty() && !refusal_of_changes();
    is_suspended_ = true;
    if (!may_park || !park_()) throw Suspended{};
  }

  void take_result() {
    if (turn_.cancel && taken_ == turn_.cancel->after && !cancellation_.has_begun()) {
      take_cancel(*turn_.cancel);
    }
    if (is_in_history_) require_recorded_draws();
    // A rerun gets its last kept results after its history, so their replies are compared too.
    if (!turn_.cancel) answers_.compare(taken_);
    if (is_in_history_ && taken_ == results_before_) leave_history();
    if (!is_in_history_ && answers_.refusal(turn_.accepted)) suspend();
    while (taken_ == results_before_ + turn_.results.size()) await_turn();
    const TurnResult& result = taken_ < results_before_ ? turn_.history.results[taken_]
                                                        : turn_.results[taken_ - results_before_];
    ++taken_;
    // Only the test kit gives results to new operations.
    const std::size_t number = result.operation < recorded_count()
                                   ? result.operation
                                   : new_.started().at(result.operation - recorded_count()).first;
    State& operation = operations_[number];
    if (!operation.is_started) changed(waits() + " where the history has " + operation.name);
    if (!operation.is_discarded && (result.state == "cancelled" || result.state == "undone")) {
      changed(waits() + " where the history discards " + operation.name);
    }
    now_ms_ = result.at_ms;
    if (result.state == "returned") return;  // A rerun has started this wait again.
    operation.is_over = !result.succeeded();
    if (operation.result != nullptr) return;
    operation.result = &result;
    operation.position = settled_.size();
    settled_.push_back(number);
    if (operation.kind == OperationKind::event) settled_waits_.push_back(number);
    --open_;
    start_queued();
  }

  /// The host has stopped the open operations, and never learns of the new ones.
  [[noreturn]] void take_cancel(const TurnCancel& cancel) {
    if (recorded_count() > cancel.operations) {
      require_recorded_operations(cancel.operations);
    } else if (is_in_history_) {
      leave_history();
    }
    for (State& operation : operations_) {
      operation.precedes_cancel = operation.is_started;
      if (operation.cleans_up && operation.result == nullptr && !operation.is_discarded) {
        cancellation_.note_skipped(operation.name);
      }
    }
    dropped_ = operations_.size() - recorded_count();
    new_ = {};
    discards_.clear();
    open_ = 0;
    now_ms_ = cancel.at_ms;
    cancellation_.begin(cancel);
    cancellation_.raise();
  }

  /// The function must have started and discarded what the first `count` records say.
  void require_recorded_operations(std::size_t count) {
    for (std::size_t number = 0; number < recorded_count(); ++number) {
      const State& operation = operations_[number];
      if (number >= count) {
        if (operation.is_started) changed("starts " + operation.name + " before its cancel");
      } else if (!operation.is_started) {
        changed(waits() + " where the history has " + operation.name);
      } else if (operation.is_discarded != recorded(number).discarded) {
        changed(waits() + " where the history discards " + operation.name);
      }
    }
  }

  void leave_history() {
    if (!unchecked_.empty()) suspend();
    require_recorded_operations(recorded_count());
    if (refusal_of_changes()) suspend();
    is_in_history_ = false;
  }

  [[nodiscard]] std::string waits() const {
    const std::vector<std::size_t> open = open_numbers();
    return open.empty() ? "waits" : "waits for " + name_of(open.front());
  }
  [[nodiscard]] std::string next_in_history() const {
    for (std::size_t number = 0; number < recorded_count(); ++number) {
      if (!operations_[number].is_started) return "has " + name_of(number);
    }
    return waits();
  }

  [[nodiscard]] static Retry change(const std::string& difference) {
    return {"workflow_changed",
            "the function " + difference +
                "; restore the old code or guard the change with flow.patched(), and take times " +
                "and random numbers from the flow"};
  }

  Turn turn_;
  std::vector<std::vector<TurnResult>> earlier_results_;  // The earlier turns of this run had them.
  std::function<bool()> park_;
  Memo memo_;
  Answers answers_;
  JsonFields bad_events_;
  std::set<std::string> set_aside_;  // These events are not given to the function.
  std::function<void()> commit_;
  bool keeps_state_ = false;
  ChangedArguments changes_;
  std::vector<State> operations_;
  std::map<std::string, std::size_t> numbers_;
  std::map<std::size_t, EventWait> event_waits_;
  std::map<std::string, std::set<std::size_t>> raced_waits_;  // Flow::next has had these, by key.
  std::map<std::size_t, std::size_t> renewals_;      // A lost wait has started again as another.
  std::map<std::size_t, std::size_t> replacements_;  // A wait's events were all set aside.
  Cancellation cancellation_;
  std::map<std::string, bool> patches_;
  std::vector<std::string> missed_patches_;
  std::uint32_t checksum_ = 0;
  std::uint32_t checksum_before_ = 0;
  std::vector<std::size_t> settled_;
  std::vector<std::size_t> settled_waits_;  // These include all waits with an unread event.
  std::size_t recorded_started_ = 0;
  std::size_t reached_ = 0;  // The function has started all operations before this one.
  std::size_t open_ = 0;     // These have started, and have had no result.
  std::size_t dropped_ = 0;  // The cancel has dropped so many new operations.
  std::size_t taken_ = 0;
  std::size_t results_before_;  // So many results precede those of this turn.
  std::int64_t now_ms_;
  std::uint64_t draws_ = 0;
  Draws drawn_;  // This leaves out the draws after the turn has stopped.
  NewOperations new_;
  std::vector<std::size_t> discards_;
  std::vector<std::size_t> unchecked_;
  std::vector<std::size_t> lost_;
  std::vector<std::size_t> lost_to_timer_;
  bool is_in_history_;
  bool is_suspended_ = false;
  std::optional<Retry> fault_;
  std::optional<std::string> successor_;
};

}  // namespace stepd::detail
