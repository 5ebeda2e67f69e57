#include <utility>

#include "base/json/json_cursor.hpp"
#include "host/core/definition/argument_check.hpp"
#include "host/core/engine/call_keys.hpp"
#include "host/core/engine/message_router.hpp"
#include "host/core/rules/request_reply.hpp"
#include "host/core/rules/rules.hpp"
#include "model/cause_digest.hpp"
#include "model/damage.hpp"
#include "model/function_instance.hpp"
#include "model/name_check.hpp"
#include "model/source_message.hpp"

/// These parts of the router make the jobs of requests, and record what follows them (I10 to I13).
namespace stepd::engine {
namespace {

/// A send was checked when it was made, but a subscription's message was not.
std::optional<Error> misfit_of_message(const JobDefinition& job, const std::string& name,
                                       const HostContext& host) {
  if (name.empty() || name.size() > host.settings.limits.name_bytes_max || !is_printable(name)) {
    return Error{"no_correlation",
                 "the message names no instance; publish it with a correlation id, or with a name "
                 "of 1 to 200 bytes where the subscription's correlate_by points"};
  }
  const StepDefinition& step = job.steps.front();
  const StepType* method = host.catalogue->find(step.type);
  const auto problem = method ? first_misfit(job, step, method->args_schema) : std::nullopt;
  if (!problem) return std::nullopt;
  return Error{"bad_arguments", problem->pointer + ": " + problem->message};
}

}  // namespace

void MessageRouter::make_request(Delivery& delivery, JobDefinition definition,
                                 const SentMessage& message, const Subscriber& to,
                                 const Publish* send, const LetterAsked* replay) {
  delivery.to_method = true;
  StepDefinition& step = definition.steps.front();
  step.id = to.as.subscriber.substr(to.as.subscriber.rfind('.') + 1);
  if (!to.as.hears.type.empty()) {
    definition.message_body = message.body;
    step.args = arguments_of_message(definition, *host_.catalogue);
    // A message without a correlation id has its own id as one (M4).
    const bool is_unnamed = to.as.hears.named_by.empty() && message.correlation == message.id;
    if (auto error = misfit_of_message(definition, is_unnamed ? "" : delivery.name, host_)) {
      delivery.bad_arguments = std::make_shared<const BadArguments>(
          bad_arguments(message, to, *std::move(error), replay != nullptr));
      return;
    }
  }
  // NOLINTNEXTLINE(bugprone-unchecked-optional-access): every such job has a message
  MessageLink& link = *definition.message;
  link.request = send != nullptr ? send->request : RequestLink{};
  link.replayed = replay != nullptr;
  definition.has_stable_keys = true;
  if (replay == nullptr || !replay->keys_spent) {
    definition.key_root = key_root_of(message, to, host_.settings);
  }
  if (send != nullptr && send->delay > Duration::zero()) {
    definition.admission.ensure().delay = send->delay;
  }
  delivery.job = job_made(definition);
  if (!definition.admission) admissions_.hold_request(*delivery.job, definition);
}

/// The job cannot turn back once this is recorded, because its only step has succeeded (I11).
Rare<StateWrite> MessageRouter::commit_request(ActiveJob& active) {
  if (!active.draft().request_end) return {};
  const JobState& job = active.state();
  RequestEnd end = std::move(active.draft().request_end.ensure());
  if (job.backward || job.steps.front().effect != Effect::done) return {};
  const std::string key = key_of(job, 0, Phase::execute, host_.settings);
  const Publisher from{.tenant = job.definition->tenant, .job = job.id};
  for (std::size_t place = 0; place < end.sends.size(); ++place) {
    auto& [recipient, wish] = end.sends[place];
    const std::string own_id = cause_digest({"send", key, std::to_string(place)});
    const bool has_given_id = !wish.id.empty();
    if (!has_given_id) wish.id = own_id;
    SentMessage sent = message_of(std::move(wish), from, &recipient);
    if (has_given_id) sent.spare_id = own_id;
    active.draft().messages.push_back(std::move(sent));
  }
  if (!end.state) return {};
  end.state->at = host_.now.wall;
  return *std::move(end.state);
}

void MessageRouter::end_request(ActiveJob& active, const MessageLink& link) {
  const JobState& job = active.state();
  const RequestLink request = link.request.value_or(RequestLink{});
  // A request that is written off does not know whether it has a caller.
  if (request.caller != JobId{} || is_written_off(*job.definition)) {
    const std::string key = key_of_call(link.id);
    active.draft().messages.push_back({.tenant = job.definition->tenant,
                                       .id = key,
                                       .type = std::string(event_message_type),
                                       .correlation = key,
                                       .body = reply_of_request(job),
                                       .at = host_.now.wall,
                                       .by = job.id});
  }
  if (job.settled == SettledState::succeeded || request.has_listener) return;
  Letter letter = letter_of(job, 0).value_or(Letter{});
  const text::JsonText& body = job.definition->message_body;
  letter.body = body.empty() ? job.definition->steps.front().args : body;
  give_up(active, letter, job.cause ? job.cause->error : Error{});
}

}  // namespace stepd::engine
