#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "model/codec.hpp"
#include "model/damage.hpp"
#include "model/function_instance.hpp"
#include "model/worker_pool.hpp"
#include "storage/exchange.hpp"

/// The instances of workflow functions (I1 to I4, I7, I17, I20, I21). A letter to one is carried by
/// an event that names the instance's job. The letter is `waiting` exactly while that event is
/// given to no wait, so the job's open letters are what it has not used.
namespace stepd::storage {
namespace {

std::string event_id_of(const LetterRow& letter, const engine::GivenEvent& message) {
  return engine::CarriedLetter{.message = message.event.id, .function = letter.subscriber}
      .event_id();
}

/// Only the store knows which message starts a successor. A replayed message may have started a job
/// before, so its new job is keyed by its id (A11).
void bind_first_message(NewJob& job, const engine::GivenEvent& message, bool is_replay) {
  engine::JobDefinition definition = engine::decode_definition(job.definition);
  if (!definition.message) return;
  definition.message->id = message.event.id;
  definition.message->type = message.event.key;
  definition.message->chain = message.chain;
  definition.message->headers = message.headers;
  const std::string root = engine::cause_digest({definition.key_root, message.event.id});
  definition.key_root = is_replay ? "" : engine::in_generation(root, message.generation);
  job.definition = engine::encode(definition);
}

}  // namespace

bool continues_as_new(const engine::InstanceEnd& end) {
  return end.next && engine::is_continuation(engine::decode_definition(end.next->definition));
}

bool Exchange::offer_to_instances(const std::set<std::string>& types, TimePoint now) {
  bool has_woken = false;
  for (const InstanceLine& instance : rows_.instances_with_unread_events()) {
    if (!types.contains(engine::other_build_of(instance.saga))) continue;
    rows_.wake(instance.job, now);
    has_woken = true;
  }
  return has_woken;
}

EventResult Exchange::record(const engine::InstanceReset& reset) {
  const InstanceName name{reset.tenant, reset.saga, reset.correlation};
  std::optional<InstanceLine> line = letters_.instance(name);
  if (!line || !line->awaits_resume) return NothingThere{};
  line->awaits_resume = false;
  letters_.write(name, *line);
  rows_.clear_attention(line->job);
  return Committed{};
}

void Exchange::begin_function_instance(LetterRow& letter, const InstanceName& name, NewJob job,
                                       TimePoint now) {
  bind_first_message(job, letters_.content(letter.message), letter.replayed);
  made_jobs_ = make(job) || made_jobs_;
  letters_.write(name, {name.saga, name.correlation, job.id, {}});
  send_as_event(letter, job.id, {.tenant = name.tenant, .now = now});
}

/// The instance's function may have learnt the key since its last turn, which the engine checks
/// when it loads the job (I20). One without a wait gets a turn anyway, once its operation ends.
void Exchange::send_to_live_instance(LetterRow& letter, JobId instance, const Address& address) {
  send_as_event(letter, instance, address);
  if (letter.state == LetterState::waiting && rows_.has_wait(instance)) {
    send({.job = instance}, address.now);
  }
}

void Exchange::take_over_instance(const NewJob& rerun, const engine::Derivation& from) {
  letters_.write({rerun.tenant, from.subscriber, from.instance},
                 {from.subscriber, from.instance, rerun.id, {}});
  std::vector<LetterRow> unread = letters_.dead_letters(from.origin);
  std::ranges::sort(unread, {}, &LetterRow::number);
  for (LetterRow& letter : unread) {
    letter.replayed = true;
    send_as_event(letter, rerun.id, {.tenant = rerun.tenant, .now = rerun.at});
  }
}

/// The unread messages fare as if they had come after the job. If it has not read its first one, a
/// successor would not read that key either. So each successor gets further than its predecessor.
/// The successor of `continue_as_new` starts in any case, and gets all messages.
void Exchange::end_function_instance(JobId job, const engine::InstanceEnd& end, TimePoint now) {
  const InstanceName name{end.tenant, end.saga, end.correlation};
  const Address address{.tenant = end.tenant, .now = now};
  if (end.next && continues_as_new(end)) {
    made_jobs_ = make(*end.next) || made_jobs_;
    letters_.write(name, {name.saga, name.correlation, end.next->id, {}});
    return rows_.hand_on(job, end.next->id);
  }
  std::optional<std::string> ignored_key;
  bool has_successor = false;
  for (LetterRow& letter : letters_.open_letters(job)) {
    if (end.next && has_successor) {
      send_as_event(letter, end.next->id, address);
      continue;
    }
    const engine::TakenEvent message = letters_.content(letter.message).event;
    if (message.id == end.first_message) ignored_key = message.key;
    if (end.next && letter.starts && !message.damaged && message.key != ignored_key) {
      begin_function_instance(letter, name, *end.next, now);
      has_successor = true;
    } else {
      bury_unread(letter, job, address);
    }
  }
  if (has_successor) return;
  letters_.write(name, {name.saga, name.correlation, job, now, end.awaits_resume});
}

/// The event keeps the time of its message, so a successor gets the events in their order (E13).
void Exchange::send_as_event(LetterRow& letter, JobId instance, const Address& address) {
  engine::GivenEvent message = letters_.content(letter.message);
  const SentEvent sent{.tenant = address.tenant,
                       .id = event_id_of(letter, message),
                       .key = message.event.key,
                       .job = instance,
                       .data = std::move(message.event.data),
                       .at = letter.replayed ? address.now : message.event.at};
  const auto earlier = rows_.event(sent.tenant, sent.id);
  const bool is_id_taken = earlier && !rows_.remove(earlier->number);
  if (is_id_taken || message.event.damaged) {
    bury(letter, is_id_taken ? DeadReason::id_taken : DeadReason::gave_up, address.now);
    if (!is_id_taken) letter.error = engine::damage_of_message(message.event.id).error();
    return letters_.write(letter);
  }
  engine::TakenEvent event{rows_.insert(sent), sent.id, sent.key, sent.data, sent.at};
  const auto wait = rows_.first_wait(sent);
  queue(letter, instance);
  if (wait) letter.state = LetterState::taken;
  letters_.write(letter);
  if (!wait) return;
  end_wait(wait->job, wait->slot);
  rows_.give(event.number, *wait);
  send({.job = wait->job, .posts = {{wait->slot.step, wait->call, std::move(event)}}}, address.now);
}

/// The dead letter keeps its job, whose rerun or resume then gets it (I4).
void Exchange::bury_unread(LetterRow& letter, JobId instance, const Address& address) {
  const std::string id = event_id_of(letter, letters_.content(letter.message));
  if (const auto event = rows_.event(address.tenant, id)) rows_.remove(event->number);
  bury(letter, DeadReason::ended, address.now);
  letter.job = instance;
  letters_.write(letter);
}

void Exchange::note_given(std::string_view event_id, JobId to) {
  const auto carried = engine::letter_carried_by(event_id);
  if (!carried) return;
  const auto letter =
      letters_.letter(rows_.tenant_of(to).value_or(""), carried->message, carried->function);
  if (letter && letter->state == LetterState::waiting) letters_.take_letter(letter->number);
}

/// A function may hold an unread event for longer than the store keeps its message (M16).
void Exchange::note_returned(const SentEvent& event, const Change& change) {
  const auto carried = engine::letter_carried_by(event.id);
  const auto stored = carried ? rows_.event(event.tenant, event.id) : std::nullopt;
  if (!carried || !stored || !event.job) return;
  auto letter = letters_.letter(event.tenant, carried->message, carried->function);
  if (!letter) {
    const auto head = letters_.message(event.tenant, carried->message);
    const engine::Letter message{.id = carried->message,
                                 .type = stored->key,
                                 .correlation = head ? head->correlation : carried->message,
                                 .body = stored->data,
                                 .at = stored->at,
                                 .keyed_by_id = true};
    letter = LetterRow{.message = letters_.restore({.tenant = event.tenant, .letter = message}),
                       .subscriber = carried->function};
  }
  const bool ends_now = change.instance_end && change.job == event.job;
  if (!ends_now && rows_.obstacle(event)) {
    return bury_unread(*letter, *event.job, {.tenant = event.tenant, .now = change.now()});
  }
  queue(*letter, *event.job);
  letters_.write(*letter);
}

}  // namespace stepd::storage
