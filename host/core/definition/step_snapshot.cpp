#include "host/core/definition/step_snapshot.hpp"

#include <algorithm>
#include <array>

#include "base/json/json_cursor.hpp"
#include "model/shared_catalogue.hpp"

namespace stepd::engine {

StepTypeSnapshot snapshot_of(const StepType& type, const StepDefinition& step,
                             const PolicyDefaults& defaults, const JobDefinition& job) {
  // Of both the attempts have an end: then the way back begins, or the letter is dead.
  const bool is_saga = type.kind == StepKind::saga || type.message_saga || step.compensation;
  RetryPolicy of_host = is_saga ? defaults.saga : defaults.plain;
  if (is_saga && (type.message_saga || !type.hears.empty())) {
    of_host.attempts_max = defaults.delivery_attempts_max;
  }
  StepTypeSnapshot snapshot{
      .version = type.version,
      .kind = step.compensation || type.is_function ? StepKind::saga : type.kind,
      .offers_probe = type.offers_probe,
      .not_repeatable = type.not_repeatable,
      .retry = merged(of_host, type.retry, step.retry),
      .compensate_retry = merged(defaults.compensate, type.compensate_retry, step.compensate_retry),
      .timeout = step.timeout.value_or(type.timeout),
      .heartbeat = step.heartbeat.value_or(type.heartbeat),
      .compensate_timeout = step.compensate_timeout.value_or(type.compensate_timeout),
      .read_only = step.compensation ? std::nullopt : type.read_only,
      .is_function = type.is_function};
  if (type.is_function) {
    // Only a bug makes a function's call fail, and its repair should take effect soon (H4).
    constexpr Duration backoff_max = std::chrono::seconds(30);
    snapshot.retry.attempts_max = 0;
    if (!type.retry.max && !step.retry.max) {
      snapshot.retry.max = std::max(snapshot.retry.initial, backoff_max);
    }
  }
  if (is_saga && !snapshot.retry.ends()) {
    // Asked for while the type was not known to be a saga's; at submit it would have been refused,
    // and the policy of a saga step always ends (A3).
    snapshot.retry.attempts_max =
        of_host.ends() ? of_host.attempts_max : PolicyDefaults{}.saga.attempts_max;
  }
  // A remote call is one request, during which its server cannot send a heartbeat (A5).
  if (plugin_id_of(type) == "remote") snapshot.heartbeat = {};
  if (job.pin == Pin::exact) snapshot.build = type.pinned_as();
  return snapshot;
}

StepTypeSnapshot snapshot_of_flow(const StepDefinition& step) {
  const auto may_compensate = [](const StepDefinition& inner) {
    return !inner.snapshot ||
           (inner.snapshot->kind == StepKind::saga && !lacks_undo(inner, inner.args));
  };
  const bool is_saga =
      !step.is_finally && std::ranges::any_of(body_jobs(step), [&](const JobDefinition* job) {
        return std::ranges::any_of(job->steps, may_compensate);
      });
  // Its own calls are retried only when the store cannot be read.
  return {.kind = is_saga ? StepKind::saga : StepKind::plain, .retry = {.attempts_max = 100}};
}

bool only_reads(const StepDefinition& step, const StepTypeSnapshot& type,
                const text::JsonText& args) {
  if (!type.read_only || step.pivot) return false;
  if (type.read_only->argument.empty()) return true;
  const std::string_view given = text::child(args.view(), type.read_only->argument);
  return given.starts_with('"') &&
         std::ranges::any_of(type.read_only->values, [given](const std::string& value) {
           return text::stands_for(given, value);
         });
}

bool lacks_undo(const StepDefinition& step, const text::JsonText& args) {
  constexpr std::array<std::string_view, 4> types{"sqlite.sql", "postgres.sql", "mariadb.sql",
                                                  "mongodb.run"};
  if (step.compensation || std::ranges::count(types, step.type) == 0) return false;
  if (!args.view().starts_with('{')) return false;
  const auto [statements, commands, undo] =
      text::fields_named(args.view(), "statements", "commands", "undo");
  return (!statements.empty() || !commands.empty()) && (undo.empty() || undo == "null");
}

void renew_snapshots(JobDefinition& job, const Catalogue& catalogue,
                     const PolicyDefaults& defaults) {
  for (StepDefinition& step : job.steps) {
    change_body_jobs(step,
                     [&](JobDefinition& body) { renew_snapshots(body, catalogue, defaults); });
    if (step.flow) {
      step.snapshot = snapshot_of_flow(step);
      continue;
    }
    const StepType* type = catalogue.find(step.type);
    if (step.snapshot) step.snapshot->build.reset();  // a pin names the build of today
    if (!type) continue;
    const std::uint32_t written_for = step.snapshot ? step.snapshot->version : type->version;
    if (written_for < type->accepts_from || written_for > type->version) continue;
    step.snapshot = snapshot_of(*type, step, defaults, job);
    step.snapshot->version = written_for;
  }
  job.has_stable_keys = may_run_functions(job);
}

bool may_run_functions(const JobDefinition& job) {
  return std::ranges::any_of(job.steps, [](const StepDefinition& step) {
    if (!step.snapshot || step.snapshot->is_function) return true;
    return (step.flow || step.compensation) &&
           std::ranges::any_of(body_jobs(step),
                               [](const auto* body) { return may_run_functions(*body); });
  });
}

}  // namespace stepd::engine
