#include "base/http/text.hpp"
#include "base/json/json_writer.hpp"
#include "host/features/access/render_access.hpp"
#include "host/features/access/secret_text.hpp"
#include "host/features/routes.hpp"

namespace stepd::http {
namespace {

storage::AuditFilter audit_filter_in(const Query& query, engine::TimePoint now) {
  storage::AuditFilter filter{.actor = query.one("by").value_or(""),
                              .verb = query.one("verb").value_or(""),
                              .object = query.one("object").value_or(""),
                              .tenant = query.one("of_tenant").value_or("")};
  if (const auto before = query.number("before"))
    filter.before = static_cast<std::int64_t>(*before);
  const auto since = query.one("since");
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

void write_deed(JsonWriter& json, const storage::AuditRow& row) {
  const access::Deed& deed = row.deed;
  json.begin_object();
  json.member("number", row.number);
  json.member("at", to_text(row.at));
  json.member_or_null("actor", deed.actor);
  json.member_or_null("on_behalf_of", deed.on_behalf_of);
  json.member_or_null("door", deed.door);
  json.member_or_null("tenant", deed.tenant);
  json.member("verb", deed.verb);
  json.member_or_null("object", deed.object);
  json.member_or_null("details", deed.details);
  json.member_or_null("request_id", deed.request);
  json.member_or_null("reason", deed.reason);
  json.member("outcome", deed.outcome.empty() ? "unknown" : deed.outcome);
  json.end_object();
}

}  // namespace

Answer list_audit(const Scope& scope, Request& request) {
  const std::size_t limit = request.query.limit();
  auto rows =
      scope.access.store.deeds(audit_filter_in(request.query, scope.host.now().wall), limit + 1);
  const bool more = cut_to(limit, rows);
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.key("audit");
  json.begin_array();
  for (const storage::AuditRow& row : rows) write_deed(json, row);
  json.end_array();
  json.key("next");
  more ? json.integer(rows.back().number) : json.null();
  json.end_object();
  return reply;
}

Answer verify_audit(const Scope& scope, Request& request) {
  const std::string head = request.query.one("head").value_or("");
  if (!head.empty() && head.size() != access::hash_of({}).size()) {
    refuse(
        400, "bad_parameter",
        "the parameter head is not a hash of 64 digits: take one from the log's line `audit head`");
  }
  const access::ChainVerdict verdict = access::verify_chain(scope.access.store, head);
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.member("rows", verdict.rows);
  json.member_or_null("since", verdict.rows == 0 ? "" : to_text(verdict.since));
  json.member_or_null("head", verdict.head);
  json.member_or_null("fault", verdict.fault);
  json.end_object();
  return reply;
}

}  // namespace stepd::http
