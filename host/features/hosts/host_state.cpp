#include "host/features/hosts/host_state.hpp"

#include <algorithm>

namespace stepd::http {

std::string_view name_of(HostState state) {
  constexpr std::array<std::string_view, 4> names{"active", "draining", "drained", "silent"};
  return names.at(static_cast<std::size_t>(state));
}

engine::Duration silence_of(const storage::HostLine& host, const storage::HostList& list) {
  const engine::Duration since =
      std::chrono::floor<std::chrono::milliseconds>(list.now - host.beat_at);
  return since < silent_after ? engine::Duration{} : since;
}

HostState state_of(const storage::HostLine& host, const storage::HostList& list) {
  if (silence_of(host, list) != engine::Duration{}) return HostState::silent;
  if (!host.draining) return HostState::active;
  return host.jobs_held == 0 && host.calls_running == 0 ? HostState::drained : HostState::draining;
}

std::size_t count_hosts(const storage::HostList& list, HostState state) {
  return static_cast<std::size_t>(std::ranges::count_if(
      list.hosts, [&](const storage::HostLine& host) { return state_of(host, list) == state; }));
}

storage::HostList all_hosts(const Scope& scope) {
  if (storage::Hosts* hosts = scope.host.hosts()) return hosts->list();
  const runtime::HostHealth health = scope.host.health();
  const engine::TimePoint now = scope.host.now().wall;
  return {.now = now,
          .hosts = {{.identity = {.name = scope.settings.host_name,
                                  .version = scope.settings.version,
                                  .workers = static_cast<std::uint32_t>(scope.settings.calls_max)},
                     .started_at = health.started_at,
                     .beat_at = now,
                     .draining = scope.host.is_draining(),
                     .calls_running = health.calls_running,
                     .jobs_held = health.jobs_in_memory}}};
}

const storage::HostLine* host_with(const storage::HostList& list, engine::Epoch epoch) {
  const auto found = std::ranges::find(list.hosts, epoch, &storage::HostLine::epoch);
  return found == list.hosts.end() ? nullptr : &*found;
}

std::string reference_to(const storage::HostLine& host, const storage::HostList& list) {
  const auto namesakes = std::ranges::count_if(list.hosts, [&host](const storage::HostLine& other) {
    return other.identity.name == host.identity.name;
  });
  return namesakes == 1 ? host.identity.name : std::to_string(host.epoch.value);
}

}  // namespace stepd::http
