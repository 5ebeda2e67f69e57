#include "host/api/explain/early_rollback.hpp"

#include <string>

#include "host/definition/step_snapshot.hpp"
#include "host/model/codec.hpp"
#include "host/model/damage.hpp"
#include "host/rules/step_bodies.hpp"
#include "storage/survey.hpp"

namespace stepd::http {
namespace {

/// Only the journal still knows why a compensated step was abandoned.
bool has_used_five_attempts(const engine::LoadedJob& loaded, engine::StepIndex step) {
  for (const engine::StoredRow& row : loaded.rows) {
    for (const engine::Entry& entry : engine::decode_entries(row.entries)) {
      const auto* moved = std::get_if<engine::StepMoved>(&entry);
      if (moved == nullptr || moved->step != step) continue;
      if (const auto* abandoned = std::get_if<engine::Abandoned>(&moved->to)) {
        return abandoned->reason == engine::AbandonReason::attempts_used_up &&
               moved->attempts == engine::PolicyDefaults{}.saga.attempts_max;
      }
    }
  }
  return false;
}

bool lacks_stated_attempts(const engine::Catalogue& catalogue, const engine::StepDefinition& step) {
  const engine::StepType* type = catalogue.find(step.type);
  return type != nullptr && engine::is_subject_to_defaults(*type, step) &&
         !step.retry.attempts_max && !type->retry.attempts_max;
}

/// Follows the error that has caused the rollback down through the bodies, and returns the type of
/// the step that has run out of attempts. The result is empty if the cause is another.
std::string exhausted_type(const Scope& scope, const engine::LoadedJob& loaded,
                           const engine::JobState& job) {
  constexpr std::size_t bodies_read_max = 50;
  if (!job.cause || job.cause->kind != engine::Cause::Kind::step_abandoned) return {};
  const engine::StepIndex step = job.cause->step;
  const engine::StepDefinition& definition = job.definition->steps[step];
  if (lacks_stated_attempts(*scope.host.catalogue(), definition) &&
      has_used_five_attempts(loaded, step)) {
    return definition.type;
  }
  if (!engine::has_bodies(job, step)) return {};
  for (const storage::ChildLine& line : scope.settings.survey->numbered_children(
           job.id, {.step = step, .unsuccessful_only = true}, {}, bodies_read_max)) {
    if (!line.outcome || line.outcome->error.code != job.cause->error.code) continue;
    const auto body = scope.host.reader().find(line.job);
    const bool is_readable = body && body->tenant == job.definition->tenant && !damage_of(*body);
    return is_readable ? exhausted_type(scope, *body, engine::fold(*body)) : "";
  }
  return {};
}

}  // namespace

std::optional<engine::Reason> early_rollback_of(const Scope& scope, const engine::LoadedJob& loaded,
                                                const engine::JobState& job) {
  if (scope.settings.defaults.has_stated_saga_attempts ||
      job.definition->dtm != engine::DtmType::none) {
    return std::nullopt;
  }
  const std::string type = exhausted_type(scope, loaded, job);
  if (type.empty()) return std::nullopt;
  return engine::Reason{
      .code = "few_attempts",
      .message = type +
                 " had only five attempts, because neither its program nor the job stated "
                 "defaults when the job was first accepted; with defaults \"1.4\", the saga steps "
                 "of new jobs are retried for about an hour"};
}

}  // namespace stepd::http
