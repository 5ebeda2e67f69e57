#include "host/core/engine/message_router.hpp"

#include "base/json/json_children.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_pointer.hpp"
#include "base/json/value_name.hpp"
#include "host/core/definition/arguments.hpp"
#include "host/core/definition/document.hpp"
#include "host/core/definition/step_snapshot.hpp"
#include "host/core/definition/type_settings.hpp"
#include "host/core/definition/validate.hpp"
#include "host/core/engine/call_keys.hpp"
#include "host/core/engine/instance_jobs.hpp"
#include "host/core/engine/job_ids.hpp"
#include "host/core/engine/source_calls.hpp"
#include "host/core/rules/failure_message.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/why.hpp"
#include "model/cause_digest.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "model/source_message.hpp"
#include "model/tags.hpp"

namespace stepd::engine {
namespace {

/// What a workflow finds under /args.
text::JsonText as_args(const SentMessage& message) {
  std::string json = "{\"id\":" + text::in_quotes(message.id);
  json += ",\"type\":" + text::in_quotes(message.type);
  json += ",\"correlation\":" + text::in_quotes(message.correlation);
  json += ",\"body\":";
  json += message.body.view();
  if (!message.headers.empty()) json += ",\"headers\":" + message.headers.text();
  return text::JsonText(json + "}");
}

/// Replaces the message in the job's `args` by the arguments that the subscription makes of it, and
/// resolves the tags (V6). With an error the job must not be used.
std::optional<Error> bind_message(JobDefinition& job, const SentMessage& message,
                                  const Limits& limits) {
  if (job.args_template.empty() && job.tags.empty()) return std::nullopt;
  text::JsonText args = job.args;
  if (!job.args_template.empty()) {
    const Document document{.job = job, .output_of = [](StepIndex) { return std::string_view(); }};
    Resolution made =
        resolve_template(job.args_template.view(), document, limits.inline_args_max());
    if (const auto* error = std::get_if<Error>(&made))
      return Error{"bad_arguments", error->message};
    args = std::get<text::JsonText>(std::move(made));
    if (!args.view().starts_with('{')) {
      return Error{"bad_arguments", "the subscription's args do not yield an object"};
    }
    job.args_template = {};
    job.message_body = message.body;
  }
  const std::vector<text::Problem> problems = bind_arguments(job, std::move(args));
  if (problems.empty()) return std::nullopt;
  return Error{"bad_arguments", problems.front().pointer + ": " + problems.front().message};
}

/// The body of the message `fault:T` (M13).
text::JsonText fault_body(const Letter& letter, const std::string& subscriber, const Error& error) {
  std::string body = "{\"message\":{\"id\":" + text::in_quotes(letter.id);
  body += ",\"type\":" + text::in_quotes(letter.type) + ",\"body\":";
  body += letter.body.empty() ? std::string_view("{}") : letter.body.view();
  body += "},\"subscriber\":" + text::in_quotes(subscriber);
  body += ",\"error\":{\"code\":" + text::in_quotes(error.code);
  body += ",\"message\":" + text::in_quotes(error.message) + "}}";
  return text::JsonText(std::move(body));
}

MessageLink link_to(const SentMessage& message, const Subscription& subscription) {
  if (subscription.saga) {
    return {.correlation = message.correlation,
            .subscriber = subscription.subscriber,
            .instance = true};
  }
  return {.id = message.id,
          .type = message.type,
          .correlation = message.correlation,
          .subscriber = subscription.subscriber,
          .chain = message.chain,
          .headers = message.headers};
}

/// The part of a workflow's arguments that the message said.
text::JsonText body_in(const JobDefinition& definition) {
  if (!definition.message_body.empty()) return definition.message_body;
  if (definition.args.empty()) return definition.steps.front().args;
  text::JsonChildren members;
  return text::JsonText(std::string(members.child(definition.args.view(), "body")));
}

/// The text, number or truth value at this place; empty: there is none.
text::ValueName value_at(const text::JsonText& json, std::string_view pointer) {
  text::JsonChildren members;
  std::string_view part = json.view();
  for (const std::string& token :
       text::pointer_tokens(pointer).value_or(std::vector<std::string>{})) {
    part = members.child(part, token);
    if (part.empty()) return {};
  }
  const bool is_plain = part.front() != '{' && part.front() != '[' && part != "null";
  return is_plain ? text::value_name(part) : text::ValueName{};
}

/// What a call publishes finds back to its instance, whatever that was found by (M4).
std::string correlation_of(const JobState& job, const std::optional<Letter>& letter) {
  if (is_instance(job)) return job.definition->message->correlation;
  return letter ? letter->correlation : std::string{};
}

/// An instance waits from its first moment on: the message that begins it comes as any other.
Entries first_row_of(const MessageLink& link) {
  if (!link.instance) return {Submitted{}};
  return {Submitted{}, StepMoved{.resuming = true, .to = Suspended{wait_for_letter({})}}};
}

JobDefinition job_for(const SentMessage& message, const Subscriber& to, const std::string& name) {
  JobDefinition definition;
  if (to.workflow) {
    definition = *to.workflow;
    definition.args = as_args(message);
  } else {
    definition.name = to.as.subscriber;
    definition.steps = {{.id = "handle", .type = to.as.subscriber, .args = text::JsonText("{}")}};
    if (!to.as.saga) definition.steps.front().args = message.body;
  }
  definition.tenant = message.tenant;
  definition.message = link_to(message, to.as);
  definition.message->correlation = name;
  return definition;
}

/// Lets the job of a message be made for a build that subscribes to its type.
void prefer_subscriber(JobDefinition& definition, std::string_view message_type,
                       const HostContext& host) {
  StepDefinition& step = definition.steps.front();
  if (!definition.message || definition.message->subscriber != step.type) return;
  const StepType* loaded = host.catalogue->find(step.type);
  if (loaded == nullptr || loaded->subscribes_to(message_type)) return;
  for (const EarlierBuild& build : host.catalogue->earlier_builds(step.type)) {
    if (!build.loaded_elsewhere || !build.type.subscribes_to(message_type)) continue;
    step.snapshot = snapshot_of(build.type, step, host.settings.defaults, definition);
    return;
  }
}

}  // namespace

/// What a plugin hears of is for every tenant. A tenant that ends it has a row of its own that says
/// so, which loading the plugin does not change; making it again takes that row away.
void MessageRouter::subscribe(SubscriptionAsked& event) {
  const Subscription& asked = event.edit.subscription;
  Subscription of_plugin = asked;
  of_plugin.tenant.clear();
  const Subscriber* own = subscribers_.find(asked);
  const bool has_own = own && !own->as.silenced;
  const bool is_of_plugin = subscribers_.find(of_plugin) != nullptr;
  if (event.edit.ends && is_of_plugin && !has_own) {
    event.edit = {{.tenant = asked.tenant,
                   .subscriber = asked.subscriber,
                   .hears = {.type = asked.hears.type},
                   .silenced = true}};
  } else if (!event.edit.ends && is_of_plugin && asked.workflow.empty() && own && !has_own) {
    event.edit = {own->as, true};
  }
  follow(event.edit);
  output_.post(event.reply, std::move(event.edit));
}

/// Those of a plugin outlive it: while it is away its letters wait (M17).
void MessageRouter::follow(const SubscriptionEdit& edit) {
  if (edit.ends) {
    subscribers_.end(edit.subscription);
  } else {
    subscribers_.put(edit.subscription);
  }
}

/// Another host may have edited the subscriptions of our plugins, and may know of a newer build. A
/// second later both know the same catalogues, so they do not undo each other's edits.
void MessageRouter::replace(std::span<const Subscription> subscriptions) {
  subscribers_ = {};
  for (const Subscription& each : subscriptions) subscribers_.put(each);
  if (resubscribe_at_ || subscribers_.edits_for(*host_.catalogue).empty()) return;
  resubscribe_at_ = host_.now.steady + std::chrono::seconds(1);
}

/// The other hosts do not count one that drains, and edit in its place (N8).
void MessageRouter::subscribe_plugins() {
  resubscribe_at_.reset();
  if (host_.draining && host_.catalogue->has_other_hosts) return;
  for (SubscriptionEdit& wanted : subscribers_.edits_for(*host_.catalogue)) {
    follow(wanted);
    output_.postings.emplace_back(std::move(wanted));
  }
}

void MessageRouter::send(MessageSent& event) {
  const Subscription* recipient = event.recipient ? &*event.recipient : nullptr;
  output_.post(event.reply,
               message_of(std::move(event.message), {.tenant = event.tenant}, recipient));
}

void MessageRouter::replay(LetterAsked& event) {
  Redelivery redelivery{.tenant = event.tenant, .letter = event.letter, .at = host_.now.wall};
  if (event.recipient) {
    event.message.is_unheard = true;
    const SentMessage message = message_of(std::move(event.message), {.tenant = event.tenant});
    redelivery.to = delivery_of(message, subscriber_of(*event.recipient), &event);
    window_.note_store_grew();
  } else if (!event.forget) {
    const auto meant = subscribers_.of(event.message.type, event.tenant, event.subscriber);
    if (meant.empty()) {
      std::string refusal =
          event.subscriber.empty()
              ? "nothing subscribes to " + event.message.type + ": add a subscription first"
              : event.subscriber + " does not subscribe to " + event.message.type +
                    ": load its plugin or make the subscription, then replay";
      output_.effects.push_back({.action = AnswerEvent{event.reply, {}, std::move(refusal)}});
      return;
    }
    const SentMessage message = message_of(std::move(event.message), {.tenant = event.tenant});
    if (event.subscriber.empty()) {
      for (const Subscriber* to : meant) {
        redelivery.subscribers.push_back(delivery_of(message, *to, &event));
      }
    } else {
      redelivery.to = delivery_of(message, *meant.front(), &event);
    }
  }
  output_.post(event.reply, std::move(redelivery));
}

SentMessage MessageRouter::message_of(Publish wish, const Publisher& from,
                                      const Subscription* recipient) {
  SentMessage message{.tenant = from.tenant,
                      .id = std::move(wish.id),
                      .type = std::move(wish.type),
                      .correlation = std::move(wish.correlation),
                      .to = std::move(wish.to),
                      .body = std::move(wish.body),
                      .at = host_.now.wall,
                      .chain = from.chain,
                      .by = from.job,
                      .headers = std::move(wish.headers)};
  message.states_correlation = !message.correlation.empty();
  if (message.id.empty()) message.id = to_text(ids_.next(host_.now.wall));
  if (message.correlation.empty()) message.correlation = from.correlation;
  if (message.correlation.empty()) message.correlation = message.id;
  if (recipient != nullptr) {
    const Publish send{.request = wish.request, .delay = wish.delay};
    message.deliveries.push_back(delivery_of(message, subscriber_of(*recipient), nullptr, &send));
  } else if (!wish.is_unheard) {
    for (const Subscriber* to : subscribers_.of(message.type, message.tenant, message.to)) {
      message.deliveries.push_back(delivery_of(message, *to));
    }
  }
  if (!message.to.empty() && message.deliveries.empty()) {
    message.deliveries.push_back({.subscriber = message.to});
  }
  // Their jobs are claimed like any other.
  if (!message.deliveries.empty()) window_.note_store_grew();
  return message;
}

/// The outbox's job hands each row to a consumer of its own plugin, which no limit may hold (L1).
bool MessageRouter::continues_own_job(const SentMessage& message, const Subscriber& to) const {
  const ActiveJob* sender = message.by && to.as.by_plugin ? jobs_.find(*message.by) : nullptr;
  if (sender == nullptr || !sender->state().definition->is_own) return false;
  const StepType* publisher = host_.catalogue->find(sender->state().definition->steps.front().type);
  const StepType* consumer = host_.catalogue->find(to.as.subscriber);
  return publisher != nullptr && consumer != nullptr && publisher->plugin == consumer->plugin;
}

Delivery MessageRouter::delivery_of(const SentMessage& message, const Subscriber& to,
                                    const LetterAsked* replay, const Publish* send) {
  Delivery delivery{.subscriber = to.as.subscriber,
                    .to_instance = to.as.saga,
                    .name = message.correlation,
                    .hears = to.as.hears,
                    .once = to.as.once,
                    .to_function = to.as.is_of_function()};
  if (!to.as.hears.named_by.empty()) {
    text::ValueName name = value_at(message.body, to.as.hears.named_by);
    delivery.name = std::move(name.text);
    delivery.spellings = std::move(name.spellings);
  }
  if (to.as.saga && !to.as.hears.starts) return delivery;
  if (delivery.to_function) {
    if (!to.workflow) return delivery;
    JobDefinition first = function_instance(*to.workflow, delivery.name, host_);
    delivery.job = job_made(first);
    return delivery;
  }
  JobDefinition definition = job_for(message, to, delivery.name);
  if (to.as.is_of_method()) {
    make_request(delivery, std::move(definition), message, to, send, replay);
    return delivery;
  }
  if (auto error = to.is_damaged ? damage_of(to.as).error()
                                 : bind_message(definition, message, host_.settings.limits)) {
    delivery.bad_arguments = std::make_shared<const BadArguments>(
        bad_arguments(message, to, *std::move(error), replay != nullptr));
    return delivery;
  }
  definition.is_own = continues_own_job(message, to);
  if (!to.as.saga && !definition.is_own) add_type_settings(definition, *host_.catalogue, {});
  if (!to.as.saga && definition.message) {
    definition.message->replayed = replay != nullptr;
    if (!replay || !replay->keys_spent)
      definition.key_root = key_root_of(message, to, host_.settings);
  }
  if (replay != nullptr && definition.admission) {
    // This is below the id of each job that a later message has made (Q16).
    const TimePoint published = std::chrono::floor<std::chrono::milliseconds>(replay->published_at);
    definition.admission->place = JobId{first_id_from(published).value - 1};
  }
  delivery.job = job_made(definition, to.workflow ? "" : std::string_view(message.type));
  if (message.states_correlation) admissions_.hold_in_order(*delivery.job, definition, to.as);
  return delivery;
}

BadArguments MessageRouter::bad_arguments(const SentMessage& message, const Subscriber& to,
                                          Error error, bool is_replay) {
  if (is_fault(message.type)) return {.error = std::move(error)};
  const Letter letter{.id = message.id, .type = message.type, .body = message.body};
  // The failure of a replay is another one, and gets a new id.
  Publish fault{.id = is_replay ? "" : cause_digest({message.id, to.as.subscriber}) + "/fault",
                .type = fault_of(message.type),
                .correlation = message.correlation,
                .body = fault_body(letter, to.as.subscriber, error)};
  return {std::move(error),
          message_of(std::move(fault), {.tenant = message.tenant, .chain = message.chain})};
}

/// As the step types are today, and not when somebody subscribed (J2).
NewJob MessageRouter::job_made(JobDefinition& definition, std::string_view message_type) {
  renew_snapshots(definition, *host_.catalogue, host_.settings.defaults);
  if (host_.catalogue->has_other_hosts && !message_type.empty())
    prefer_subscriber(definition, message_type, host_);
  const bool waits = definition.message->instance;
  NewJob job{.id = next_job_id(ids_, host_.now.wall, host_.settings.session_token),
             .tenant = definition.tenant,
             .name = definition.name,
             .head = {.word = waits ? JobWord::waiting : JobWord::queued,
                      .due = host_.now.wall,
                      .priority = definition.priority},
             .at = host_.now.wall,
             .definition = encode(definition),
             // NOLINTNEXTLINE(bugprone-unchecked-optional-access): every such job has a message
             .first_row = encode(first_row_of(*definition.message)),
             .tags = tags_of(definition)};
  admissions_.hold_at_gate(job, definition);
  return job;
}

bool MessageRouter::hold_in_order(NewJob& made, const JobDefinition& definition) {
  const std::optional<MessageLink>& link = definition.message;
  if (!link || link->correlation == link->id) return false;
  const auto to = subscribers_.of(link->type, definition.tenant, link->subscriber);
  return !to.empty() && admissions_.hold_in_order(made, definition, to.front()->as);
}

/// A message's id is made of what its call is called by, so that a repeated call publishes nothing
/// anew (M2).
void MessageRouter::publish(ActiveJob& active, StepIndex step, const Outcome& outcome) {
  const JobState& job = active.state();
  // A step that suspends is called again from its beginning, and would publish them again.
  const bool comes_again = outcome.kind == OutcomeKind::suspended && !is_instance(job);
  const std::optional<Letter> letter = letter_of(job, step);
  const std::string key = key_of(job, step, job.steps[step].phase, host_.settings);
  const Publisher from{.tenant = job.definition->tenant,
                       .job = job.id,
                       .correlation = correlation_of(job, letter),
                       .chain = letter ? letter->chain + 1 : 0};
  std::size_t unnamed = 0;
  for (Publish wish : outcome.messages) {
    const std::string place = '#' + std::to_string(unnamed);
    if (wish.name.empty()) ++unnamed;
    if (wish.name.empty() && comes_again) continue;
    const std::string own_id = key + (wish.name.empty() ? place : '/' + wish.name);
    const bool has_given_id = !wish.id.empty();
    if (!has_given_id) wish.id = own_id;
    const bool is_received = is_source(job) || wish.name == rerouted_name;
    const bool holds_job = outcome.flow && outcome.flow->outbox_jobs.contains(wish.name);
    const OutboxJob* checked = holds_job ? &outcome.flow->outbox_jobs.at(wish.name) : nullptr;
    SentMessage& sent = active.draft().messages.emplace_back(message_of(std::move(wish), from));
    if (checked != nullptr) children_.start_outbox_job(sent, *checked);
    // The broker forgets the message, so a dead letter without a subscriber keeps it (M3).
    if (sent.deliveries.empty() && is_received) sent.deliveries.emplace_back();
    sent.may_repeat = comes_again;
    sent.inherits_correlation = !sent.states_correlation;
    if (has_given_id) sent.spare_id = own_id;
  }
}

/// By this value messages find it that it observes (M7).
void MessageRouter::note_observed(ActiveJob& active, const std::string& state) {
  const JobDefinition& definition = *active.state().definition;
  if (!definition.message) return;
  const auto hears = subscribers_.observing(definition.message->subscriber);
  if (hears.empty()) return;
  Observations observed{.tenant = definition.tenant, .saga = definition.message->subscriber};
  for (const Hears* each : hears) {
    std::string value = value_at(text::JsonText(state), each->observed_in).text;
    if (!value.empty()) observed.values.push_back({each->type, std::move(value)});
  }
  active.draft().observed = std::move(observed);
}

/// The letter is dead, and a message tells those who want to know (M11, M13).
void MessageRouter::give_up(ActiveJob& active, const Letter& letter, const Error& error) {
  const JobState& job = active.state();
  if (is_timeout(letter.type)) return;
  const std::string& subscriber = job.definition->message->subscriber;
  const std::string& tenant = job.definition->tenant;
  const bool keys_spent = !is_instance(job) && !can_reuse_keys(job);
  active.draft().given_up.push_back({tenant, subscriber, letter, error, keys_spent});
  if (is_fault(letter.type)) return;
  // A replay may have the same key, and its failure is another one.
  std::string id = key_of(job, 0, Phase::execute, host_.settings) + "/fault";
  if (letter.replayed) id += '/' + to_text(job.id) + '/' + std::to_string(job.calls);
  Publish fault{.id = std::move(id),
                .type = fault_of(letter.type),
                .correlation = letter.correlation,
                .body = fault_body(letter, subscriber, error)};
  active.draft().messages.push_back(
      message_of(std::move(fault), {.tenant = tenant, .job = job.id, .chain = letter.chain}));
}

std::unique_ptr<SentMessage> MessageRouter::failure_to_publish(const JobState& job) {
  const std::string& tenant = job.definition->tenant;
  if (!publishes_failure(job) || subscribers_.of(job_failed_type, tenant, {}).empty())
    return nullptr;
  const std::optional<MessageLink>& cause = job.definition->message;
  return std::make_unique<SentMessage>(message_of(
      failure_message(job), {.tenant = tenant, .job = job.id, .chain = cause ? cause->chain : 0}));
}

void MessageRouter::heed_letters(ActiveJob& active, const Entries& entries) {
  const LetterTaken* taken = nullptr;  // A damaged letter is taken and dropped at once (D10).
  for (const Entry& entry : entries) {
    if (const auto* next = std::get_if<LetterTaken>(&entry)) taken = next;
    const auto* dropped = std::get_if<LetterDropped>(&entry);
    if (dropped == nullptr) continue;
    const std::optional<Letter> letter = taken != nullptr
                                             ? std::optional(taken->letter)
                                             : active.state().steps[dropped->step].letter;
    if (letter) give_up(active, *letter, dropped->error);
  }
}

/// What the end of a job means for the message that it was made for, or for its saga.
void MessageRouter::end_for_message(ActiveJob& active) {
  const JobState& job = active.state();
  if (undone_job(*job.definition)) return;  // The message was handled, and stays so.
  const MessageLink& link = *job.definition->message;
  if (link.request) return end_request(active, link);
  if (link.is_function_instance) {
    InstanceEnd end{.tenant = job.definition->tenant,
                    .saga = link.subscriber,
                    .correlation = link.correlation,
                    .first_message = link.id,
                    .awaits_resume = awaits_resume(job, *host_.catalogue)};
    if (auto next = successor_of(job, link, host_)) end.next = job_made(*next);
    active.draft().instance_end = std::move(end);
    return;
  }
  const bool succeeded = job.settled == SettledState::succeeded;
  const Error error = job.cause ? job.cause->error : Error{};
  if (!link.instance) {
    const bool is_overlapped = job.settled == SettledState::cancelled && error.code == "overlap";
    if (succeeded || is_overlapped) return;  // an overlap policy drops jobs on purpose (Q6)
    Letter letter = *letter_of(job, 0);
    letter.body = body_in(*job.definition);
    give_up(active, letter, error);
    return;
  }
  const StepState& step = job.steps.front();
  if (!succeeded && step.letter) give_up(active, *step.letter, error);
  // The definition of a job that is written off cannot begin another instance.
  const bool is_lost = is_written_off(*job.definition);
  InstanceEnd end{.tenant = job.definition->tenant,
                  .saga = link.subscriber,
                  .correlation = link.correlation,
                  .has_begun = is_lost || step.has_begun || job.settled != SettledState::failed};
  if (!end.has_begun || (!is_lost && subscribers_.restarts(link.subscriber))) {
    JobDefinition next = *job.definition;
    next.origin.reset();
    next.steps.front().snapshot.reset();
    end.next = job_made(next);
  }
  active.draft().instance_end = std::move(end);
}

}  // namespace stepd::engine
