#include "model/tags.hpp"

#include "base/json/json_cursor.hpp"
#include "model/flow.hpp"
#include "model/function_instance.hpp"
#include "model/http_connection.hpp"
#include "model/notice.hpp"

namespace stepd::engine {
namespace {

/// Null: the step has not failed.
const Error* failure_in(const StepCondition& condition) {
  if (const auto* parked = std::get_if<Parked>(&condition)) return &parked->error;
  const auto* abandoned = std::get_if<Abandoned>(&condition);
  if (abandoned == nullptr) return nullptr;
  const bool is_rolled_back =
      abandoned->reason == AbandonReason::turned_back || abandoned->reason == AbandonReason::cancel;
  return is_rolled_back ? nullptr : &abandoned->error;
}

/// A step with control flow around a single step counts as that step's type.
const std::string& type_as_written(const StepDefinition& step) {
  if (!step.flow || step.flow->branches.size() != 1) return step.type;
  const Body& body = step.flow->branches.front().body;
  return body.form == Body::Form::step ? body.job->steps.at(0).type : step.type;
}

}  // namespace

std::string tag_text(std::string_view name, std::string_view value) {
  return std::string(name).append("=").append(value);
}

std::string submitter_name(JobId function) {
  return std::string(job_submitter_prefix) + to_text(function);
}

std::string breaker_tag(const BreakerName& breaker) {
  std::string tag = tag_text(failed_limit_tag, breaker.limit);
  if (breaker.key) tag.append("/").append(*breaker.key);
  return tag;
}

std::vector<std::pair<std::string, std::string>> named_tags(const JobDefinition& job) {
  std::vector<std::pair<std::string, std::string>> tags;
  if (!job.tags.empty()) {
    text::JsonCursor cursor(job.tags.view());
    cursor.open();
    while (cursor.more()) {
      const std::string_view name = cursor.key();
      const std::string_view value = cursor.take();
      // A delivery whose arguments are bad keeps its tags unresolved (V6).
      if (value.starts_with('"')) tags.emplace_back(text::unquoted(name), text::unquoted(value));
    }
  }
  if (job.workflow) tags.emplace_back(workflow_tag, job.workflow->name);
  if (job.message && (job.message->is_function_instance || job.message->request)) {
    tags.emplace_back(instance_tag, job.message->correlation);
  }
  if (!job.admission) return tags;
  const Admission& admission = *job.admission;
  if (admission.schedule) tags.emplace_back(schedule_tag, admission.schedule->name);
  if (!admission.queue.empty()) tags.emplace_back(queue_tag, admission.queue);
  return tags;
}

std::vector<std::string> tags_of(const JobDefinition& job) {
  std::vector<std::string> tags;
  for (const auto& [name, value] : named_tags(job)) tags.push_back(tag_text(name, value));
  if (job.submitter.starts_with(job_submitter_prefix)) {
    tags.push_back(tag_text(submitter_tag, job.submitter));
  }
  if (job.first_id != JobId{} && !job.enclosure &&
      (job.origin ? job.origin->kind == Origin::Kind::rerun : is_continuation(job))) {
    tags.push_back(tag_text(first_id_tag, to_text(job.first_id)));
  }
  return tags;
}

std::vector<std::string> failure_tags(const JobDefinition& job, std::span<const Entry> entries,
                                      const FailedTypes& inner) {
  std::vector<std::string> tags;
  for (const Entry& entry : entries) {
    if (const auto* notice = std::get_if<Notice>(&entry)) {
      const std::string_view code = name_of(notice->code);
      tags.push_back(tag_text(notice_tag, code));
      if (code.ends_with(any_doubt)) tags.push_back(tag_text(notice_tag, any_doubt));
    }
    const auto* moved = std::get_if<StepMoved>(&entry);
    const Error* error = moved != nullptr ? failure_in(moved->to) : nullptr;
    if (error == nullptr) continue;
    const auto known = inner.find(moved->step);
    const std::string& type =
        known != inner.end() ? known->second : type_as_written(job.steps.at(moved->step));
    tags.push_back(tag_text(failed_step_tag, type));
    if (const std::string name = connection_in(type, error->details); !name.empty()) {
      tags.push_back(tag_text(failed_connection_tag, name));
    }
    if (!error->code.empty()) tags.push_back(tag_text(error_tag, error->code));
  }
  return tags;
}

}  // namespace stepd::engine
