#include "model/damage.hpp"

#include "base/encoding/utf8.hpp"
#include "model/checksum.hpp"

namespace stepd::engine {
namespace {

constexpr const char* remedy_for_step =
    "a retry cannot repair it: restore a backup, or do the step's work by hand and resolve the "
    "step, or skip or abandon it";
constexpr const char* remedy_for_rollback =
    "a retry cannot repair it: restore a backup, or undo the step's effects by hand and resolve "
    "the step as undone, or skip the step and leave them";

/// The name may be the damaged part.
std::string quoted_name(std::string_view name) {
  constexpr std::size_t bytes_max = 200;
  return '"' + text::readable(name, bytes_max) + '"';
}

}  // namespace

std::optional<DamagedRecord> damage_of(const LoadedJob& job) {
  std::string part;
  if (is_damaged(job.shared_values.view())) part = "the values that it shares with its loop";
  for (const StoredRow& row : job.rows) {
    if (is_damaged(row.entries)) part = "row " + std::to_string(row.number) + " of its journal";
  }
  if (is_damaged(job.definition)) part = "its definition";
  if (part.empty()) return std::nullopt;
  const std::string id = to_text(job.id);
  std::string fact = "the record of job " + id + " is damaged (wrong checksum for " + part + ")";
  if (is_settled(job.head.word)) {
    return DamagedRecord(
        std::move(fact),
        "the job has settled and cannot be rerun or undone: restore a backup, or delete it (a "
        "body goes with its outermost job), or wait until its retention ends");
  }
  return DamagedRecord(std::move(fact),
                       "the job can neither continue nor roll back: restore a backup, or end it "
                       "without compensation: stepctl job write-off " +
                           id);
}

DamagedRecord damage_of(const DefinitionKey& definition) {
  std::string fact = "the stored " + std::string(kind_name(definition.kind)) + " ";
  fact += quoted_name(definition.name);
  if (definition.kind != DefinitionKind::workflow) {
    return {fact + " is damaged",
            definition.kind == DefinitionKind::queue || definition.kind == DefinitionKind::limit
                ? "apply its definition again, and retry the jobs that it has parked"
                : "apply its definition again"};
  }
  return {fact + ", version " + std::to_string(definition.version) + ", is damaged",
          "apply its definition again with that version, or delete the version"};
}

DamagedRecord damage_of(const Subscription& subscription) {
  return {"the job of the subscription " + quoted_name(subscription.subscriber) + " to " +
              quoted_name(subscription.hears.type) + " is damaged",
          "apply the subscription again, or end it and add it again; then replay its dead letters"};
}

DamagedRecord damage_of(JobId job, const StepBlob& blob) {
  const bool is_memo = blob.kind == StepBlob::Kind::memo;
  return {(is_memo ? "the memo " + quoted_name(blob.key) : "a checkpoint or saga state") +
              " of job " + to_text(job) + " is damaged",
          remedy_for_step};
}

DamagedRecord damage_of(const ChildLine& child) {
  return {"the stored result of child job " + to_text(child.job) + " is damaged", remedy_for_step};
}

DamagedRecord damage_of_event(std::string_view id) {
  return {"the stored event " + quoted_name(id) + " is damaged",
          "send it again with a new id, and retry the step that it has parked, if any; a cancel "
          "of that job compensates as usual"};
}

DamagedRecord damage_of_message(std::string_view id) {
  return {
      "the stored message " + quoted_name(id) + " is damaged",
      "publish it again with a new id for the subscribers that have not handled it, and discard "
      "its dead letters"};
}

std::optional<LoadedJob> unless_damaged(std::optional<LoadedJob> job) {
  if (job && damage_of(*job)) job.reset();
  return job;
}

Outcome outcome_of_damage(const DamagedRecord& damage, Phase phase) {
  std::string message = damage.fact;
  message.append("; ").append(phase == Phase::compensate ? remedy_for_rollback : remedy_for_step);
  return {.kind = OutcomeKind::bad_answer,
          .error = {std::string(record_damaged_code), std::move(message)}};
}

bool is_written_off(const JobDefinition& definition) {
  return !definition.steps.empty() && definition.steps.front().type == lost_step_type;
}

}  // namespace stepd::engine
