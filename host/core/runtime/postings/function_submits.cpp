#include "host/core/runtime/postings/function_submits.hpp"

#include <memory>
#include <stdexcept>
#include <string>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "base/system/sha256.hpp"
#include "host/core/definition/function_job.hpp"
#include "host/core/definition/type_settings.hpp"
#include "host/core/flow/functions/instance_classes.hpp"
#include "host/core/rules/failure_message.hpp"
#include "host/core/runtime/stored_workflows.hpp"
#include "model/built_in_operation.hpp"
#include "model/cause_digest.hpp"
#include "model/codec.hpp"
#include "model/job_key.hpp"
#include "model/submit_child.hpp"
#include "model/tags.hpp"

namespace stepd::runtime {
namespace {

engine::Outcome submitted_as(engine::JobId job) {
  return {.output = text::JsonText(R"({"id":")" + engine::to_text(job) + "\"}")};
}

/// The turn or call that has asked for the job is over, so a refusal rolls nothing back.
engine::Outcome parked_submit(const std::string& problem) {
  return {.kind = engine::OutcomeKind::bad_answer,
          .error = {.code = "job_refused",
                    .message = "the submitted job is refused: " + problem +
                               "; then retry the step, or abandon it"}};
}

/// A function and its operations count as jobs, so at the quota itself it could never hand over to
/// its successor. Without any bound, jobs that multiply would fill the disk of all tenants.
constexpr std::size_t submit_quota_factor = 10;

/// The first attempts outlast a peak or an old count. Endless retries would fill the journal.
engine::Outcome submit_beyond_quota(const engine::CallRequest& call) {
  constexpr std::uint32_t attempts_max = 4;
  return {.kind = call.attempt < attempts_max ? engine::OutcomeKind::retry
                                              : engine::OutcomeKind::bad_answer,
          .error = {.code = "unsettled_jobs_quota",
                    .message = "the submitted job is refused, because tenant " + call.tenant +
                               " has " + std::to_string(submit_quota_factor) +
                               " times its quota of unsettled jobs; cancel some, or have "
                               "unsettled_jobs_max raised in [quotas], and then retry the step"},
          .no_effect = true};
}

/// A body knows the message that its tree handles. Any other child has to ask its parent (M22).
text::JsonText tags_to_submit(storage::Reader& reader, const text::JsonText& tags,
                              const engine::JobDefinition& child) {
  const auto parent =
      child.parent && !child.enclosure ? reader.find(child.parent->job) : std::nullopt;
  if (!parent) return engine::tags_of_submitted(tags, child);
  return engine::tags_of_submitted(tags, engine::decode_definition(parent->definition));
}

struct OutcomeOfSubmit {
  engine::Outcome operator()(const JobAccepted& answer) const { return submitted_as(answer.id); }
  engine::Outcome operator()(const JobExists& answer) const { return submitted_as(answer.id); }
  engine::Outcome operator()(const KeyTaken& answer) const {
    return {
        .kind = engine::OutcomeKind::refused,
        .error = {.code = "key_taken",
                  .message = "the key names job " + engine::to_text(answer.id) +
                             " already, which was submitted with other content: use another key",
                  .details = submitted_as(answer.id).output}};
  }
  engine::Outcome operator()(const NotStored& answer) const {
    return {.kind = engine::OutcomeKind::retry,
            .error = {.code = "not_stored", .message = answer.message},
            .no_effect = true};
  }
  engine::Outcome operator()(const NotStorable& answer) const {
    return parked_submit(answer.message);
  }
  engine::Outcome operator()(const StoreUnsure& answer) const {
    return {.kind = engine::OutcomeKind::effect_unknown,
            .error = {.code = "unsure", .message = answer.message}};
  }
};

engine::Outcome outcome_of_send(const EventAnswer& answer, const std::string& id) {
  if (std::holds_alternative<MessageAccepted>(answer)) {
    return {.output = text::JsonText(R"({"id":)" + text::in_quotes(id) + '}')};
  }
  if (const auto* full = std::get_if<NotStored>(&answer)) return OutcomeOfSubmit{}(*full);
  if (const auto* unsure = std::get_if<StoreUnsure>(&answer)) return OutcomeOfSubmit{}(*unsure);
  if (const auto* refusal = std::get_if<NotPossible>(&answer))
    return parked_submit(refusal->message);
  return {.kind = engine::OutcomeKind::refused,
          .error = {.code = "message_id_taken",
                    .message = "the id " + text::in_quotes(id) +
                               " names a message with another function, instance, key or data "
                               "already; give each send its own id"}};
}

}  // namespace

