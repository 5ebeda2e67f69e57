#include "host/core/rules/failure_message.hpp"

#include <boost/json/value.hpp>
#include <string>

#include "base/json/json_cursor.hpp"
#include "base/json/json_value.hpp"
#include "host/core/rules/why.hpp"
#include "model/function_instance.hpp"
#include "model/name_check.hpp"
#include "model/names.hpp"
#include "model/tags.hpp"

namespace stepd::engine {
namespace {

/// A message's id is also its correlation id, which all messages that follow from it inherit (M4).
constexpr std::string_view failure_id_prefix = "stepd.job_failed/";
constexpr std::string_view handles_failure_tag = "handles_failure";

bool handles_failure(const JobDefinition& job) {
  const auto& message = job.enclosure ? job.enclosure->message : job.message;
  if (message && message->correlation.starts_with(failure_id_prefix)) return true;
  return !job.tags.empty() && !text::child(job.tags.view(), handles_failure_tag).empty();
}

/// A deadline has no error of its own, and a written-off job may have no cause.
boost::json::object error_of_failed(const JobState& job) {
  const Cause cause = job.cause.value_or(Cause{.kind = Cause::Kind::cancel});
  const bool is_of_step = cause.kind == Cause::Kind::step_abandoned;
  const bool lacks_message = job.cause && cause.error.message.empty();
  return {{"code", cause.error.code},
          {"message", lacks_message ? in_words(job, cause) : cause.error.message},
          {"step", is_of_step ? job.definition->steps.at(cause.step).id : ""}};
}

}  // namespace

bool publishes_failure(const JobState& job) {
  const JobDefinition& definition = *job.definition;
  const bool has_failed = job.settled == SettledState::failed ||
                          (job.settled == SettledState::compensated && !undone_job(definition));
  if (!has_failed || definition.is_own || is_instance(job)) return false;
  // A request that is rolled back is an answer to its sender, or else a dead letter (I10).
  if (is_request(definition) && !std::holds_alternative<Left>(job.steps.front().condition)) {
    return false;
  }
  return (!definition.parent || definition.from_outbox) && !handles_failure(definition);
}

Publish failure_message(const JobState& job) {
  const JobDefinition& definition = *job.definition;
  boost::json::object tags;
  for (const auto& [name, value] : named_tags(definition)) tags[name] = value;
  const boost::json::object body{{"job", to_text(job.id)},
                                 {"name", definition.name},
                                 {"key", is_printable(definition.key) ? definition.key : ""},
                                 {"workflow", definition.workflow ? definition.workflow->name : ""},
                                 {"state", name_of(job.settled.value_or(SettledState::failed))},
                                 {"tags", tags},
                                 {"error", error_of_failed(job)}};
  return {.id = std::string(failure_id_prefix) + to_text(job.id),
          .type = std::string(job_failed_type),
          .body = text::JsonText(text::text_of(body))};
}

text::JsonText tags_of_submitted(const text::JsonText& tags, const JobDefinition& submitter) {
  if (!handles_failure(submitter)) return tags;
  boost::json::value all = text::value_of(tags.empty() ? "{}" : tags.view());
  all.as_object()[handles_failure_tag] = "true";
  return text::JsonText(text::text_of(all));
}

}  // namespace stepd::engine
