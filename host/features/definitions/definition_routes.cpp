#include <algorithm>
#include <array>
#include <iterator>

#include "base/http/text.hpp"
#include "base/json/json_cursor.hpp"
#include "base/text/spelling.hpp"
#include "host/core/runtime/stored_workflows.hpp"
#include "host/features/audited.hpp"
#include "host/features/definitions/definition_verbs.hpp"
#include "host/features/definitions/deployment.hpp"
#include "host/features/job_refused.hpp"
#include "host/features/jobs/render.hpp"
#include "host/features/json_body.hpp"
#include "host/features/json_items.hpp"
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

void write_definition_change(JsonWriter& json, const DefinitionChange& change) {
  json.begin_object();
  json.member("kind", kind_name(change.kind));
  json.member("name", change.name);
  json.key("version");
  change.version == 0 ? json.null() : json.integer(change.version);
  json.member("action", action_name(change.action));
  json.key("differences");
  json.begin_array();
  for (const Difference& difference : change.differences) {
    json.begin_object();
    json.member("pointer", difference.pointer);
    if (!difference.before.empty()) json.member("before", difference.before);
    if (!difference.after.empty()) json.member("after", difference.after);
    json.end_object();
  }
  json.end_array();
  json.key("follows");
  json.begin_array();
  for (const std::string& name : change.follows) json.text(name);
  json.end_array();
  json.key("effects");
  json.begin_array();
  for (const ChangeEffect& effect : change.effects) {
    json.begin_object();
    json.member("code", effect.code);
    json.member("message", effect.message);
    json.member("needs_force", effect.needs_force);
    json.end_object();
  }
  json.end_array();
  json.end_object();
}

Reply plan_reply(const Scope& scope, const DeploymentPlan& plan, Storing storing,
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
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.member("carried_out", storing == Storing::store);
  json.member("lacks_force", !plan.unforced.empty());
  json.member("summary", summary);
  json.key("changes");
  json.begin_array();
  for (const DefinitionChange& change : plan.changes) write_definition_change(json, change);
  json.end_array();
  json.key("warnings");
  write_problems(json, plan.warnings);
  json.end_object();
  return reply;
}