struct FunctionSubmits::Checked {
  engine::JobDefinition job{};
  std::string canonical{};  // It is empty if the job has no key.
  std::string problems{};
};

FunctionSubmits::Checked FunctionSubmits::check(const std::string& tenant, std::string_view job,
                                                engine::Sender sender) const {
  engine::ParsedJob parsed = parse_with_workflows(job, limits_, host_.reader(), tenant);
  parsed.definition.tenant = tenant;
  engine::add_type_settings(parsed, *host_.catalogue());
  engine::Validated valid{.definition = std::move(parsed.definition),
                          .problems = std::move(parsed.problems)};
  // With `on_settled`, a repeated call could start a second job that has the first one's keys.
  if (valid.definition.transaction || parsed.rerun_unsuccessful) {
    valid.problems.push_back(
        {.code = "not_allowed",
         .pointer = parsed.rerun_unsuccessful ? "/on_settled" : "/transaction",
         .message = "is not supported by flow.submit or call.submit; remove it"});
  }
  if (valid.problems.empty()) {
    valid = engine::validate_submitted(std::move(valid.definition), *host_.catalogue(), defaults_,
                                       limits_, sender);
  }
  engine::QueueLookup queues = stored_queues(host_.reader(), tenant);
  if (valid.problems.empty()) valid.problems = engine::check_queues(valid.definition, queues);
  Checked checked{.job = std::move(valid.definition), .canonical = std::move(parsed.canonical)};
  if (parsed.is_keyed_for_good) {
    checked.job.key_root = engine::root_of_job_key(host_.lineage().value, tenant, checked.job.key);
  }
  for (const text::Problem& problem : valid.problems) {
    checked.problems.append(checked.problems.empty() ? "" : "; ")
        .append(problem.pointer.empty() ? "the job" : problem.pointer)
        .append(" ")
        .append(problem.message);
  }
  return checked;
}

plugin::CheckedJob FunctionSubmits::body_for(const engine::CallRequest& turn,
                                             std::string_view job) const {
  if (job.size() > limits_.args_bytes_max) {
    return "the job has more than " + std::to_string(limits_.args_bytes_max) +
           " bytes, the limit; store large content elsewhere and pass a reference to it";
  }
  Checked checked = check(turn.tenant, job, engine::Sender::any);
  if (!checked.problems.empty()) return std::move(checked.problems);
  return engine::submit_child(turn, job);
}

