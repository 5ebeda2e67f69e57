#include "base/http/text.hpp"
#include "host/features/access/secret_text.hpp"
#include "host/features/instant_or_date.hpp"
#include "host/features/routes.hpp"

namespace stepd::http {
namespace {

storage::AuditFilter audit_filter_in(const api::ListAuditRequest& request, engine::TimePoint now) {
  storage::AuditFilter filter{.actor = request.by.value_or(""),
                              .verb = request.verb.value_or(""),
                              .object = request.object.value_or(""),
                              .tenant = request.of_tenant.value_or("")};
  if (request.before) filter.before = static_cast<std::int64_t>(*request.before);
  const std::optional<std::string>& since = request.since;
  if (!since) return filter;
  const auto span = text::parse_span(*since);
  const auto begin = span ? now - *span : instant_or_date(*since);
  if (!begin) {
    refuse(400, "bad_parameter",
           "the parameter since is " + in_quotes(*since) +
               ", not a duration such as 24h, a date such as 2030-12-31 or a time with its zone");
  }
  filter.since = *begin;
  return filter;
}

api::AuditPageAudit audit_entry(const storage::AuditRow& row) {
  const access::Deed& deed = row.deed;
  return {.number = row.number,
          .at = to_text(row.at),
          .actor = unless_empty(deed.actor),
          .on_behalf_of = unless_empty(deed.on_behalf_of),
          .door = unless_empty(deed.door),
          .tenant = unless_empty(deed.tenant),
          .verb = deed.verb,
          .object = unless_empty(deed.object),
          .details = unless_empty(deed.details),
          .request_id = unless_empty(deed.request),
          .reason = unless_empty(deed.reason),
          .outcome = deed.outcome.empty() ? "unknown" : deed.outcome};
}

}  // namespace

api::AuditPage list_audit(const Scope& scope, const api::ListAuditRequest& request) {
  const storage::AuditFilter filter = audit_filter_in(request, scope.host.now().wall);
  api::AuditPage page{
      .audit = list_of(scope.access.store.deeds(filter, request.limit + 1), audit_entry)};
  if (cut_to(request.limit, page.audit)) page.next = page.audit.back().number;
  return page;
}

api::AuditVerdict verify_audit(const Scope& scope, const api::VerifyAuditRequest& request) {
  const std::string head = request.head.value_or("");
  if (!head.empty() && head.size() != access::hash_of({}).size()) {
    refuse(
        400, "bad_parameter",
        "the parameter head is not a hash of 64 digits: take one from the log's line `audit head`");
  }
  const access::ChainVerdict verdict = access::verify_chain(scope.access.store, head);
  return {.rows = verdict.rows,
          .since = unless_empty(verdict.rows == 0 ? "" : to_text(verdict.since)),
          .head = unless_empty(verdict.head),
          .fault = unless_empty(verdict.fault)};
}

}  // namespace stepd::http
