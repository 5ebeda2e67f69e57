#include "host/features/dtm/dtm_mount.hpp"

#include <algorithm>
#include <array>
#include <memory>
#include <string>
#include <variant>

#include "host/features/audited.hpp"
#include "host/features/damage.hpp"
#include "host/features/dtm/dtm.hpp"
#include "host/features/dtm/dtm_steps.hpp"
#include "host/features/functions.hpp"
#include "host/features/quotas/quota_checks.hpp"

namespace stepd::http {
namespace {

constexpr std::string_view dtm_ping = "/api/ping";
constexpr std::string_view dtm_metrics = "/api/metrics";

bool is_of_dtm(std::string_view path) {
  return path.starts_with(dtm_base) || path.starts_with(dtm_steps_base) || path == dtm_rpc ||
         path == dtm_ping || path == dtm_metrics;
}

access::Deed deed_at(std::string_view path) {
  return {.tenant = std::string(dtm_tenant), .verb = "dtm", .details = std::string(path)};
}

access::Deed outcome_of_status(int status) {
  return {.outcome = status == 200 ? access::outcome_done : "status_" + std::to_string(status)};
}

/// The page of /metrics, for the same callers.
Reply answer_metrics(const Scope& scope, const Head& head, Body& body) {
  const operations::Operation& operation = operations::operation("show_metrics");
  demand(scope, operation.role, deed_at(head.path));
  if (!scope.caller.tenants.empty()) {
    deny(scope, deed_at(head.path),
         {403, "all_tenants_needed", "the metrics cover all tenants, but the token has only some"});
  }
  Request request{{operation, {}, {}}, head, body, Query("", operation)};
  return std::get<Reply>(show_metrics(scope, request));
}

Answer answer_step(const Scope& scope, const Head& head, Body& body) {
  demand(scope, access::Role::operate, deed_at(head.path));
  if (!scope.settings.audits_submits) return answer_dtm_step(scope, head, body);
  static_cast<void>(body.all(scope.settings.document_bytes_max));  // before any side effect
  // Shared by the two ways in which the request may end.
  const auto announced = std::make_shared<Announced>(scope, deed_at(head.path));
  const auto finish = [announced](Reply reply) {
    announced->conclude(outcome_of_status(reply.status));
    return reply;
  };
  const auto recover = [announced] { return announced->unless_refused([]() -> Reply { throw; }); };
  return ending_with([&] { return answer_dtm_step(scope, head, body); }, {finish, recover});
}

Answer answer_as_dtm(const Scope& scope, const Head& head, Body& body) {
  return telling_of_damage(scope.host, [&]() -> Answer {
    if (head.path == dtm_ping) return Reply{.body = R"({"msg":"pong"})"};
    if (head.path == dtm_metrics) return answer_metrics(scope, head, body);
    if (head.path.starts_with(dtm_steps_base)) return answer_step(scope, head, body);
    demand(scope, access::Role::submit, deed_at(head.path));
    return within_connection_quota(scope, std::string(dtm_tenant),
                                   [&] { return answer_dtm(scope, head, body); });
  });
}

}  // namespace

Mount dtm_mount() { return {.base = dtm_base, .serves = is_of_dtm, .answer = answer_as_dtm}; }

DtmOutcome dtm_guarded(const Scope& scope, std::string_view path,
                       const std::function<DtmOutcome()>& call) {
  constexpr std::array<int, 4> statuses{200, 409, 425, 500};  // by DtmOutcome::Kind
  const access::Deed deed = deed_at(path);
  demand(scope, access::Role::submit, deed);
  const auto work = [&] { return telling_of_damage(scope.host, call); };
  if (!scope.settings.audits_submits) return work();
  Announced announced(scope, deed);
  DtmOutcome outcome = announced.unless_refused(work);
  announced.conclude(outcome_of_status(statuses.at(static_cast<std::size_t>(outcome.kind))));
  return outcome;
}

}  // namespace stepd::http
