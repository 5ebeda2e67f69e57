#include "host/dtm/dtm_mount.hpp"

#include <string>

#include "host/api/audited.hpp"
#include "host/api/damage.hpp"
#include "host/dtm/dtm.hpp"
#include "host/dtm/dtm_steps.hpp"
#include "host/dtm/dtm_transaction.hpp"

namespace stepd::http {
namespace {

Answer answer_as_dtm(const Scope& scope, const Head& head, Body& body) {
  const access::Deed deed{
      .tenant = std::string(dtm_tenant), .verb = "dtm", .details = std::string(head.path)};
  const bool may_undo = head.path.starts_with(dtm_steps_base);
  demand(scope, may_undo ? access::Role::operate : access::Role::submit, deed);
  const auto work = [&] {
    return telling_of_damage(scope.host, [&] { return answer_dtm(scope, head, body); });
  };
  if (!scope.settings.audits_submits || (head.method != "POST" && !may_undo)) return work();
  static_cast<void>(body.all(scope.settings.job_bytes_max));  // before any side effect
  Announced announced(scope, deed);
  Reply reply = announced.unless_refused(work);
  announced.conclude({.outcome = reply.status == 200 ? access::outcome_done
                                                     : "status_" + std::to_string(reply.status)});
  return reply;
}

}  // namespace

Mount dtm_mount() { return {.base = dtm_base, .serves = is_of_dtm, .answer = answer_as_dtm}; }

}  // namespace stepd::http
