#include "host/features/hosts/probes.hpp"

#include <chrono>
#include <string>

#include "host/executors/workers/surroundings.hpp"
#include "host/features/routes.hpp"

namespace stepd::http {
namespace {

Reply probe_passed() { return {.body = R"({"status":"ok"})"}; }

/// Anybody may ask, so the details are fixed texts.
Reply probe_failed(const char* code, const char* detail) {
  return reply_to({.status = 503, .code = code, .detail = detail});
}

Reply still_starting() {
  return probe_failed("starting",
                      "stepd is starting: try again later; its log says what it awaits");
}

}  // namespace

Reply reply_while_starting(std::string_view path) {
  if (path == liveness_path) return probe_passed();
  if (path == "/v1/health") return {.status = 503, .body = R"({"status":"starting"})"};
  return still_starting();
}

Answer show_liveness(const Scope& scope, Request&) {
  if (scope.settings.unresponsive_for() < std::chrono::minutes(1)) return probe_passed();
  return probe_failed("stuck", "the engine has not responded for a minute: restart stepd");
}

/// A full disk leaves the host ready: no other host has more room, and reads and removals work.
Answer show_readiness(const Scope& scope, Request&) {
  using workers::HostState;
  const auto& host_state = scope.settings.host_state;
  const HostState state = host_state ? host_state() : HostState::serving;
  const runtime::HostHealth health = scope.host.health();
  if (state == HostState::stopping || health.ending) {
    return probe_failed("ending", "stepd is shutting down");
  }
  if (state == HostState::starting) return still_starting();
  if (state == HostState::without_lease || health.store_away) {
    return probe_failed("store_away", "this host cannot use its database (see: stepctl doctor)");
  }
  if (health.store_damaged) {
    return probe_failed("storage", "the store is damaged (see: stepctl doctor)");
  }
  if (state == HostState::draining) {
    return probe_failed("draining", "this host is draining or drained (see: stepctl host list)");
  }
  return probe_passed();
}

}  // namespace stepd::http
