#include <algorithm>
#include <ranges>

#include "base/http/text.hpp"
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

/// They concern a recent restore, retention and the plugins that are loaded. Each has its remedy.
std::vector<std::string> status_warnings(const runtime::Host& host,
                                         const RetentionReport& retention,
                                         const std::vector<plugin::PluginLine>& lines) {
  std::vector<std::string> warnings;
  if (is_recent_restore(host.restored_at(), host.now().wall)) {
    warnings.push_back("the store was restored, copied or failed over at " +
                       to_text(host.restored_at()) +
                       "; if that lost records, check the jobs of that time for repeated effects");
  }
  for (const Finding& finding : retention.findings) {
    if (finding.state != Finding::State::ok)
      warnings.push_back(finding.fact + "; " + finding.remedy);
  }
  for (const plugin::PluginLine& line : lines) {
    if (line.standing == plugin::Standing::loaded && !line.warning.empty())
      warnings.push_back(line.warning);
  }
  return warnings;
}

api::StatusProblem status_problem(const Finding& problem) {
  return {.kind = problem.code,
          .severity = std::string(name_of(problem.state)),
          .message = problem.fact,
          .remedy = problem.remedy,
          .values = {problem.values.begin(), problem.values.end()}};
}

api::Status with_hosts(api::Status status, const storage::HostList& list, engine::Epoch own) {
  auto& own_host = status.host.emplace();
  if (const storage::HostLine* host = host_with(list, own)) {
    own_host = api::StatusHost{.name = host->identity.name,
                               .epoch = own.value,
                               .state = std::string(name_of(state_of(*host, list)))};
  }
  auto& counts = status.hosts.emplace();
  for (const HostState state : host_states)
    counts.emplace_back(name_of(state), count_hosts(list, state));
  return status;
}

/// Adds the schedules and webhooks that are in trouble.
api::Status with_failing_definitions(api::Status status, const Scope& scope) {
  constexpr auto first_ten = std::views::take(10);
  const std::vector<engine::DefinitionKey> failing = schedule_figures(scope.host.reader()).failing;
  status.schedules_failing = failing.size();
  status.failing_schedules = list_of(failing | first_ten, [](const engine::DefinitionKey& key) {
    return api::StatusFailingSchedule{.tenant = key.tenant, .name = key.name};
  });
  const std::vector<FailedJobs> failed = schedules_with_failed_jobs(scope);
  status.schedules_with_failed_jobs = failed.size();
  status.failed_schedule_jobs = list_of(failed | first_ten, [](const FailedJobs& jobs) {
    return api::StatusFailedScheduleJob{.tenant = jobs.schedule.tenant,
                                        .name = jobs.schedule.name,
                                        .job = engine::to_text(jobs.latest)};
  });
  if (scope.settings.webhooks == nullptr) return status;
  auto& refusing = status.refusing_webhooks.emplace();
  for (const auto& [webhook, outcome] : scope.settings.webhooks->refusing() | first_ten) {
    refusing.push_back({.tenant = webhook.tenant,
                        .name = webhook.name,
                        .refusing = std::string(outcome_word(outcome))});
  }
  return status;
}

api::WithStatus<api::Health> unhealthy(std::string status, const std::string& detail,
                                       const access::Caller& caller) {
  api::Health health{.status = std::move(status)};
  if (caller.role >= access::Role::observe && caller.tenants.empty()) health.detail = detail;
  return {503, std::move(health)};
}

}  // namespace

api::TenantPage list_tenants(const Scope& scope, const api::ListTenantsRequest& request) {
  api::TenantPage page;
  for (const auto& tenant : visible_tenants(scope, request.after.value_or(""), request.limit + 1)) {
    page.tenants.push_back({.name = tenant.name,
                            .attention = tenant.attention,
                            .dead_letters = tenant.dead_letters,
                            .early_letters = tenant.early_letters});
  }
  if (cut_to(request.limit, page.tenants)) page.next = page.tenants.back().name;
  return page;
}

api::Status show_status(const Scope& scope, const api::ShowStatusRequest&) {
  const runtime::HostHealth health = scope.host.health();
  const storage::Facts facts = scope.host.reader().facts();
  const std::vector<plugin::PluginLine> lines = scope.host.plugins();
  const auto count = [&lines](plugin::Standing standing) {
    return std::ranges::count(lines, standing, &plugin::PluginLine::standing);
  };
  Upkeep* const upkeep = scope.settings.upkeep;
  const RetentionReport retention = upkeep != nullptr ? upkeep->retention() : RetentionReport{};
  api::Status status{
      .version = scope.settings.version,
      .started_at = to_text(health.started_at),
      .storage = {.backend = facts.backend,
                  .place = facts.place,
                  .bytes = facts.bytes,
                  .trouble = unless_empty(health.storage_trouble)},
      .attention = facts.attention,
      .oldest_attention_at = maybe_text(facts.oldest_attention.transform(engine::created_at)),
      .dead_letters = facts.dead_letters,
      .oldest_dead_letter_at = maybe_text(facts.oldest_dead_letter_at),
      .early_letters = facts.early_letters,
      .breakers_open = count_open_breakers(scope.host.reader()),
      .jobs_in_memory = health.jobs_in_memory,
      .calls_running = health.calls_running,
      .plugins = count(plugin::Standing::loaded),
      .plugins_refused = count(plugin::Standing::refused),
      .step_types = scope.host.catalogue()->types.size(),
      .problems =
          list_of(upkeep != nullptr ? upkeep->problems() : std::vector<Finding>{}, status_problem),
      .warnings = status_warnings(scope.host, retention, lines)};
  for (const storage::Count& each : scope.host.reader().counts()) {
    status.jobs.emplace_back(engine::name_of(each.word), each.jobs);
  }
  std::size_t for_cores = 0;
  for (const runtime::StepLoad& load : scope.host.step_loads()) for_cores += load.for_cores;
  status.steps_waiting_for_cores = for_cores;
  if (!retention.periods.empty()) {
    status.retention.emplace(retention.periods.begin(), retention.periods.end());
  }
  if (scope.host.hosts() != nullptr || scope.host.is_draining()) {
    status = with_hosts(std::move(status), all_hosts(scope), scope.host.epoch());
    status.clock_trouble = unless_empty(health.clock_trouble);
  }
  return with_failing_definitions(std::move(status), scope);
}

api::WithStatus<api::Health> show_health(const Scope& scope, const api::ShowHealthRequest&) {
  const runtime::HostHealth health = scope.host.health();
  if (health.store_away) return unhealthy("store_away", health.storage_trouble, scope.caller);
  if (!health.storage_trouble.empty())
    return unhealthy("storage", health.storage_trouble, scope.caller);
  if (health.ending)
    return unhealthy("ending", "the daemon is shutting down and accepts no jobs", scope.caller);
  return {.body = {.status = "ok"}};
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
