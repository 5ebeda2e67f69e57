#include <algorithm>
#include <utility>
#include <vector>

#include "base/json/canonical.hpp"
#include "base/json/json_value.hpp"
#include "model/cause_digest.hpp"
#include "model/codec.hpp"
#include "model/source_message.hpp"
#include "storage/delivery_names.hpp"
#include "storage/exchange.hpp"
#include "storage/expired_ids.hpp"

/// Messages and their letters: what one meets where it is to go (M3 to M8, M15, M16).
namespace stepd::storage {

using engine::Delivery;
using engine::GivenEvent;

namespace {

/// In the record, and with no instance yet: the next one of that correlation id takes it (M6).
void bury_early(LetterRow& letter, const std::string& correlation, TimePoint now) {
  bury(letter, DeadReason::no_instance, now);
  letter.awaits = correlation;
}

void queue_early_letters(LetterRows& letters, const InstanceName& awaited, JobId instance) {
  for (LetterRow& early : letters.early_letters(awaited)) {
    queue(early, instance);
    letters.write(early);
  }
}

/// The instance that a delivery names, under any spelling of its name. A live one goes first.
std::optional<InstanceLine> addressed_instance(LetterRows& letters, const std::string& tenant,
                                               const Delivery& to) {
  std::optional<InstanceLine> ended;
  for (const std::string& name : names_of(to)) {
    auto found = letters.instance({tenant, to.subscriber, name});
    if (found && !found->ended_at) return found;
    if (found && !(ended && ended->awaits_resume)) ended = std::move(found);
  }
  return ended;
}

/// An opened bundle has all its jobs in memory, each with the message's body (D14).
std::size_t letters_in_next_bundle(std::span<const Delivery*> deliveries) {
  constexpr std::size_t opened_bytes_max = std::size_t{8} << 20U;
  std::size_t letters = 0;
  std::size_t bytes = 0;
  for (const Delivery* to : deliveries) {
    if (to->job) bytes += to->job->definition.size();
    if (++letters == Bundle::letters_max || bytes >= opened_bytes_max) break;
  }
  return letters;
}

/// Returns the exchange, routing key and type in a RabbitMQ message's headers, or an empty string.
std::string route_in(const text::JsonText& headers) {
  if (headers.empty()) return {};
  const boost::json::value all = text::value_of(headers.view());
  std::string route;
  for (const char* pointer : {"/exchange", "/routing_key", "/properties/type"}) {
    boost::system::error_code absent;
    if (const auto* part = all.find_pointer(pointer, absent)) route += text::text_of(*part);
  }
  return route;
}

/// Returns the route of a repeated RabbitMQ message, or an empty string if the first is known to
/// have come by the same one. An expired or damaged message has no headers that could show this.
/// The plugin's ids include the route only while its connection remembers the first (M2).
std::string changed_route(const MessageLine& first, const SentMessage& sent) {
  if (!sent.id.starts_with("rabbitmq-")) return {};
  std::string route = route_in(sent.headers);
  if (route == route_in(first.headers)) return {};
  return route;
}

/// Says how the first message of an id differs from a later one, and what an operator can do.
std::string explain_conflict(const MessageLine& first, bool has_same_content) {
  if (!has_same_content) {
    return "with other content; give each message its own id, and replay this one to deliver it";
  }
  return std::string{first.headers.empty() ? "whose headers are gone and that may have had"
                                           : "with"} +
         " another exchange, routing key or type; give each message its own message_id, and "
         "replay this one unless it was delivered before";
}

/// Returns the consumer of an outbox's row as it was before the engine started the row's job for
/// it. It then runs, and submits that job like a client (P15).
NewJob unstarted(NewJob consumer) {
  const std::vector<engine::Entry> first_row{engine::Submitted{}};
  consumer.first_row = engine::encode(first_row);
  consumer.head = {.word = engine::JobWord::queued, .due = consumer.at};
  return consumer;
}

}  // namespace

bool is_repeat(const MessageLine& first, const SentMessage& message) {
  if (first.damaged) return true;  // Only its id can be compared.
  if (first.type != message.type || first.to != message.to) return false;
  if (first.body.empty() && first.correlation.empty()) return true;  // It was erased (D15).
  if (first.correlation != message.correlation && !message.inherits_correlation) return false;
  // Of one whose body has gone only the names can be compared.
  return first.body.empty() || first.body == message.body ||
         text::canonical(first.body.view()) == text::canonical(message.body.view());
}

void Exchange::record_of_call(const SentMessage& sent) {
  if (sent.type == engine::event_message_type) {
    // A repeated id does nothing (E10).
    static_cast<void>(record(engine::event_in(sent), /*may_refuse=*/false));
    return;
  }
  if (sent.type == engine::position_message_type) {
    return letters_.write(
        engine::StoredDefinition{.key = engine::position_key(sent.tenant, sent.id),
                                 .content = sent.body,
                                 .applied = false,
                                 .at = sent.at},
        letters_.definitions_revision());
  }
  const EventResult result = record(sent);
  const auto* repeated = std::get_if<MessageRepeated>(&result);
  if (!repeated || sent.spare_id.empty()) return;
  const bool has_same_content = is_repeat(repeated->first, sent);
  const std::string route = has_same_content ? changed_route(repeated->first, sent) : "";
  if (has_same_content && route.empty()) return;
  SentMessage renamed = sent;
  renamed.id = has_same_content
                   ? engine::cause_digest({sent.id, route})
                   : engine::cause_digest({sent.spare_id, sent.id, sent.type, sent.correlation,
                                           sent.to, sent.body.view()});
  const auto number = letters_.insert(renamed);
  if (!number) return;  // the same again
  const std::string explanation = explain_conflict(repeated->first, has_same_content);
  for (const Delivery& to : sent.deliveries) {
    LetterRow letter{.message = *number, .subscriber = to.subscriber, .starts = to.hears.starts};
    bury(letter, DeadReason::id_taken, sent.at);
    letter.error = {"message_id_taken", "it was published with the id \"" + sent.id +
                                            "\", which names a message " + explanation};
    letters_.write(letter);
  }
}

EventResult Exchange::record(const SentMessage& sent) {
  const auto digest = sent.generation == 0 ? digest_of_id(sent.tenant, sent.id) : std::nullopt;
  if (const std::uint32_t uses = digest ? letters_.expired_uses(*digest) : 0; uses != 0) {
    SentMessage reuse = sent;
    reuse.generation = uses;
    for (Delivery& to : reuse.deliveries) set_generation(to, uses);
    return record(reuse);
  }
  const auto number = letters_.insert(sent);
  if (!number) return MessageRepeated{*letters_.message(sent.tenant, sent.id)};
  const std::uint32_t bundled = bundle(*number, sent);
  MessageStored stored{.letters = bundled};
  for (const Delivery& to : sent.deliveries) {
    if (bundled != 0 && fits_bundle(to)) continue;
    stored = add_letters(stored, {.message = *number}, to, {.tenant = sent.tenant, .now = sent.at});
  }
  return stored;
}

MessageStored Exchange::add_letters(MessageStored stored, LetterRow letter, const Delivery& to,
                                    const Address& address) {
  const bool has_ended =
      to.once && !letters_.remove(engine::Subscription{
                     .tenant = address.tenant, .subscriber = to.subscriber, .hears = to.hears});
  if (has_ended) return stored;
  letter.subscriber = to.subscriber;
  letter.starts = to.hears.starts;
  if (!to.hears.observed_in.empty()) {
    stored.letters += tell_observers(letter, to, address);
  } else if (deliver(letter, to, address)) {
    ++stored.letters;
    if (letter.state == LetterState::dead) ++stored.dead;
  }
  return stored;
}

std::uint32_t Exchange::bundle(engine::EventNumber message, const SentMessage& sent) {
  std::vector<const Delivery*> fitting;
  for (const Delivery& to : sent.deliveries) {
    if (fits_bundle(to)) fitting.push_back(&to);
  }
  if (fitting.size() <= Bundle::letters_max) return 0;
  for (std::span<const Delivery*> rest = fitting; !rest.empty();) {
    const std::size_t letters = letters_in_next_bundle(rest);
    letters_.write(bundle_of(message, sent, rest.first(letters)));
    rest = rest.subspan(letters);
  }
  made_jobs_ = true;
  bundled_ = message;
  return static_cast<std::uint32_t>(fitting.size());
}

bool Exchange::open_bundle(engine::EventNumber up_to) {
  const auto taken = letters_.take_bundle(up_to);
  if (!taken) return false;
  for (const Delivery& to : deliveries_in(*taken)) {
    LetterRow letter{.message = taken->message, .subscriber = to.subscriber};
    // Only the letters of a damaged bundle die here, and their retention needs a time.
    deliver(letter, to, {.now = to.job ? TimePoint{} : letters_.published_at(taken->message)});
  }
  return true;
}

EventResult Exchange::record(const engine::Redelivery& asked) {
  auto letter = letters_.letter(asked.letter);
  if (!letter || letter->state != LetterState::dead) return NothingThere{};
  const Address address{.tenant = asked.tenant, .now = asked.at};
  if (!asked.subscribers.empty()) {
    MessageStored stored;
    for (Delivery to : asked.subscribers) {
      set_generation(to, letters_.generation_of(letter->message));
      stored = add_letters(stored, {.message = letter->message, .replayed = true}, to, address);
    }
    // Subscribers may all decline, as a `once` that has ended does. The message is then kept.
    if (stored.letters == 0) return MessageStored{.letters = 1, .dead = 1};
    letters_.remove_letter(asked.letter);
    return stored;
  }
  if (!asked.to && letter->keys_spent && letter->replayed) {
    // It stays as taken, so a rerun of an earlier job knows that the keys are spent (A11).
    letter->state = LetterState::taken;
    letter->reason = DeadReason::none;
    letter->died_at.reset();
    letters_.write(*letter);
    return Committed{};
  }
  if (!asked.to) {
    letters_.remove_letter(asked.letter);
    return Committed{};
  }
  const bool is_observed = !asked.to->hears.observed_in.empty();
  if (is_observed && letter->reason == DeadReason::id_taken) {
    letters_.remove_letter(std::exchange(letter->number, {}));
    return MessageStored{.letters = tell_observers(*letter, *asked.to, address)};
  }
  letter->replayed = true;
  if (is_observed && letter->job && !rows_.obstacle({.tenant = asked.tenant, .job = letter->job})) {
    hand_over(*letter, *letter->job, address.now);  // to the one that had it
  } else if (is_observed) {
    bury(*letter, DeadReason::ended, address.now);
    letters_.write(*letter);
  } else {
    Delivery to = *asked.to;
    set_generation(to, letters_.generation_of(letter->message));
    static_cast<void>(deliver(*letter, to, address));
  }
  return MessageStored{.letters = 1, .dead = letter->state == LetterState::dead ? 1U : 0U};
}

EventResult Exchange::record(const engine::SubscriptionEdit& edit) {
  if (!edit.ends) {
    letters_.write(edit.subscription);
  } else if (!letters_.remove(edit.subscription)) {
    return NothingThere{};
  }
  return Committed{};
}

EventResult Exchange::record(const engine::DefinitionEdit& edit) {
  if (letters_.definitions_revision() != edit.revision) return NothingThere{};
  for (const engine::StoredDefinition& row : edit.rows) {
    const bool is_schedule = row.key.kind == engine::DefinitionKind::schedule;
    letters_.write(is_schedule ? with_progress(row) : row, edit.revision + 1);
  }
  for (const engine::PolicyEdit& each : edit.policies) permits_.record(each);
  for (const engine::SubscriptionEdit& each : edit.subscriptions) static_cast<void>(record(each));
  return Committed{};
}

bool Exchange::deliver(LetterRow& letter, const Delivery& to, const Address& address) {
  if (to.to_instance) return deliver_to_instance(letter, to, address);
  if (to.bad_arguments) {
    bury(letter, DeadReason::gave_up, address.now);
    letter.error = to.bad_arguments->error;
    if (const auto& fault = to.bad_arguments->fault) static_cast<void>(record(*fault));
  } else if (!to.job) {
    bury(letter, DeadReason::no_subscriber, address.now);
    if (to.subscriber.empty()) {
      letter.error = {std::string(engine::unheard_code),
                      "stepd delivers it as soon as its type has a subscription"};
    }
  } else {
    const bool is_key_taken = to.child && rows_.is_duplicate(*to.child);
    made_jobs_ =
        (is_key_taken ? make(unstarted(*to.job), letter.message) : make(*to.job, letter.message)) ||
        made_jobs_;
    if (to.child && !is_key_taken) start(*to.child);
    queue(letter, to.job->id);
    letter.state = LetterState::taken;
  }
  letters_.write(letter);
  return true;
}

/// As the table of the chapter "Messages" in RULES.md has it.
bool Exchange::deliver_to_instance(LetterRow& letter, const Delivery& to, const Address& address) {
  if (to.name.empty()) {
    bury(letter, DeadReason::no_correlation, address.now);
    letters_.write(letter);
    return true;
  }
  const InstanceName name{address.tenant, to.subscriber, to.name};
  const auto there = addressed_instance(letters_, address.tenant, to);
  const bool is_live = there && !there->ended_at;
  const bool may_start = to.hears.starts && to.job;
  if (is_live && to.hears.joins) {
    to.to_function ? send_to_live_instance(letter, there->job, address)
                   : hand_over(letter, there->job, address.now);
    return true;
  }
  if (there && there->awaits_resume && to.to_function) {
    bury(letter, DeadReason::ended, address.now);
    letter.job = there->job;
    letter.error = {"awaits_resume", "it is kept for the resume of the instance's job"};
    letters_.write(letter);
    return true;
  }
  if (!is_live && may_start && to.to_function) {
    begin_function_instance(letter, name, *to.job, address.now);
    for (const std::string& spelling : names_of(to)) {
      for (LetterRow& early : letters_.early_letters({name.tenant, name.saga, spelling})) {
        send_as_event(early, to.job->id, address);
      }
    }
    return true;
  }
  if (!is_live && may_start && (!there || to.hears.restarts)) {
    begin_instance(letter, name, *to.job);
    for (const std::string& spelling : to.spellings) {
      if (spelling == to.name) continue;
      queue_early_letters(letters_, {name.tenant, name.saga, spelling}, to.job->id);
    }
    return true;
  }
  if (!is_live && to.hears.only_there) return false;
  if (is_live) {
    bury(letter, DeadReason::already_started, address.now);
  } else if (there) {
    bury(letter, DeadReason::ended, address.now);
    if (to.to_function) letter.job = there->job;  // Its resume and its erasure find it (I4, I6).
  } else {
    bury_early(letter, to.name, address.now);
  }
  letters_.write(letter);
  return true;
}

/// One letter for each; they never start an instance, and none is no error (M7).
std::uint32_t Exchange::tell_observers(LetterRow letter, const Delivery& to,
                                       const Address& address) {
  std::vector<JobId> observers;
  for (const std::string& value : names_of(to)) {
    const auto found = letters_.observers(address.tenant, to.subscriber, {to.hears.type, value});
    observers.insert(observers.end(), found.begin(), found.end());
  }
  for (const JobId instance : observers) hand_over(letter, instance, address.now);
  return static_cast<std::uint32_t>(observers.size());
}

/// The letter is in its hand from the first moment on; those that came too early follow (M6).
void Exchange::begin_instance(LetterRow& letter, const InstanceName& name, const NewJob& job) {
  made_jobs_ = make(job) || made_jobs_;
  letters_.write(name, {name.saga, name.correlation, job.id, {}});
  queue(letter, job.id);
  letter.state = LetterState::given;
  letter.given_call = 0;
  letters_.write(letter);
  queue_early_letters(letters_, name, job.id);
}

/// One at a time, in the order in which they were published (M8): while the instance waits, no
/// other letter does.
void Exchange::hand_over(LetterRow& letter, JobId instance, TimePoint now) {
  queue(letter, instance);
  letter.given_call = rows_.call_waiting(instance, {.step = 0});
  if (!letter.given_call) return letters_.write(letter);
  letter.state = LetterState::given;
  letters_.write(letter);
  rows_.end_wait(instance, {.step = 0});
  Mail mail{.job = instance};  // who has it not in memory finds the letter with its record
  if (rows_.is_held(instance)) mail.posts = letters_.given_letters(instance);
  send(std::move(mail), now);
}

void Exchange::give_letter(GivenEvent letter, JobId instance, TimePoint now) {
  letters_.give_letter(letter.event.number, letter.call);
  send({.job = instance, .posts = {std::move(letter)}}, now);
}

/// It keeps its job, which says how it came to this and can be run again.
void Exchange::give_up(JobId job, const engine::GivenUp& given_up, TimePoint now) {
  const engine::Letter& of = given_up.letter;
  const bool is_of_instance = of.number != engine::EventNumber{};
  auto letter = is_of_instance ? letters_.letter(of.number)
                               : letters_.letter(given_up.tenant, of.id, given_up.subscriber);
  if (!letter) {
    letter = LetterRow{.message = letters_.restore(given_up), .subscriber = given_up.subscriber};
  }
  bury(*letter, DeadReason::gave_up, now);
  letter->job = job;
  letter->error = given_up.error;
  letter->keys_spent = given_up.keys_spent;
  letters_.write(*letter);
}

void Exchange::end_instance(JobId job, const engine::InstanceEnd& end, TimePoint now) {
  if (!end.first_message.empty()) return end_function_instance(job, end, now);
  const InstanceName name{end.tenant, end.saga, end.correlation};
  letters_.write(job, engine::Observations{});
  std::vector<LetterRow> open = letters_.open_letters(job);
  const auto starter = std::ranges::find_if(open, &LetterRow::starts);
  if (end.next && starter != open.end()) {
    LetterRow first = std::move(*starter);
    open.erase(starter);
    for (LetterRow& letter : open) {
      queue(letter, end.next->id);
      letters_.write(letter);
    }
    return begin_instance(first, name, *end.next);
  }
  if (end.has_begun) {
    letters_.write(name, {name.saga, name.correlation, job, now});
  } else {
    letters_.remove(name);
  }
  for (LetterRow& letter : open) {
    if (end.has_begun) {
      bury(letter, DeadReason::ended, now);
    } else {
      bury_early(letter, end.correlation, now);
    }
    letters_.write(letter);
  }
}

}  // namespace stepd::storage
