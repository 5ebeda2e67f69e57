#include <algorithm>
#include <array>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "base/text/spelling.hpp"
#include "host/core/definition/ignored_settings.hpp"
#include "host/core/schedule/due_origin.hpp"
#include "host/features/definitions/definition_warnings.hpp"
#include "host/features/definitions/deployment.hpp"
#include "host/features/schedules/schedule_documents.hpp"
#include "host/features/webhooks/webhooks.hpp"

/// The part of a deployment that plans queues, limits and schedules. It only writes their rows; the
/// engine derives the rest.
namespace stepd::http {
namespace {

using engine::DefinitionKind;

/// The first argument that the expression reads and that no matching step type declares.
std::optional<std::string> undeclared_argument(const expression::Expression& source,
                                               const std::vector<const engine::StepType*>& types) {
  for (const expression::Read& read : source.reads()) {
    if (read.path.size() < 2 || read.path.front() != "args") continue;
    const bool may_exist = std::ranges::any_of(types, [&read](const engine::StepType* type) {
      const std::string_view fields = text::child(type->args_schema.view(), "properties");
      return fields.empty() || !text::child(fields, read.path[1]).empty();
    });
    if (!may_exist) return read.path[1];
  }
  return std::nullopt;
}

std::vector<text::Problem> warnings_of_limit(const engine::SemaphoreDefinition& limit,
                                             const engine::Catalogue& catalogue) {
  std::vector<std::string_view> names;
  std::vector<const engine::StepType*> matching;
  for (const auto& [name, type] : catalogue.types) {
    names.push_back(name);
    if (engine::matches_step(limit, name)) matching.push_back(&type);
  }
  if (matching.empty()) {
    return {{std::string(engine::unknown_step_type_code), "/step",
             "no loaded step type matches " + text::in_quotes(limit.step) +
                 text::suggestion(limit.step, names) +
                 ": the limit has no effect until a plugin offers one (see: GET /v1/step-types)"}};
  }
  std::vector<text::Problem> warnings;
  if (limit.policy == engine::SemaphorePolicy{}) {
    warnings.push_back(
        {"limits_nothing", "/step",
         "has no concurrency, rate or breaker beside it: unless the limit is paused, "
         "it only exempts these calls from limits with a shorter pattern"});
  }
  if (std::ranges::all_of(matching, &engine::StepType::is_function)) {
    warnings.push_back({std::string(engine::setting_ignored_code), "/step",
                        "matches only workflow functions, to which no limit applies; limit the "
                        "steps that they call, or give their jobs a queue"});
  }
  const auto check = [&](const std::optional<expression::Expression>& source, const char* pointer,
                         const char* result) {
    const auto name = source ? undeclared_argument(*source, matching) : std::nullopt;
    if (!name) return;
    warnings.push_back({"unknown_argument", pointer,
                        "reads the argument " + text::in_quotes(*name) +
                            ", which no matching step type declares: " + result +
                            " (see: GET /v1/step-types/" + matching.front()->name + ")"});
  };
  check(limit.condition, "/if", "where it is missing, the limit does not apply");
  check(limit.key, "/per_key/key", "all calls without it share the empty key");
  return warnings;
}

/// Starts or ends the hold on the jobs that wait for a schedule's permit (K4).
engine::PolicyEdit hold_of(const engine::StoredDefinition& schedule, bool holds,
                           engine::TimePoint now) {
  engine::PolicyEdit edit{.owner = {schedule.key.tenant, schedule.key.kind, schedule.key.name},
                          .at = now};
  if (holds) edit.policy = engine::SemaphorePolicy{.paused = true};
  return edit;
}

bool changes_instants(const engine::StoredDefinition& before,
                      const engine::StoredDefinition& after) {
  constexpr std::array<std::string_view, 5> fields{"cron", "every", "zone", "start", "end"};
  return std::ranges::any_of(fields, [&](std::string_view field) {
    return text::child(before.content.view(), field) != text::child(after.content.view(), field);
  });
}

}  // namespace

engine::QueueLookup Deployment::queue_lookup(Names& uses) const {
  return engine::QueueLookup(
      [this, &uses](const std::string& name) -> std::optional<text::JsonText> {
        uses.insert(name);
        if (const Wanted* wanted = wanted_as(DefinitionKind::queue, name))
          return wanted->row.content;
        if (deleted_.contains({DefinitionKind::queue, name})) return std::nullopt;
        auto row = stored(DefinitionKind::queue, name);
        return row ? std::optional(std::move(row->content)) : std::nullopt;
      });
}

void Deployment::check_semaphore(Wanted& wanted) {
  const DefinitionKind kind = wanted.row.key.kind;
  engine::ParsedSemaphore parsed = engine::parse_semaphore(kind, wanted.row.content.view());
  wanted.problems = std::move(parsed.problems);
  if (!wanted.problems.empty()) return;
  warn(wanted, warnings_of_numbers(parsed.definition));
  if (kind == DefinitionKind::limit) {
    warn(wanted, warnings_of_limit(parsed.definition, *scope_.host.catalogue()));
  }
  plan_replacement(wanted.row);
}

void Deployment::check_schedule_job(Wanted& wanted) {
  CheckedSchedule checked = check_schedule(scope_, wanted.row, lookup(wanted.uses));
  wanted.problems = std::move(checked.problems);
  if (!wanted.problems.empty()) return;
  engine::QueueLookup queues = queue_lookup(wanted.queues);
  wanted.problems = engine::check_queues(checked.job, queues);
  for (text::Problem& problem : wanted.problems) problem.pointer.insert(0, "/job");
  if (!wanted.problems.empty() || wanted.pointer.empty()) return;
  warn(wanted, checked.warnings);
  plan_replacement(wanted.row);
}

void Deployment::check_webhook(Wanted& wanted) {
  const Webhooks* const webhooks = scope_.settings.webhooks;
  if (webhooks == nullptr) {
    return wanted.problems.push_back({"not_possible", "/kind", "is not served by this daemon"});
  }
  wanted.problems = webhooks->parse(wanted.row).problems;
  if (!wanted.problems.empty()) return;
  if (webhooks->base_url().empty()) {
    warn(wanted, {{"no_webhook_listener", "/kind",
                   "is a webhook, but this host does not listen for any: set listen in the table "
                   "[webhooks] of its configuration"}});
  }
  plan_replacement(wanted.row);
}

void Deployment::plan_replacement(Row row) {
  const DefinitionKind kind = row.key.kind;
  const std::optional<Row> old = stored(kind, row.key.name);
  DefinitionChange& change = plan_.changes.emplace_back(DefinitionChange{kind, row.key.name});
  if (old) {
    change.differences = differences(old->content, row.content);
    if (change.differences.empty() && !old->damaged) return;
    if (kind == DefinitionKind::queue) changed_queues_.insert(row.key.name);
    row.paused = old->paused;
    row.progress = old->progress;  // an instant that is due and has not fired yet stays due
    row.progress.unbroken_since = schedule::due_origin(old->progress);
    row.progress.is_retimed = kind == DefinitionKind::schedule && changes_instants(*old, row);
  }
  change.action = old ? Action::updated : Action::created;
  if (!row.paused && (!old || changes_instants(*old, row))) set_next_due(row, now_);
  plan_.edit.rows.push_back(std::move(row));
}

bool Deployment::remove(DefinitionKind kind, const std::string& name) {
  std::optional<Row> row = stored(kind, name);
  if (!row) return false;
  if (kind == DefinitionKind::queue) changed_queues_.insert(name);
  deleted_.emplace(Name(kind, name), 0);
  row->deleted_at = now_;
  row->progress.due.reset();
  if (kind == DefinitionKind::schedule) plan_.edit.policies.push_back(hold_of(*row, false, now_));
  plan_.changes.push_back({.kind = kind, .name = name, .action = Action::deleted});
  plan_.edit.rows.push_back(*std::move(row));
  return true;
}

void Deployment::set_paused(Row row, bool paused) {
  // A repeated pause of a schedule holds the backlog that it has gained since the first one.
  const bool is_schedule = row.key.kind == DefinitionKind::schedule;
  if (row.paused == paused && !(is_schedule && paused)) return;
  if (is_schedule) plan_.edit.policies.push_back(hold_of(row, paused, now_));
  row.paused = paused;
  row.progress.due.reset();
  if (!paused) set_next_due(row, now_);
  plan_.edit.rows.push_back(std::move(row));
}

}  // namespace stepd::http
