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

void write_host_fields(JsonWriter& json, const Scope& scope, const HostLine& host,
                       const HostList& list) {
  json.member("name", host.identity.name);
  json.member("epoch", host.epoch.value);
  json.member("number", host.number);
  json.member("state", name_of(state_of(host, list)));
  json.member("this_host", host.epoch == scope.host.epoch());
  json.member("version", host.identity.version);
  write_time(json, "started_at", host.started_at);
  write_time(json, "last_beat_at", host.beat_at);
  write_span(json, "silent_for", silence_of(host, list));
  write_span(json, "lease", host.identity.lease);
  json.member("workers", host.identity.workers);
  json.member("jobs_held", host.jobs_held);
  json.member("calls_running", host.calls_running);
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

Reply set_host_draining(const Scope& scope, Request& request, bool draining) {
  const std::string actor = json_body_of(scope, request).name("actor");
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
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  write_host_fields(json, scope, *host, list);
  json.member("changed", changes);
  json.end_object();
  return reply;
}

}  // namespace

Answer list_hosts(const Scope& scope, Request&) {
  const bool is_shared = scope.host.hosts() != nullptr;
  const HostList list = all_hosts(scope);
  Reply reply;
  JsonWriter json(reply.body);
  const auto write_host = [&](const HostLine& host) {
    json.begin_object();
    write_host_fields(json, scope, host, list);
    json.end_object();
  };
  json.begin_object();
  json.member("shared", is_shared);
  json.key("hosts");
  json.begin_array();
  if (is_shared) std::ranges::for_each(list.hosts, write_host);
  json.end_array();
  if (!is_shared) {
    json.key("only_host");
    write_host(list.hosts.front());
  }
  json.end_object();
  return reply;
}

Answer show_host(const Scope& scope, Request& request) {
  const HostList list = all_hosts(scope);
  const HostLine host = find_host(request.subject, list);
  const engine::Catalogue catalogue = catalogue_of(scope, host);
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  write_host_fields(json, scope, host, list);
  json.key("step_types");
  json.begin_array();
  for (const auto& [name, type] : catalogue.types) {
    json.begin_object();
    json.member("type", name);
    json.member("version", type.version);
    json.member("plugin", type.plugin);
    json.member("module", to_text(type.module));
    json.end_object();
  }
  json.end_array();
  json.end_object();
  return reply;
}

Answer drain_host(const Scope& scope, Request& request) {
  return set_host_draining(scope, request, true);
}

Answer resume_host(const Scope& scope, Request& request) {
  return set_host_draining(scope, request, false);
}

Answer bury_host(const Scope& scope, Request& request) {
  const std::string actor = json_body_of(scope, request).name("actor");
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
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.member("name", host.identity.name);
  json.member("epoch", host.epoch.value);
  json.member("jobs_freed", host.jobs_held);
  json.end_object();
  return reply;
}

}  // namespace stepd::http
