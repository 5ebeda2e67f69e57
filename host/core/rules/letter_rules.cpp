#include <algorithm>

#include "host/core/rules/rules.hpp"
#include "model/cause_digest.hpp"
#include "model/damage.hpp"

/// What an instance of a saga does between its calls: it waits for the next letter or time-out and
/// takes it into its hand (M8, M14).
namespace stepd::engine {
namespace {

/// The one that is due first; there is one.
std::vector<Timeout>::const_iterator first_due(const std::vector<Timeout>& timeouts) {
  return std::ranges::min_element(timeouts, {}, [](const Timeout& each) { return each.due.at; });
}

void take(Entries& entries, const JobState& job, StepIndex step, Letter letter) {
  entries.push_back(LetterTaken{step, job.steps[step].last_call, std::move(letter)});
  entries.push_back(moved(job, step, Ready{}));
}

/// The instance has just taken a damaged message. That becomes a dead letter without a call (D10).
void refuse_damaged(Entries& entries, JobState job, const GivenEvent& given) {
  for (const Entry& entry : entries) apply(job, entry);
  StepMoved entry = moved(job, given.step, Ready{});
  Error error = damage_of_message(given.event.id).error();
  if (goes_on_without(job, given.step)) {
    return drop_letter(entries, job, std::move(entry), std::move(error));
  }
  give_up(entries, job, {given.step, std::move(entry), AbandonReason::refused, std::move(error)});
}

}  // namespace

Wait wait_for_letter(const std::vector<Timeout>& timeouts) {
  Wait wait{.takes_event = true};
  if (!timeouts.empty()) wait.due = first_due(timeouts)->due;
  return wait;
}

std::vector<Timeout> with_wishes(const StepState& step, const Outcome& outcome, TimePoint now) {
  std::vector<Timeout> timeouts = step.timeouts;
  for (const TimeoutWish& wish : outcome.timeouts) {
    std::erase_if(timeouts, [&wish](const Timeout& each) { return each.name == wish.name; });
    if (!wish.span) continue;
    const Duration span = std::max(*wish.span, Duration(message_limits::timeout_min));
    const std::string cause =
        step.letter ? in_generation(cause_digest({step.letter->id}), step.letter->generation) : "";
    timeouts.push_back({wish.name, {now + span, span}, cause});
  }
  return timeouts;
}

void end_letter(Entries& entries, StepMoved entry, const std::vector<Timeout>& timeouts) {
  entry.effect = Effect::none;
  entry.attempts = 0;
  entry.in_doubt = false;
  entry.resuming = true;
  entry.crashes_in_row = 0;
  entry.lost_in_row = 0;
  entry.to = Suspended{wait_for_letter(timeouts)};
  entries.push_back(std::move(entry));
}

bool goes_on_without(const JobState& job, StepIndex step) {
  const StepState& state = job.steps[step];
  return is_instance(job) && state.letter && state.has_begun && !job.backward;
}

void drop_letter(Entries& entries, const JobState& job, StepMoved entry, Error error) {
  const StepState& state = job.steps[entry.step];
  entries.push_back(LetterDropped{entry.step, state.letter->number, std::move(error)});
  end_letter(entries, std::move(entry), state.timeouts);
}

std::optional<Letter> letter_of(const JobState& job, StepIndex step) {
  const auto& enclosure = job.definition->enclosure;
  const auto& link = enclosure ? enclosure->message : job.definition->message;
  if (!link) return std::nullopt;
  std::optional<Letter> letter = job.steps[step].letter;
  if (!link->instance) {
    letter = Letter{.id = link->id,
                    .type = link->type,
                    .correlation = link->correlation,
                    .at = job.accepted_at,
                    .chain = link->chain,
                    .headers = link->headers,
                    .replayed = link->replayed};
  }
  if (letter && job.chain_restarted) letter->chain = 0;
  return letter;
}

Decision letter_came(const JobState& job, const GivenEvent& given) {
  const StepState& state = job.steps[given.step];
  const auto* suspended = std::get_if<Suspended>(&state.condition);
  if (!suspended || state.last_call != given.call) {
    const bool is_known = state.letter && state.letter->number == given.event.number;
    return Ignored{is_known ? Ignored::Why::repeated_request : Ignored::Why::late_report};
  }
  const TakenEvent& event = given.event;
  Entries entries;
  take(entries, job, given.step,
       {.number = event.number,
        .id = event.id,
        .type = event.key,
        .correlation = given.correlation,
        .body = event.data,
        .at = event.at,
        .chain = given.chain,
        .headers = given.headers,
        .keyed_by_id = given.keyed_by_id,
        .replayed = given.replayed,
        .generation = given.generation});
  if (event.damaged) refuse_damaged(entries, job, given);
  return entries;
}

void take_timeout(Entries& entries, const JobState& job, StepIndex step,
                  const std::optional<Due>& ends, TimePoint now) {
  const StepState& state = job.steps[step];
  const auto due = std::ranges::find_if(state.timeouts,
                                        [&ends](const Timeout& each) { return each.due == ends; });
  if (due == state.timeouts.end()) return;
  std::vector<Timeout> left;
  std::ranges::copy_if(state.timeouts, std::back_inserter(left),
                       [&due](const Timeout& each) { return each.name != due->name; });
  // One without a cause is named by the call that had asked for the wait.
  const bool has_cause = !due->cause.empty();
  const std::string type = timeout_type(due->name);
  take(entries, job, step,
       {.id = type + "/" + (has_cause ? due->cause : std::to_string(state.last_call)),
        .type = type,
        .correlation = job.definition->message->correlation,
        .body = {},
        .at = now,
        .keyed_by_id = has_cause});
  entries.push_back(TimeoutsSet{step, std::move(left)});
}

}  // namespace stepd::engine