[[noreturn]] void refuse_unknown(const Scope& scope, const Request& request,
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

engine::WorkflowName workflow_in(const Scope& scope, const Request& request) {
  auto name = engine::parse_workflow_name(request.subject);
  if (!name) refuse_unknown(scope, request, engine::DefinitionKind::workflow);
  return *std::move(name);
}

/// By name and version; only functions have their content. A workflow hides a function's name.
std::vector<engine::StoredDefinition> workflow_versions(const Scope& scope,
                                                        const Request& request) {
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

void write_workflow_fields(JsonWriter& json, const engine::StoredDefinition& row) {
  json.member("name", row.key.name);
  json.member("version", row.key.version);
  json.member_or_null("description", string_member(row.content.view(), "description"));
  write_time(json, "applied_at", row.at);
  if (row.key.kind == engine::DefinitionKind::function) json.member("function", true);
}

/// Limits hold for all tenants. A dry run would show them, so it needs the same.
void demand_role_for_limits(const Scope& scope, const Request& request,
                            const std::vector<std::string_view>& documents) {
  const bool has_role = scope.caller.role >= access::Role::administer;
  if (has_role && scope.caller.tenants.empty()) return;
  const auto limit = std::ranges::find_if(documents, [](std::string_view document) {
    return document.starts_with('{') && string_member(document, "kind") == "limit";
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

std::string asker_of(const Request& request, const std::string& actor) {
  const std::string tenant = request.operation.of_a_tenant ? " tenant=" + request.tenant : "";
  return tenant + " actor=" + in_quotes(actor);
}

Reply deletion_reply(const Scope& scope, Request& request,
                     const std::function<void(Deployment&)>& remove) {
  const std::string asked_by = asker_of(request, actor_of(scope, request));
  DeploymentPlan plan = deploy(scope, request.tenant, Storing::store, [&](Deployment& deployment) {
    if (request.query.one("force") == "true") deployment.force();
    remove(deployment);
  });
  if (plan.problems.empty()) return plan_reply(scope, plan, Storing::store, asked_by);
  Problem problem = job_refused(std::move(plan.problems));
  problem.status = 409;
  if (problem.errors.size() > 1) problem.detail = in_quotes(request.subject) + " is still in use";
  throw Refusal(std::move(problem));
}

}  // namespace

engine::StoredDefinition find_definition(const Scope& scope, const Request& request,
                                         engine::DefinitionKind kind) {
  auto row = scope.host.reader().definition(definition_key(request.tenant, kind, request.subject));
  if (!row) refuse_unknown(scope, request, kind);
  return *std::move(row);
}

Reply definition_page(
    const Scope& scope, const Request& request, engine::DefinitionKind kind,
    const std::function<void(JsonWriter&, const engine::StoredDefinition&)>& write) {
  storage::Reader& reader = scope.host.reader();
  const std::string after = request.query.one("after").value_or("");
  auto rows = reader.definitions(definition_key(request.tenant, kind, {}).tenant, kind);
  std::erase_if(rows,
                [&after](const auto& row) { return row.deleted_at || row.key.name <= after; });
  const bool more = cut_to(request.query.limit(), rows);
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.key(std::string(kind_name(kind)) + 's');
  json.begin_array();
  write_items(json, reader, rows.size(), [&](JsonWriter& item, std::size_t at) {
    const auto row = reader.definition(rows[at].key);
    if (!row) return;
    item.begin_object();
    write(item, *row);
    item.end_object();
  });
  json.end_array();
  json.member_or_null("next", more ? rows.back().key.name : std::string());
  json.end_object();
  return reply;
}

Reply act_on_definition(const Scope& scope, Request& request, engine::DefinitionKind kind,
                        DefinitionVerb verb) {
  if (verb == DefinitionVerb::remove) {
    return deletion_reply(scope, request, [&](Deployment& deployment) {
      if (!deployment.remove(kind, request.subject)) refuse_unknown(scope, request, kind);
    });
  }
  const std::string asked_by = asker_of(request, json_body_of(scope, request).name("actor"));
  const bool pauses = verb == DefinitionVerb::pause;
  const DeploymentPlan plan =
      deploy(scope, request.tenant, Storing::store, [&](Deployment& deployment) {
        deployment.set_paused(find_definition(scope, request, kind), pauses);
      });
  const bool has_changed = !plan.edit.rows.empty();
  if (has_changed) {
    scope.settings.note(std::string(kind_name(kind)) + (pauses ? " paused" : " resumed") +
                        " name=" + request.subject + asked_by);
  }
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.member("name", request.subject);
  json.member("paused", pauses);
  json.member("changed", has_changed);
  json.end_object();
  return reply;
}

Answer apply_definitions(const Scope& scope, Request& request) {
  const JsonBody body(request.body.all(scope.settings.job_bytes_max), scope.settings.limits);
  body.check(request.operation.body);
  std::vector<std::string_view> documents;
  text::JsonCursor cursor(body.member("documents"));
  cursor.open();
  while (cursor.more()) {
    if (documents.size() == documents_max) {
      invalid(
          "too_many_documents", "/documents",
          "has more than " + std::to_string(documents_max) + " documents: apply fewer at a time");
    }
    documents.push_back(cursor.take());
  }
  demand_role_for_limits(scope, request, documents);
  const std::string asked_by = asker_of(request, body.name("actor"));
  const Storing storing = body.member("dry_run") == "true" ? Storing::dry_run : Storing::store;
  DeploymentPlan plan = deploy(scope, request.tenant, storing, [&](Deployment& deployment) {
    for (const std::string_view document : documents) deployment.add(document);
    if (body.member("prune") == "true") deployment.prune();
    if (body.member("force") == "true") deployment.force();
  });
  if (!plan.problems.empty()) throw Refusal(job_refused(std::move(plan.problems)));
  return plan_reply(scope, plan, storing, asked_by);
}

Answer list_workflows(const Scope& scope, Request& request) {
  const auto rows = workflow_versions(scope, request);
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.key("workflows");
  json.begin_array();
  storage::Reader& reader = scope.host.reader();
  write_items(json, reader, rows.size(), [&](JsonWriter& item, std::size_t at) {
    const std::string& name = rows[at].key.name;
    if (at + 1 < rows.size() && rows[at + 1].key.name == name) return;
    std::size_t versions = 1;
    while (versions <= at && rows[at - versions].key.name == name) ++versions;
    item.begin_object();
    write_workflow_fields(item, reader.definition(rows[at].key).value_or(rows[at]));
    item.member("version_count", versions);
    item.end_object();
  });
  json.end_array();
  json.end_object();
  return reply;
}

Answer show_workflow(const Scope& scope, Request& request) {
  const engine::WorkflowName name = workflow_in(scope, request);
  const auto row = runtime::workflow_row(scope.host.reader(), request.tenant, name);
  if (!row) refuse_unknown(scope, request, engine::DefinitionKind::workflow);
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  write_workflow_fields(json, *row);
  json.key("versions");
  json.begin_array();
  for (const engine::StoredDefinition& each : workflow_versions(scope, request)) {
    if (each.key.name != name.name) continue;
    json.begin_object();
    json.member("version", each.key.version);
    write_time(json, "applied_at", each.at);
    json.end_object();
  }
  json.end_array();
  json.member("definition", row->content);
  json.end_object();
  return reply;
}

Answer delete_workflow(const Scope& scope, Request& request) {
  const engine::WorkflowName name = workflow_in(scope, request);
  return deletion_reply(scope, request, [&](Deployment& deployment) {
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
