#include "host/features/hosts/probes.hpp"

#include <chrono>
#include <string>

#include "host/executors/workers/surroundings.hpp"
#include "host/features/routes.hpp"

namespace stepd::http {
namespace {

/// Anybody may ask, so the details are fixed texts.
[[noreturn]] void fail_probe(const char* code, const char* detail) { refuse(503, code, detail); }

Problem still_starting() {
  return {.status = 503,
          .code = "starting",
          .detail = "stepd is starting: try again later; its log says what it awaits"};
}

}  // namespace

Reply reply_while_starting(std::string_view path) {
  if (path == liveness_path) return reply_of(api::Health{.status = "ok"});
  if (path == "/v1/health") return reply_of(api::Health{.status = "starting"}, 503);
  return reply_to(still_starting());
}

api::Health show_liveness(const Scope& scope, const api::ShowLivenessRequest&) {
  if (scope.settings.unresponsive_for() < std::chrono::minutes(1)) return {.status = "ok"};
  fail_probe("stuck", "the engine has not responded for a minute: restart stepd");
}

/// A full disk leaves the host ready: no other host has more room, and reads and removals work.
api::Health show_readiness(const Scope& scope, const api::ShowReadinessRequest&) {
  using workers::HostState;
  const auto& host_state = scope.settings.host_state;
  const HostState state = host_state ? host_state() : HostState::serving;
  const runtime::HostHealth health = scope.host.health();
  if (state == HostState::stopping || health.ending) {
    fail_probe("ending", "stepd is shutting down");
  }
  if (state == HostState::starting) throw Refusal(still_starting());
  if (state == HostState::without_lease || health.store_away) {
    fail_probe("store_away", "this host cannot use its database (see: stepctl doctor)");
  }
  if (health.store_damaged) {
    fail_probe("storage", "the store is damaged (see: stepctl doctor)");
  }
  if (state == HostState::draining) {
    fail_probe("draining", "this host is draining or drained (see: stepctl host list)");
  }
  return {.status = "ok"};
}

}  // namespace stepd::http
