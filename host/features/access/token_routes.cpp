#include "base/http/text.hpp"
#include "base/json/json_value.hpp"
#include "host/features/access/render_access.hpp"
#include "host/features/audited.hpp"
#include "host/features/json_body.hpp"
#include "host/features/posting.hpp"
#include "host/features/routes.hpp"
#include "model/name_check.hpp"

namespace stepd::http {
namespace {

void require_word(const std::string& word, const std::string& pointer, const JsonBody& body) {
  const std::size_t bytes_max = body.limits().name_bytes_max;
  if (engine::is_word(word) && word.size() <= bytes_max) return;
  invalid("bad_name", pointer,
          "must have 1 to " + std::to_string(bytes_max) +
              " letters, digits, dots, dashes and underscores, and is " + in_quotes(word));
}

/// Who names a tenant as in any other request does not mean all.
std::vector<std::string> tenants_in(const JsonBody& body, const Request& request) {
  std::vector<std::string> tenants;
  if (!body.member("tenants").starts_with('[')) {
    if (request.head.field("X-Stepd-Tenant")) tenants.push_back(request.tenant);
    return tenants;
  }
  const boost::json::value listed = text::value_of(body.member("tenants"));
  for (const auto& tenant : listed.get_array()) {
    require_word(tenants.emplace_back(tenant.as_string()), "/tenants", body);
  }
  return tenants;
}

access::TokenRole role_in(const JsonBody& body) {
  access::TokenRole role{.name = body.name("role")};
  if (body.member("steps").starts_with('[')) {
    const boost::json::value listed = text::value_of(body.member("steps"));
    for (const auto& prefix : listed.get_array()) {
      require_word(role.step_prefixes.emplace_back(prefix.as_string()), "/steps", body);
    }
  }
  if (role.name == "work" && role.step_prefixes.empty()) {
    invalid("wrong_value", "/steps",
            "is required for the role work: name the prefixes of the step types that the worker "
            "may offer, such as \"shop.\"");
  }
  if (role.name != "work" && !role.step_prefixes.empty()) {
    invalid("wrong_value", "/steps", "must be left out: only the role work offers step types");
  }
  return role;
}

std::optional<engine::TimePoint> end_in(const JsonBody& body, engine::TimePoint now) {
  if (!body.member("expires").starts_with('"')) return std::nullopt;
  const std::string said = body.name("expires");
  const auto span = text::parse_span(said);
  const auto end = span ? now + *span : instant_or_date(said);
  if (end && *end > now) return end;
  invalid("wrong_value", "/expires",
          "must be a duration such as \"90d\", or a future date such as \"2030-12-31\" or time "
          "with its zone, and is " +
              in_quotes(said));
}

void write_token(JsonWriter& json, const access::Tokens::Made& made, engine::TimePoint now) {
  const storage::TokenRow& row = made.row;
  json.begin_object();
  json.member("id", row.id);
  json.member("name", row.name);
  const access::TokenRole role = access::role_of(row);
  json.member("role", role.name);
  if (!role.step_prefixes.empty()) write_strings(json, "steps", role.step_prefixes);
  write_tenants(json, row.tenants);
  json.member("state", name_of(access::state_of(row, now)));
  json.member("created_at", to_text(row.made_at));
  json.member_or_null("expires_at", row.expires_at ? to_text(*row.expires_at) : "");
  json.member_or_null("used_on", row.used_on ? to_text(*row.used_on).substr(0, 10) : "");
  if (!made.token.empty()) json.member("token", made.token);
  json.end_object();
}

}  // namespace

Answer add_token(const Scope& scope, Request& request) {
  const JsonBody body = json_body_of(scope, request);
  const engine::TimePoint now = scope.host.now().wall;
  const access::TokenRole role = role_in(body);
  const storage::TokenRow wanted{.name = body.needed_name("name"),
                                 .role = access::stored_text(role),
                                 .tenants = tenants_in(body, request),
                                 .expires_at = end_in(body, now)};
  require_word(wanted.name, "/name", body);
  if (!wanted.tenants.empty() &&
      (role.name == "administer" || role.name == "observe" || role.name == "work")) {
    invalid("wrong_value", "/tenants",
            "must be left out: the role " + role.name + " is about the whole daemon");
  }
  Reply reply{.status = 201};
  JsonWriter json(reply.body);
  write_token(json, scope.access.tokens.add(wanted), now);
  return reply;
}

Answer list_tokens(const Scope& scope, Request&) {
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.key("tokens");
  json.begin_array();
  for (const auto& row : scope.access.tokens.all())
    write_token(json, {row, {}}, scope.host.now().wall);
  json.end_array();
  json.end_object();
  return reply;
}

/// Noted, not announced: who fills the disk must not keep his token by that.
Answer revoke_token(const Scope& scope, Request& request) {
  std::optional<storage::TokenRow> row;
  try {
    row = scope.access.tokens.revoke(request.subject);
  } catch (const storage::StoreError& error) {
    note(scope, request, "until_restart");
    if (scope.host.hosts() != nullptr) {
      const std::string detail =
          std::string("other hosts still accept the token; revoke it again later: ") + error.what();
      if (error.kind == storage::StoreError::Kind::away) throw Refusal(store_away(detail));
      refuse(507, "not_stored", detail);
    }
    refuse(507, "not_stored",
           std::string("the token is refused only until stepd ends; revoke it again once this is "
                       "mended: ") +
               error.what());
  }
  note(scope, request, row ? access::outcome_done : "no_such_token");
  if (!row) {
    refuse(404, "no_such_token",
           "no token has the id " + in_quotes(request.subject) + " (see: GET /v1/tokens)");
  }
  Reply reply;
  JsonWriter json(reply.body);
  write_token(json, {*row, {}}, scope.host.now().wall);
  return reply;
}

}  // namespace stepd::http
