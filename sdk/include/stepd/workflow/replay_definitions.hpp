/// The compiled part of replay.hpp, which includes this file.
#pragma once

#include <stepd/workflow/replay.hpp>

namespace stepd::detail {

STEPD_INLINE Replay::Replay(Turn turn, JsonFields bad_events)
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

STEPD_INLINE void Replay::park_with(std::function<bool()> park) { park_ = std::move(park); }

STEPD_INLINE bool Replay::is_followed_by(const Turn& next) const {
  const NewOperations::Started& started = new_.started();
  return !next.cancel && !next.more && next.operations == recorded_count() + started.size() &&
         (started.empty() || started.back().first + 1 == next.operations);
}

STEPD_INLINE void Replay::advance(Turn next) {
  next.history = std::move(turn_.history);
  next.instance = std::move(turn_.instance);  // The function may hold views of these two.
  next.origins = std::move(turn_.origins);
  for (const auto& each : new_.started()) next.history.operations.push_back({name_of(each.first)});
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

STEPD_INLINE void Replay::require_start(OperationKind kind, std::string_view name) {
  require_running();
  if (!cancellation_.has_begun()) return;
  if (kind != OperationKind::work) {
    if (cancellation_.allows_step()) cancellation_.note_skipped(name);  // It ends a clean-up.
    cancellation_.raise();
  }
  if (!cancellation_.allows_step()) cancellation_.skip(name);
}

STEPD_INLINE const std::string* Replay::digest_of(std::size_t number) const {
  return number < recorded_count() ? &recorded(number).digest : nullptr;
}

STEPD_INLINE const RecordedOperation* Replay::next_recorded() {
  while (reached_ < recorded_count() && operations_[reached_].is_started) ++reached_;
  return reached_ < recorded_count() ? &recorded(reached_) : nullptr;
}

STEPD_INLINE const JsonText* Replay::arguments_to_compare(std::size_t number) {
  for (const RecordedArguments& given : turn_.arguments) {
    if (given.operation == number) return given.fits ? nullptr : &given.args;
  }
  unchecked_.push_back(number);
  return nullptr;
}

STEPD_INLINE void Replay::refuse_arguments(std::size_t number) {
  unchecked_.clear();
  fault_ = other_arguments(number);
  throw Suspended{};
}

STEPD_INLINE std::optional<Retry> Replay::refusal_of_changes() const {
  if (fault_ && fault_->code == "workflow_changed" && unchecked_.empty()) return std::nullopt;
  const auto refusal = changes_.refusal(turn_.accepted);
  return refusal || !unchecked_.empty() ? refusal : answers_.refusal(turn_.accepted);
}

STEPD_INLINE Retry Replay::other_arguments(std::size_t number) const {
  return change("starts " + name_of(number) + " with other arguments, or another type, than " +
                name_of(number) + " in the history");
}

STEPD_INLINE std::size_t Replay::wait_for_one(std::size_t number) {
  number = renewed(number);
  note_awaited(number);
  prepare_wait({&number, 1});
  require_unstopped({&number, 1});
  while (operations_[number].result == nullptr) take_result();
  note_read(number);
  return number;
}

STEPD_INLINE std::size_t Replay::renewed(std::size_t number) {
  number = latest(number);
  if (!operations_[number].is_lost) return number;
  require_start(OperationKind::event, {});
  return renewals_[number] =
             wait_again(number, "wait.event#again-" + std::to_string(renewals_.size() + 1), "");
}

STEPD_INLINE std::size_t Replay::latest(std::size_t number) const {
  while (renewals_.contains(number)) number = renewals_.at(number);
  return number;
}

STEPD_INLINE EventWait& Replay::event_wait(std::size_t number) { return event_waits_[number]; }

STEPD_INLINE std::size_t Replay::describe_wait(std::size_t number, EventWait wait) {
  const bool differs = number < recorded_count() && recorded(number).digest != wait.digest;
  wait.has_new_keys &= differs;
  const bool is_replaced = differs && wait.is_multi && number_of(wider_name(number));
  event_waits_[number] = std::move(wait);
  return is_replaced ? widen(number) : number;
}

STEPD_INLINE std::size_t Replay::replacement_of(std::size_t number) {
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

STEPD_INLINE std::vector<MultiWaitEvent> Replay::events_of(std::size_t number) const {
  const std::string& json = result_of(number).output.text();
  auto output = read_leniently<MultiWaitOutput>(json);
  if (output.events.empty() && !output.timed_out) {
    const auto one = read_leniently<EventOutput>(json);
    output.events.push_back({one.id.value_or(""), event_waits_.at(number).recorded_key, one.data});
  }
  std::erase_if(output.events, [&](const auto& event) { return set_aside_.contains(event.id); });
  return std::move(output.events);
}

STEPD_INLINE std::optional<std::size_t> Replay::wait_that_can_spare(const std::string& id) const {
  for (const auto& [number, wait] : event_waits_) {
    const State& operation = operations_[number];
    if (!wait.is_multi || !operation.is_read || operation.is_over || !is_live()) continue;
    const std::vector<MultiWaitEvent> events = events_of(number);
    if (std::ranges::count(events, id, &MultiWaitEvent::id) == 0) continue;
    if (events.size() > 1 || operation.read_after > results_before_) return number;
  }
  return std::nullopt;
}

STEPD_INLINE std::optional<Retry> Replay::refusal_of_event(std::size_t number,
                                                           const std::string& misfit) const {
  if (std::ranges::count(turn_.accepted, "event " + name_of(number)) != 0) return std::nullopt;
  return Retry{"bad_result",
               "the result of operation " + name_of(number) + " does not fit its type: " + misfit,
               {{"event", name_of(number)}}};
}

STEPD_INLINE JsonText Replay::bad_event_reply(const std::string& misfit) {
  const std::string message = "the data does not fit (" + misfit + "); send a corrected event";
  return JsonText(text_of_value(boost::json::object{{"code", "bad_event"}, {"message", message}}));
}

STEPD_INLINE void Replay::commit_answers_with(std::function<void()> commit, bool has_parameters) {
  commit_ = std::move(commit);
  keeps_state_ = has_parameters;
}

STEPD_INLINE void Replay::enter_race(std::size_t number) {
  if (operations_[number].kind != OperationKind::event || !event_waits_[number].is_multi) return;
  const bool is_marked = std::exchange(event_waits_[number].is_in_race, true);
  if (!is_marked && number >= recorded_count()) new_.add_field(number, in_race_field);
}

STEPD_INLINE void Replay::note_read(std::size_t number) {
  if (!std::exchange(operations_[number].is_read, true)) operations_[number].read_after = taken_;
}

STEPD_INLINE bool Replay::is_unread(std::size_t number) const {
  const State& operation = operations_[number];
  return operation.kind == OperationKind::event && operation.result != nullptr &&
         !operation.is_over && !operation.is_read && !operation.is_discarded &&
         !has_timed_out(number);
}

STEPD_INLINE std::size_t Replay::wait(const std::vector<std::size_t>& numbers, bool success) {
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

STEPD_INLINE std::size_t Replay::wait_for_next(const std::vector<std::size_t>& numbers) {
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

STEPD_INLINE std::optional<std::size_t> Replay::wait_for_forgotten() {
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

STEPD_INLINE void Replay::discard_losers(std::vector<std::size_t> numbers, std::size_t winner) {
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

STEPD_INLINE bool Replay::cancel(std::size_t number) {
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

STEPD_INLINE bool Replay::patched(const std::string& name) {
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

STEPD_INLINE void Replay::add_to_checksum(std::uint64_t hash) {
  checksum_ += static_cast<std::uint32_t>(hash >> 32U) ^ static_cast<std::uint32_t>(hash);
  if (is_in_history_) checksum_before_ = checksum_;
}

STEPD_INLINE std::uint64_t Replay::draw() {
  if (is_running()) drawn_ = {.count = draws_ + 1, .results = taken_};
  return draws_++;
}

STEPD_INLINE const TurnOrigin* Replay::origin() const {
  for (const TurnOrigin& one : turn_.origins) {
    if (taken_ <= one.results) return &one;
  }
  return nullptr;
}

STEPD_INLINE bool Replay::should_continue() {
  keeps_state_ = true;
  return memo_.should_continue(taken_, turn_.should_continue && is_live());
}

STEPD_INLINE void Replay::continue_as_new(std::string arguments) {
  require_running();
  if (cancellation_.has_begun()) cancellation_.raise();
  successor_ = std::move(arguments);
  throw Suspended{};
}

STEPD_INLINE void Replay::changed(const std::string& difference) {
  fault_ = change(difference);
  throw Suspended{};
}

STEPD_INLINE void Replay::fail(std::string code, std::string message) {
  require_running();
  fault_ = Retry{std::move(code), std::move(message)};
  throw Suspended{};
}

STEPD_INLINE void Replay::stop(Retry fault) { fault_ = std::move(fault); }

STEPD_INLINE bool Replay::is_running() const {
  return !has_stopped() && (!is_leaving() || cancellation_.is_in_scope());
}

STEPD_INLINE void Replay::require_running() const {
  if (!is_running()) throw Suspended{};
}

STEPD_INLINE void Replay::require_end_of_history(const std::string& how) const {
  if (is_in_history_) throw change(how + " where the history " + next_in_history());
}

STEPD_INLINE const TurnResult& Replay::result_of(std::size_t number) const {
  return *operations_[number].result;
}

STEPD_INLINE bool Replay::has_timed_out(std::size_t number) const {
  const OperationKind kind = operations_[number].kind;
  if (kind != OperationKind::event) return kind == OperationKind::timer;
  return read_leniently<EventOutput>(result_of(number).output.text()).timed_out;
}

STEPD_INLINE bool Replay::is_pending(std::size_t number) const {
  return operations_[number].result == nullptr && !operations_[number].is_discarded;
}

STEPD_INLINE const std::string& Replay::name_of(std::size_t number) const {
  return operations_[number].name;
}

STEPD_INLINE std::optional<std::size_t> Replay::number_of(const std::string& name) const {
  const auto found = numbers_.find(name);
  return found == numbers_.end() ? std::nullopt : std::optional(found->second);
}

STEPD_INLINE std::vector<std::string> Replay::new_names() const {
  std::vector<std::string> names;
  for (auto number = recorded_count(); number < operations_.size(); ++number) {
    const State& operation = operations_[number];
    if (!operation.is_discarded && !operation.precedes_cancel) names.push_back(name_of(number));
  }
  return names;
}

STEPD_INLINE std::string Replay::suspended_answer() const {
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

STEPD_INLINE std::string Replay::last_answer() const {
  std::string answer = "{";
  std::vector<std::size_t> open = open_numbers();
  if (!open.empty()) append_field(answer, "discard", json_text_of(open));
  std::erase_if(open, [this](std::size_t number) { return !operations_[number].is_discarded; });
  if (!open.empty()) append_field(answer, "cancelled", json_text_of(open));
  if (successor_) append_field(answer, "continue", "true");
  return answer;
}

STEPD_INLINE void Replay::append_to(std::string& answer) const {
  if (!turn_.patches.empty()) append_field(answer, "missed_patches", json_text_of(missed_patches_));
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
  if (!lost_to_timer_.empty()) append_field(answer, "lost_to_timer", json_text_of(lost_to_timer_));
  if (!turn_.origins.empty()) append_field(answer, "origins", "true");
  if (!cancellation_.skipped().empty())
    append_field(answer, "skipped", json_text_of(cancellation_.skipped()));
  JsonFields changes = memo_.changes(is_suspended_ ? drawn_ : memo_.draws());
  if (is_suspended_) answers_.append_to(changes);
  if (!bad_events_.empty()) changes.emplace("set_aside", JsonText(json_text_of(set_aside_)));
  if (!changes.empty()) append_field(answer, "memo", json_text_of(changes));
}

STEPD_INLINE std::vector<std::size_t> Replay::open_numbers() const {
  std::vector<std::size_t> numbers;
  for (std::size_t number = 0; number < operations_.size(); ++number) {
    const State& operation = operations_[number];
    const bool is_open = operation.is_discarded ? !operation.is_over : !operation.result;
    if (operation.is_started && is_open && !operation.precedes_cancel) numbers.push_back(number);
  }
  return numbers;
}

STEPD_INLINE void Replay::start_queued() {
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

STEPD_INLINE void Replay::discard(std::size_t number) {
  operations_[number].is_discarded = true;
  if (new_.drop(number)) {
    operations_[number].is_over = true;
  } else if (!is_in_history_ || number >= recorded_count()) {
    discards_.push_back(number);
  }
}

STEPD_INLINE void Replay::prepare_wait(std::span<const std::size_t> awaited) {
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

STEPD_INLINE void Replay::discard_lost_waits(std::span<const std::size_t> awaited) {
  if (raced_waits_.empty() || cancellation_.has_begun()) return;
  const auto is_rival = [&](std::size_t other) { return std::ranges::count(awaited, other) == 0; };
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

STEPD_INLINE std::size_t Replay::wait_again(std::size_t number, const std::string& name,
                                            const std::string& field) {
  require_start(OperationKind::event, {});
  const EventWait& wait = event_waits_.at(number);
  const std::size_t next = start(name, OperationKind::event, [&] {
    return R"({"name":")" + name + R"(","digest":")" + wait.digest + "\"," + field +
           (wait.is_in_race ? in_race_field : "") + wait.fields + '}';
  });
  return describe_wait(next, wait);
}

STEPD_INLINE std::string Replay::replaces(std::size_t number) {
  return "\"replaces\":" + std::to_string(number) + ',';
}

STEPD_INLINE std::string Replay::wider_name(std::size_t number) {
  return "stepd.events#wider-" + std::to_string(number);
}

STEPD_INLINE std::size_t Replay::widen(std::size_t number) {
  discard(number);
  return wait_again(number, wider_name(number), replaces(number));
}

STEPD_INLINE void Replay::widen_open_waits() {
  if (cancellation_.has_begun() || !earlier_results_.empty()) return;
  for (const auto& [number, wait] : event_waits_) {
    if (wait.has_new_keys && is_pending(number)) widen(number);
  }
}

STEPD_INLINE const RecordedOperation& Replay::recorded(std::size_t number) const {
  return turn_.history.operations[number];
}

STEPD_INLINE bool Replay::may_have_events() const {
  const auto is_event = [](const TurnResult& each) {
    return each.output.text().starts_with(R"({"timed_out":)");
  };
  return !event_waits_.empty() || std::ranges::any_of(turn_.results, is_event);
}

STEPD_INLINE bool Replay::is_set_aside(std::size_t number) {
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

STEPD_INLINE void Replay::note_awaited(std::size_t number) {
  require_undiscarded(number);
  operations_[number].is_awaited = true;
}

STEPD_INLINE void Replay::require_undiscarded(std::size_t number) {
  require_running();
  if (operations_[number].is_discarded) {
    fail("bad_operation", "operation " + name_of(number) +
                              " was cancelled, or lost in first(); start it again to use it");
  }
}

STEPD_INLINE void Replay::require_unstopped(std::span<const std::size_t> numbers) {
  if (!cancellation_.has_begun()) return;
  for (const std::size_t number : numbers) {
    if (operations_[number].precedes_cancel && is_pending(number)) cancellation_.raise();
  }
}

STEPD_INLINE void Replay::require_recorded_draws() {
  const Draws& known = memo_.draws();
  if (known.count == 0 || known.results != taken_ || known.count == draws_) return;
  changed("has called flow.random() and flow.uuid() " + std::to_string(draws_) +
          " times where the history has " + std::to_string(known.count));
}

STEPD_INLINE void Replay::suspend() {
  is_suspended_ = true;
  throw Suspended{};
}

STEPD_INLINE void Replay::await_turn() {
  widen_open_waits();
  const bool fits = !has_stopped() && unchecked_.empty() && !refusal_of_changes();
  is_suspended_ = true;
  // Only the exception's way out of the function shows whether it is a bug.
  waits_in_unwinding_ =
      fits && !cancellation_.has_begun() && std::uncaught_exceptions() > uncaught_at_start_;
  if (!fits || waits_in_unwinding_ || !park_ || !park_()) throw Suspended{};
}

STEPD_INLINE void Replay::take_result() {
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

STEPD_INLINE void Replay::take_cancel(const TurnCancel& cancel) {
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

STEPD_INLINE void Replay::require_recorded_operations(std::size_t count) {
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

STEPD_INLINE void Replay::leave_history() {
  if (!unchecked_.empty()) suspend();
  require_recorded_operations(recorded_count());
  if (refusal_of_changes()) suspend();
  is_in_history_ = false;
}

STEPD_INLINE std::string Replay::waits() const {
  const std::vector<std::size_t> open = open_numbers();
  return open.empty() ? "waits" : "waits for " + name_of(open.front());
}

STEPD_INLINE std::string Replay::next_in_history() const {
  for (std::size_t number = 0; number < recorded_count(); ++number) {
    if (!operations_[number].is_started) return "has " + name_of(number);
  }
  return waits();
}

STEPD_INLINE Retry Replay::change(const std::string& difference) {
  return {"workflow_changed",
          "the function " + difference +
              "; restore the old code or guard the change with flow.patched(), and take times " +
              "and random numbers from the flow"};
}

}  // namespace stepd::detail