engine::Outcome FunctionSubmits::submit(const engine::CallRequest& call) const {
  Checked checked = check(call.tenant, call.args.view(), engine::Sender::knows_code);
  engine::JobDefinition& job = checked.job;
  if (job.key_root.empty()) {
    job.key_root =
        engine::cause_digest({"submit", engine::idempotency_key(call, engine::Phase::execute)});
  }
  engine::SubmitKey key{
      .key = job.key.empty() ? engine::key_of_function_submit(job.key_root) : job.key,
      .content = {plugin::sha256(checked.canonical)}};
  if (!checked.problems.empty()) {
    const auto first = host_.reader().job_of_key(call.tenant, key, host_.now().wall);
    const bool is_repeated = first && first->content == key.content;
    return is_repeated ? submitted_as(first->id) : parked_submit(checked.problems);
  }
  const Reservation reservation = reserve_(call.tenant, submit_quota_factor);
  if (!reservation && !host_.reader().job_of_key(call.tenant, key, host_.now().wall)) {
    return submit_beyond_quota(call);
  }
  const auto stored = host_.reader().find(call.id.job);
  const auto child =
      stored ? engine::decode_definition(stored->definition) : engine::JobDefinition{};
  if (!child.parent) throw engine::UnreadableRecord("the record names no job that submits it");
  job.submitter = engine::submitter_name(child.parent->job);
  const bool is_for_call = engine::submits_for_call(child);
  if (is_for_call) job.trace = child.trace;
  job.from_outbox = child.from_outbox;
  job.tags = tags_to_submit(host_.reader(), job.tags, child);
  JobOffer offer{.encoded = engine::encode(job), .key = std::move(key)};
  offer.definition = std::make_shared<const engine::JobDefinition>(std::move(job));
  engine::Outcome outcome = std::visit(OutcomeOfSubmit{}, host_.submit({std::move(offer)}).at(0));
  // A function can catch a refusal, but nobody would notice one after a call has ended.
  if (is_for_call && outcome.kind == engine::OutcomeKind::refused) {
    outcome.kind = engine::OutcomeKind::bad_answer;
  }
  return outcome;
}

engine::Outcome FunctionSubmits::send(const engine::CallRequest& call) const {
  engine::Publish message = flow::send_in(call.args.view());
  if (message.id.empty()) {
    message.id =
        engine::cause_digest({"send", engine::idempotency_key(call, engine::Phase::execute)});
  }
  if (!offers_function(*host_.catalogue(), message.to) &&
      flow::instance_class(host_.reader(), message.to)) {
    return send_request(call, std::move(message));
  }
  Checked checked = check(call.tenant, R"({"workflow":)" + text::in_quotes(message.to) + '}',
                          engine::Sender::knows_code);
  if (checked.problems.empty() && !engine::runs_only_function(checked.job, message.to)) {
    checked.problems = message.to + " is no workflow function any more; deploy it";
  }
  if (!checked.problems.empty()) return parked_submit(checked.problems);
  const auto live = host_.reader().instance(call.tenant, {message.to, message.correlation});
  const bool starts_job = !live || live->ended_at;
  const Reservation reservation =
      starts_job ? reserve_(call.tenant, submit_quota_factor) : Reservation();
  if (starts_job && !reservation && !host_.reader().message(call.tenant, message.id)) {
    return submit_beyond_quota(call);
  }
  return outcome_of_send(host_.send_to(flow::loop_of(std::move(checked.job), message.to), message),
                         message.id);
}

engine::Outcome FunctionSubmits::send_request(const engine::CallRequest& call,
                                              engine::Publish message) const {
  storage::Reader& reader = host_.reader();
  const auto row = flow::instance_class(reader, message.to);
  const auto error =
      row ? flow::check_request(reader, call.tenant, *row, message)
          : engine::Error{.message = message.to + " is no class any more; deploy it"};
  const Reservation reservation = reserve_(call.tenant, submit_quota_factor);
  if ((error || !reservation) && !reader.message(call.tenant, message.id)) {
    return error ? parked_submit(error->message) : submit_beyond_quota(call);
  }
  return outcome_of_send(host_.send_to(flow::method_of(call.tenant, message), message), message.id);
}

engine::Outcome FunctionSubmits::run(const engine::CallRequest& call) const try {
  if (call.type == engine::call_step_type) return call_instance(call);
  return call.type == engine::send_step_type ? send(call) : submit(call);
} catch (const engine::UnreadableRecord& error) {
  return parked_submit(error.what());
} catch (const std::runtime_error& error) {
  return OutcomeOfSubmit{}(NotStored{error.what()});
}

}  // namespace stepd::runtime
