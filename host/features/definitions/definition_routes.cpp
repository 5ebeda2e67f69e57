#include <algorithm>
#include <array>
#include <functional>
#include <iterator>

#include "base/http/text.hpp"
#include "base/json/json_cursor.hpp"
#include "base/text/spelling.hpp"
#include "host/core/runtime/stored_workflows.hpp"
#include "host/features/audited.hpp"
#include "host/features/definitions/definition_verbs.hpp"
#include "host/features/definitions/deployment.hpp"
#include "host/features/job_refused.hpp"
#include "host/features/json_body.hpp"
#include "host/features/resources.hpp"
#include "host/features/routes.hpp"

namespace stepd::http {
namespace {

constexpr std::size_t documents_max = 20'000;

std::string_view action_name(DefinitionChange::Action action) {
  constexpr std::array<std::string_view, 4> names{"created", "updated", "unchanged", "deleted"};
  return names.at(static_cast<std::size_t>(action));
}

/// "created workflow order@1, deleted subscription orders", for the log and the audit.
std::string summary_of(const std::vector<DefinitionChange>& changes) {
  constexpr std::size_t bytes_max = 2000;
  std::string summary;
  for (const DefinitionChange& change : changes) {
    if (change.action == DefinitionChange::Action::unchanged) continue;
    if (summary.size() > bytes_max) return summary.append(", …");
    if (!summary.empty()) summary += ", ";
    summary.append(action_name(change.action)).append(" ").append(kind_name(change.kind));
    summary.append(" ").append(change.name);
    if (change.version != 0) summary.append("@").append(std::to_string(change.version));
  }
  return summary;
}

api::DefinitionChangesChange change_fields(const DefinitionChange& change) {
  api::DefinitionChangesChange fields{.kind = std::string(kind_name(change.kind)),
                                      .name = change.name,
                                      .action = std::string(action_name(change.action)),
                                      .follows = {change.follows.begin(), change.follows.end()}};
  if (change.version != 0) fields.version = change.version;
  for (const Difference& each : change.differences) {
    fields.differences.push_back({each.pointer, each.before, each.after});
  }
  for (const ChangeEffect& each : change.effects) {
    fields.effects.push_back({std::string(each.code), each.message, each.needs_force});
  }
  return fields;
}

api::DefinitionChanges changes_of(const Scope& scope, const DeploymentPlan& plan, Storing storing,
                                  const std::string& asked_by) {
  if (storing == Storing::store && !plan.unforced.empty()) {
    Problem problem = job_refused(plan.unforced);
    problem.status = 409;
    throw Refusal(std::move(problem));
  }
  const std::string summary = summary_of(plan.changes);
  if (storing == Storing::store && !summary.empty()) {
    scope.settings.note("definitions changed changes=" + text::in_quotes(summary) + asked_by);
  }
  api::DefinitionChanges response{.carried_out = storing == Storing::store,
                                  .lacks_force = !plan.unforced.empty(),
                                  .summary = summary,
                                  .warnings = remarks_of(plan.warnings)};
  std::ranges::transform(plan.changes, std::back_inserter(response.changes), change_fields);
  return response;
}

[[noreturn]] void refuse_unknown(const Scope& scope, const api::Target& request,
                                 engine::DefinitionKind kind) {
  const auto rows =
      scope.host.reader().definitions(definition_key(request.tenant, kind, {}).tenant, kind);
  std::vector<std::string_view> known;
  for (const engine::StoredDefinition& row : rows) {
    if (!row.deleted_at) known.push_back(row.key.name);
  }
  const std::string name(kind_name(kind));
  refuse(404, "no_such_" + name,
         "there is no " + name + " " + in_quotes(request.subject) +
             text::suggestion(request.subject, known) + " (see: GET /v1/" + name + "s)");
}

engine::WorkflowName workflow_in(const Scope& scope, const api::Target& request) {
  auto name = engine::parse_workflow_name(request.subject);
  if (!name) refuse_unknown(scope, request, engine::DefinitionKind::workflow);
  return *std::move(name);
}

/// By name and version; only functions have their content. A workflow hides a function's name.
std::vector<engine::StoredDefinition> workflow_versions(const Scope& scope,
                                                        const api::Target& request) {
  auto rows = scope.host.reader().definitions(request.tenant, engine::DefinitionKind::workflow);
  std::erase_if(rows, [](const auto& row) { return row.deleted_at.has_value(); });
  const auto name_of = [](const engine::StoredDefinition& row) -> const std::string& {
    return row.key.name;
  };
  auto functions = scope.host.reader().definitions_of_kind(engine::DefinitionKind::function);
  std::erase_if(functions, [&](const engine::StoredDefinition& function) {
    return std::ranges::find(rows, function.key.name, name_of) != rows.end();
  });
  if (functions.empty()) return rows;
  std::ranges::move(functions, std::back_inserter(rows));
  std::ranges::stable_sort(rows, {}, name_of);
  return rows;
}

/// Returns the fields that a workflow has both in a list and alone.
template <class Workflow>
Workflow workflow_fields(const engine::StoredDefinition& row) {
  return {.name = row.key.name,
          .version = row.key.version,
          .description = unless_empty(string_member(row.content.view(), "description")),
          .applied_at = to_text(row.at),
          .function = if_true(row.key.kind == engine::DefinitionKind::function)};
}

/// Limits hold for all tenants. A dry run would show them, so it needs the same.
void demand_role_for_limits(const Scope& scope, const api::Target& request,
                            const std::vector<api::Json>& documents) {
  const bool has_role = scope.caller.role >= access::Role::administer;
  if (has_role && scope.caller.tenants.empty()) return;
  const auto limit = std::ranges::find_if(documents, [](const api::Json& document) {
    return document.view().starts_with('{') && string_member(document.view(), "kind") == "limit";
  });
  if (limit == documents.end()) return;
  Problem problem = job_refused(
      {{has_role ? "all_tenants_needed" : "role_needed",
        "/documents/" + std::to_string(limit - documents.begin()) + "/kind",
        R"(is "limit", and limits hold for the whole host: applying one needs the role administer )"
        "and all tenants; ask an administrator to apply it, and leave it out here"}});
  problem.status = 403;
  deny(scope, {.tenant = request.tenant, .verb = request.operation.id}, std::move(problem));
}

std::string asker_of(const api::Target& request, const std::string& actor) {
  const std::string tenant = request.operation.of_a_tenant ? " tenant=" + request.tenant : "";
  return tenant + " actor=" + in_quotes(actor);
}

api::DefinitionChanges deletion(const Scope& scope, const api::DeleteWorkflowRequest& request,
                                const std::function<void(Deployment&)>& remove) {
  const std::string asked_by = asker_of(request, actor_of(scope, request.actor));
  DeploymentPlan plan = deploy(scope, request.tenant, Storing::store, [&](Deployment& deployment) {
    if (request.force == true) deployment.force();
    remove(deployment);
  });
  if (plan.problems.empty()) return changes_of(scope, plan, Storing::store, asked_by);
  Problem problem = job_refused(std::move(plan.problems));
  problem.status = 409;
  if (problem.errors.size() > 1) problem.detail = in_quotes(request.subject) + " is still in use";
  throw Refusal(std::move(problem));
}

}  // namespace

engine::StoredDefinition find_definition(const Scope& scope, const api::Target& request,
                                         engine::DefinitionKind kind) {
  auto row = scope.host.reader().definition(definition_key(request.tenant, kind, request.subject));
  if (!row) refuse_unknown(scope, request, kind);
  return *std::move(row);
}

DefinitionPage definition_keys(const Scope& scope, const api::ListQueuesRequest& request,
                               engine::DefinitionKind kind) {
  auto rows =
      scope.host.reader().definitions(definition_key(request.tenant, kind, {}).tenant, kind);
  const std::string after = request.after.value_or("");
  std::erase_if(rows,
                [&after](const auto& row) { return row.deleted_at || row.key.name <= after; });
  DefinitionPage page;
  if (cut_to(request.limit, rows)) page.next = rows.back().key.name;
  for (engine::StoredDefinition& row : rows) page.keys.push_back(std::move(row.key));
  return page;
}

api::DefinitionChanges delete_definition(const Scope& scope,
                                         const api::DeleteWorkflowRequest& request,
                                         engine::DefinitionKind kind) {
  return deletion(scope, request, [&](Deployment& deployment) {
    if (!deployment.remove(kind, request.subject)) refuse_unknown(scope, request, kind);
  });
}

api::PauseAnswer set_paused(const Scope& scope, const api::PauseQueueRequest& request,
                            engine::DefinitionKind kind, bool pauses) {
  const std::string asked_by = asker_of(request, checked_name(scope, "actor", request.body.actor));
  const DeploymentPlan plan =
      deploy(scope, request.tenant, Storing::store, [&](Deployment& deployment) {
        deployment.set_paused(find_definition(scope, request, kind), pauses);
      });
  const bool has_changed = !plan.edit.rows.empty();
  if (has_changed) {
    scope.settings.note(std::string(kind_name(kind)) + (pauses ? " paused" : " resumed") +
                        " name=" + request.subject + asked_by);
  }
  return {.name = request.subject, .paused = pauses, .changed = has_changed};
}

api::DefinitionChanges apply_definitions(const Scope& scope,
                                         const api::ApplyDefinitionsRequest& request) {
  const api::Apply& body = request.body;
  if (body.documents.size() > documents_max) {
    invalid("too_many_documents", "/documents",
            "has more than " + std::to_string(documents_max) + " documents: apply fewer at a time");
  }
  demand_role_for_limits(scope, request, body.documents);
  const std::string asked_by = asker_of(request, checked_name(scope, "actor", body.actor));
  const Storing storing = body.dry_run == true ? Storing::dry_run : Storing::store;
  DeploymentPlan plan = deploy(scope, request.tenant, storing, [&](Deployment& deployment) {
    for (const api::Json& document : body.documents) deployment.add(document.view());
    if (body.prune == true) deployment.prune();
    if (body.force == true) deployment.force();
  });
  if (!plan.problems.empty()) throw Refusal(job_refused(std::move(plan.problems)));
  return changes_of(scope, plan, storing, asked_by);
}

api::Workflows list_workflows(const Scope& scope, const api::ListWorkflowsRequest& request) {
  const auto rows = workflow_versions(scope, request);
  storage::Reader& reader = scope.host.reader();
  const auto latest_at = [&](std::size_t at) -> std::optional<api::WorkflowsWorkflow> {
    const std::string& name = rows[at].key.name;
    if (at + 1 < rows.size() && rows[at + 1].key.name == name) return std::nullopt;
    std::size_t versions = 1;
    while (versions <= at && rows[at - versions].key.name == name) ++versions;
    auto line =
        workflow_fields<api::WorkflowsWorkflow>(reader.definition(rows[at].key).value_or(rows[at]));
    line.version_count = versions;
    return line;
  };
  return {.workflows = read_items<api::WorkflowsWorkflow>(reader, rows.size(), latest_at)};
}

api::Workflow show_workflow(const Scope& scope, const api::ShowWorkflowRequest& request) {
  const engine::WorkflowName name = workflow_in(scope, request);
  const auto row = runtime::workflow_row(scope.host.reader(), request.tenant, name);
  if (!row) refuse_unknown(scope, request, engine::DefinitionKind::workflow);
  auto workflow = workflow_fields<api::Workflow>(*row);
  for (const engine::StoredDefinition& each : workflow_versions(scope, request)) {
    if (each.key.name != name.name) continue;
    workflow.versions.push_back({.version = each.key.version, .applied_at = to_text(each.at)});
  }
  workflow.definition = row->content;
  return workflow;
}

api::DefinitionChanges delete_workflow(const Scope& scope,
                                       const api::DeleteWorkflowRequest& request) {
  const engine::WorkflowName name = workflow_in(scope, request);
  return deletion(scope, request, [&](Deployment& deployment) {
    if (deployment.remove_workflow(name)) return;
    auto function = runtime::workflow_row(scope.host.reader(), request.tenant, name);
    if (!function || function->key.kind != engine::DefinitionKind::function) {
      refuse_unknown(scope, request, engine::DefinitionKind::workflow);
    }
    const std::string fact = in_quotes(name.name) + " is a workflow function, which ";
    if (!scope.caller.tenants.empty() || scope.caller.role < request.operation.role) {
      refuse(409, "not_possible",
             fact + "all tenants share; delete it with a token for all tenants");
    }
    if (runtime::offers_function(*scope.host.catalogue(), name.name)) {
      refuse(409, "not_possible", fact + "a worker or plugin still offers; remove it there first");
    }
    deployment.remove_function(*std::move(function));
  });
}

Answer show_definition_schema(const Scope&, Request&) {
  return Reply{.body = std::string(definition_schema()), .content_type = "application/schema+json"};
}

}  // namespace stepd::http
