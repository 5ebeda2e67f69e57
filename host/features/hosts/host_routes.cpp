#include <algorithm>
#include <thread>

#include "base/http/text.hpp"
#include "base/text/spelling.hpp"
#include "host/features/hosts/host_state.hpp"
#include "host/features/jobs/render.hpp"
#include "host/features/json_body.hpp"
#include "host/features/routes.hpp"
#include "model/shared_catalogue.hpp"

namespace stepd::http {
namespace {

using storage::HostLine;
using storage::HostList;

storage::Hosts& shared_hosts(const Scope& scope) {
  if (storage::Hosts* hosts = scope.host.hosts()) return *hosts;
  refuse(409, "store_not_shared",
         "this stepd is the only host of its SQLite store, so there is none to bury: to "
         "run several hosts, start them with --store postgresql://...");
}

[[noreturn]] void refuse_unknown_host(const std::string& subject, const HostList& list) {
  std::vector<std::string_view> known;
  known.reserve(list.hosts.size());
  for (const HostLine& host : list.hosts) known.emplace_back(host.identity.name);
  refuse(404, "no_such_host",
         "there is no host " + in_quotes(subject) + text::suggestion(subject, known) +
             "; it may have stopped or been buried (see: GET /v1/hosts)");
}

/// By its epoch, or else by its name.
HostLine find_host(const std::string& subject, const HostList& list) {
  std::vector<const HostLine*> named;
  for (const HostLine& host : list.hosts) {
    if (std::to_string(host.epoch.value) == subject) return host;
    if (host.identity.name == subject) named.push_back(&host);
  }
  if (named.empty()) refuse_unknown_host(subject, list);
  if (named.size() == 1) return *named.front();
  std::string epochs;
  for (const HostLine* host : named) {
    epochs.append(epochs.empty() ? "" : ", ").append(std::to_string(host->epoch.value));
  }
  refuse(409, "ambiguous_host",
         std::to_string(named.size()) + " hosts are named " + in_quotes(subject) +
             ": give one of the epochs " + epochs + " instead (see: GET /v1/hosts)");
}

api::Host described_host(const Scope& scope, const HostLine& host, const HostList& list) {
  return {.name = host.identity.name,
          .epoch = host.epoch.value,
          .number = host.number,
          .state = std::string(name_of(state_of(host, list))),
          .this_host = host.epoch == scope.host.epoch(),
          .version = host.identity.version,
          .started_at = to_text(host.started_at),
          .last_beat_at = to_text(host.beat_at),
          .silent_for = unless_zero(silence_of(host, list)),
          .lease = unless_zero(host.identity.lease),
          .workers = host.identity.workers,
          .jobs_held = host.jobs_held,
          .calls_running = host.calls_running};
}

engine::Catalogue catalogue_of(const Scope& scope, const HostLine& host) {
  storage::Hosts* hosts = scope.host.hosts();
  if (hosts == nullptr) return *scope.host.catalogue();
  const auto announced = hosts->catalogue(host.epoch);
  return announced ? engine::decode_catalogue(*announced) : engine::Catalogue{};
}

void log_host_verb(const Scope& scope, const std::string& event, const HostLine& host,
                   const std::string& actor) {
  scope.settings.note(event + " name=" + in_quotes(host.identity.name) +
                      " epoch=" + std::to_string(host.epoch.value) + " actor=" + in_quotes(actor));
}

/// A host learns of a change from the answer to its next heartbeat, so it knows by the one after
/// that. Until then an idle host would count as drained although it may still claim a job.
HostList once_host_knows(storage::Hosts& hosts, engine::Epoch epoch) {
  constexpr std::chrono::milliseconds between_looks(100);
  constexpr int looks_max = 30;
  HostList list = hosts.list();
  const HostLine* host = host_with(list, epoch);
  const std::int64_t knows_at = host == nullptr ? 0 : host->beat + 2;
  for (int looks = 0; looks < looks_max; ++looks) {
    if (host == nullptr || host->beat >= knows_at) break;
    if (state_of(*host, list) == HostState::silent) break;
    std::this_thread::sleep_for(between_looks);
    list = hosts.list();
    host = host_with(list, epoch);
  }
  return list;
}

api::Host set_host_draining(const Scope& scope, const api::DrainHostRequest& request,
                            bool draining) {
  const std::string actor = checked_name(scope, "actor", request.body.actor);
  storage::Hosts* hosts = scope.host.hosts();
  const HostLine before = find_host(request.subject, all_hosts(scope));
  const bool changes = before.draining != draining;
  if (hosts == nullptr) scope.host.set_draining(draining);
  if ((hosts == nullptr || hosts->set_draining(before.epoch, draining)) && changes) {
    log_host_verb(scope, draining ? "host asked to drain" : "host asked to resume", before, actor);
  }
  const HostList list = hosts == nullptr ? all_hosts(scope) : once_host_knows(*hosts, before.epoch);
  const HostLine* host = host_with(list, before.epoch);
  if (host == nullptr) refuse_unknown_host(request.subject, list);
  api::Host response = described_host(scope, *host, list);
  response.changed = changes;
  return response;
}

}  // namespace

api::Hosts list_hosts(const Scope& scope, const api::ListHostsRequest&) {
  const HostList list = all_hosts(scope);
  if (scope.host.hosts() == nullptr) {
    return {.only_host = described_host(scope, list.hosts.front(), list)};
  }
  api::Hosts response{.shared = true};
  for (const HostLine& host : list.hosts)
    response.hosts.push_back(described_host(scope, host, list));
  return response;
}

api::Host show_host(const Scope& scope, const api::ShowHostRequest& request) {
  const HostList list = all_hosts(scope);
  const HostLine host = find_host(request.subject, list);
  const engine::Catalogue catalogue = catalogue_of(scope, host);
  api::Host response = described_host(scope, host, list);
  auto& types = response.step_types.emplace();
  for (const auto& [name, type] : catalogue.types) {
    types.push_back({.type = name,
                     .version = type.version,
                     .plugin = type.plugin,
                     .module = to_text(type.module)});
  }
  return response;
}

api::Host drain_host(const Scope& scope, const api::DrainHostRequest& request) {
  return set_host_draining(scope, request, true);
}

api::Host resume_host(const Scope& scope, const api::ResumeHostRequest& request) {
  return set_host_draining(scope, request, false);
}

api::Burial bury_host(const Scope& scope, const api::BuryHostRequest& request) {
  const std::string actor = checked_name(scope, "actor", request.body.actor);
  storage::Hosts& hosts = shared_hosts(scope);
  const HostList list = hosts.list();
  const HostLine host = find_host(request.subject, list);
  const std::string title = "host " + in_quotes(host.identity.name);
  if (host.epoch == scope.host.epoch()) {
    refuse(409, "this_host",
           title + " answers this request and cannot bury itself: drain it and stop it instead");
  }
  if (state_of(host, list) != HostState::silent || !hosts.bury(host.epoch, host.beat)) {
    const HostList now = hosts.list();
    if (host_with(now, host.epoch) == nullptr) refuse_unknown_host(request.subject, now);
    refuse(409, "host_alive",
           title + " has sent a heartbeat within the last " + to_text(silent_after) +
               ", and its calls may still run: drain it and stop it instead");
  }
  log_host_verb(scope, "host buried by request", host, actor);
  return {.name = host.identity.name, .epoch = host.epoch.value, .jobs_freed = host.jobs_held};
}

}  // namespace stepd::http
