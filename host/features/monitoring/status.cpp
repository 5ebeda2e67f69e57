#include <algorithm>

#include "base/http/text.hpp"
#include "base/json/json_writer.hpp"
#include "host/features/definitions/admission_figures.hpp"
#include "host/features/doctor/upkeep.hpp"
#include "host/features/hosts/host_state.hpp"
#include "host/features/jobs/search/tenants.hpp"
#include "host/features/resources.hpp"
#include "host/features/routes.hpp"
#include "host/features/schedules/failed_jobs.hpp"
#include "host/features/webhooks/webhooks.hpp"
#include "host/operations/openapi.hpp"
#include "model/names.hpp"

namespace stepd::http {
namespace {

constexpr std::size_t schedules_listed_max = 10;

void write_storage(JsonWriter& json, const storage::Facts& facts, const std::string& trouble) {
  json.key("storage");
  json.begin_object();
  json.member("backend", facts.backend);
  json.member("place", facts.place);
  json.member("bytes", facts.bytes);
  json.member_or_null("trouble", trouble);
  json.end_object();
}

void write_counts(JsonWriter& json, const std::vector<storage::Count>& counts) {
  json.key("jobs");
  json.begin_object();
  for (const storage::Count& count : counts) json.member(engine::name_of(count.word), count.jobs);
  json.end_object();
}

void write_retention(JsonWriter& json, const RetentionReport& retention) {
  if (retention.periods.empty()) return;
  json.key("retention");
  json.begin_object();
  for (const auto& [kind, period] : retention.periods) json.member(kind, period);
  json.end_object();
}

/// They concern a recent restore, retention and the plugins that are loaded. Each has its remedy.
void write_warnings(JsonWriter& json, const runtime::Host& host, const RetentionReport& retention,
                    const std::vector<plugin::PluginLine>& lines) {
  json.key("warnings");
  json.begin_array();
  if (is_recent_restore(host.restored_at(), host.now().wall)) {
    json.text("the store was restored, copied or failed over at " + to_text(host.restored_at()) +
              "; if that lost records, check the jobs of that time for repeated effects");
  }
  for (const Finding& finding : retention.findings) {
    if (finding.state != Finding::State::ok) json.text(finding.fact + "; " + finding.remedy);
  }
  for (const plugin::PluginLine& line : lines) {
    if (line.standing == plugin::Standing::loaded && !line.warning.empty()) json.text(line.warning);
  }
  json.end_array();
}

void write_failing_schedules(JsonWriter& json, const std::vector<engine::DefinitionKey>& failing) {
  json.member("schedules_failing", failing.size());
  json.key("failing_schedules");
  json.begin_array();
  for (std::size_t at = 0; at < std::min(failing.size(), schedules_listed_max); ++at) {
    json.begin_object();
    json.member("tenant", failing[at].tenant);
    json.member("name", failing[at].name);
    json.end_object();
  }
  json.end_array();
}

void write_failed_schedule_jobs(JsonWriter& json, const std::vector<FailedJobs>& failed) {
  json.member("schedules_with_failed_jobs", failed.size());
  json.key("failed_schedule_jobs");
  json.begin_array();
  for (std::size_t at = 0; at < std::min(failed.size(), schedules_listed_max); ++at) {
    json.begin_object();
    json.member("tenant", failed[at].schedule.tenant);
    json.member("name", failed[at].schedule.name);
    json.member("job", engine::to_text(failed[at].latest));
    json.end_object();
  }
  json.end_array();
}

void write_refusing_webhooks(JsonWriter& json, Webhooks& webhooks) {
  constexpr std::size_t listed_max = 10;
  std::size_t listed = 0;
  json.key("refusing_webhooks");
  json.begin_array();
  for (const auto& [webhook, outcome] : webhooks.refusing()) {
    if (++listed > listed_max) break;
    json.begin_object();
    json.member("tenant", webhook.tenant);
    json.member("name", webhook.name);
    json.member("refusing", outcome_word(outcome));
    json.end_object();
  }
  json.end_array();
}

void write_problems(JsonWriter& json, const std::vector<Finding>& problems) {
  json.key("problems");
  json.begin_array();
  for (const Finding& problem : problems) {
    json.begin_object();
    json.member("kind", problem.code);
    json.member("severity", name_of(problem.state));
    json.member("message", problem.fact);
    json.member("remedy", problem.remedy);
    json.key("values");
    json.begin_object();
    for (const auto& [name, value] : problem.values) json.member(name, value);
    json.end_object();
    json.end_object();
  }
  json.end_array();
}

void write_hosts_status(JsonWriter& json, const storage::HostList& list, engine::Epoch own) {
  json.key("host");
  if (const storage::HostLine* host = host_with(list, own)) {
    json.begin_object();
    json.member("name", host->identity.name);
    json.member("epoch", own.value);
    json.member("state", name_of(state_of(*host, list)));
    json.end_object();
  } else {
    json.null();
  }
  json.key("hosts");
  json.begin_object();
  for (const HostState state : host_states) json.member(name_of(state), count_hosts(list, state));
  json.end_object();
}

Reply unhealthy(std::string_view status, const std::string& detail, const access::Caller& caller) {
  Reply reply{.status = 503};
  JsonWriter json(reply.body);
  json.begin_object();
  json.member("status", status);
  if (caller.role >= access::Role::observe && caller.tenants.empty()) json.member("detail", detail);
  json.end_object();
  return reply;
}

}  // namespace

Answer list_tenants(const Scope& scope, Request& request) {
  const std::size_t limit = request.query.limit();
  auto tenants = visible_tenants(scope, request.query.one("after").value_or(""), limit + 1);
  const bool more = cut_to(limit, tenants);
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.key("tenants");
  json.begin_array();
  for (const storage::TenantLine& tenant : tenants) {
    json.begin_object();
    json.member("name", tenant.name);
    json.member("attention", tenant.attention);
    json.member("dead_letters", tenant.dead_letters);
    json.member("early_letters", tenant.early_letters);
    json.end_object();
  }
  json.end_array();
  json.member_or_null("next", more ? tenants.back().name : std::string{});
  json.end_object();
  return reply;
}

Answer show_status(const Scope& scope, Request&) {
  const runtime::HostHealth health = scope.host.health();
  const storage::Facts facts = scope.host.reader().facts();
  const std::vector<plugin::PluginLine> lines = scope.host.plugins();
  const auto count = [&lines](plugin::Standing standing) {
    return std::ranges::count(lines, standing, &plugin::PluginLine::standing);
  };
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.member("version", scope.settings.version);
  json.member("started_at", to_text(health.started_at));
  write_storage(json, facts, health.storage_trouble);
  if (scope.host.hosts() != nullptr || scope.host.is_draining()) {
    write_hosts_status(json, all_hosts(scope), scope.host.epoch());
    json.member_or_null("clock_trouble", health.clock_trouble);
  }
  write_counts(json, scope.host.reader().counts());
  json.member("attention", facts.attention);
  json.member_or_null(
      "oldest_attention_at",
      facts.oldest_attention ? to_text(engine::created_at(*facts.oldest_attention)) : "");
  json.member("dead_letters", facts.dead_letters);
  json.member_or_null("oldest_dead_letter_at",
                      facts.oldest_dead_letter_at ? to_text(*facts.oldest_dead_letter_at) : "");
  json.member("early_letters", facts.early_letters);
  json.member("breakers_open", count_open_breakers(scope.host.reader()));
  write_failing_schedules(json, schedule_figures(scope.host.reader()).failing);
  write_failed_schedule_jobs(json, schedules_with_failed_jobs(scope));
  if (Webhooks* webhooks = scope.settings.webhooks) write_refusing_webhooks(json, *webhooks);
  json.member("jobs_in_memory", health.jobs_in_memory);
  json.member("calls_running", health.calls_running);
  json.member("plugins", count(plugin::Standing::loaded));
  json.member("plugins_refused", count(plugin::Standing::refused));
  json.member("step_types", scope.host.catalogue()->types.size());
  Upkeep* const upkeep = scope.settings.upkeep;
  const RetentionReport retention = upkeep != nullptr ? upkeep->retention() : RetentionReport{};
  write_retention(json, retention);
  write_problems(json, upkeep != nullptr ? upkeep->problems() : std::vector<Finding>{});
  write_warnings(json, scope.host, retention, lines);
  json.end_object();
  return reply;
}

Answer show_health(const Scope& scope, Request&) {
  const runtime::HostHealth health = scope.host.health();
  if (health.store_away) return unhealthy("store_away", health.storage_trouble, scope.caller);
  if (!health.storage_trouble.empty())
    return unhealthy("storage", health.storage_trouble, scope.caller);
  if (health.ending)
    return unhealthy("ending", "the daemon is shutting down and accepts no jobs", scope.caller);
  return Reply{.body = R"({"status":"ok"})"};
}

Answer show_openapi(const Scope& scope, Request&) {
  std::string document = operations::openapi_document(scope.settings.version);
  if (const std::string url = to_text(scope.settings.public_url); !url.empty()) {
    // Generated clients use the first server. The URL has no character that JSON escapes.
    const std::size_t servers = document.find('[', document.find("\"servers\""));
    document.insert(servers + 1, R"({"url":")" + url + R"(","description":"The public address"},)");
  }
  return Reply{.body = operations::self_contained(document, job_schema())};
}

Answer show_job_schema(const Scope&, Request&) {
  return Reply{.body = std::string(job_schema()), .content_type = "application/schema+json"};
}

}  // namespace stepd::http
