#include "base/http/text.hpp"
#include "host/features/audited.hpp"
#include "host/features/instant_or_date.hpp"
#include "host/features/json_body.hpp"
#include "host/features/posting.hpp"
#include "host/features/routes.hpp"
#include "model/name_check.hpp"

namespace stepd::http {
namespace {

void require_word(const Scope& scope, const std::string& word, const std::string& pointer) {
  const std::size_t bytes_max = scope.settings.limits.name_bytes_max;
  if (engine::is_word(word) && word.size() <= bytes_max) return;
  invalid("bad_name", pointer,
          "must have 1 to " + std::to_string(bytes_max) +
              " letters, digits, dots, dashes and underscores, and is " + in_quotes(word));
}

/// Who names a tenant as in any other request does not mean all.
std::vector<std::string> tenants_in(const Scope& scope, const api::AddTokenRequest& request) {
  if (!request.body.tenants && request.names_tenant) return {request.tenant};
  auto tenants = request.body.tenants.value_or(std::vector<std::string>());
  for (const std::string& tenant : tenants) require_word(scope, tenant, "/tenants");
  return tenants;
}

access::TokenRole role_in(const Scope& scope, const api::TokenToAdd& body) {
  access::TokenRole role{.name = checked_name(scope, "role", body.role)};
  if (body.steps) role.step_prefixes = *body.steps;
  for (const std::string& prefix : role.step_prefixes) require_word(scope, prefix, "/steps");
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

std::optional<engine::TimePoint> end_in(const Scope& scope, const api::TokenToAdd& body,
                                        engine::TimePoint now) {
  if (!body.expires) return std::nullopt;
  const std::string said = checked_name(scope, "expires", body.expires);
  const auto span = text::parse_span(said);
  const auto end = span ? now + *span : instant_or_date(said);
  if (end && *end > now) return end;
  invalid("wrong_value", "/expires",
          "must be a duration such as \"90d\", or a future date such as \"2030-12-31\" or time "
          "with its zone, and is " +
              in_quotes(said));
}

api::Token described_token(const storage::TokenRow& row, engine::TimePoint now) {
  const access::TokenRole role = access::role_of(row);
  return {.id = row.id,
          .name = row.name,
          .role = role.name,
          .steps = unless_empty(role.step_prefixes),
          .tenants = unless_empty(row.tenants),
          .state = std::string(name_of(access::state_of(row, now))),
          .created_at = to_text(row.made_at),
          .expires_at = maybe_text(row.expires_at),
          .used_on = unless_empty(row.used_on ? to_text(*row.used_on).substr(0, 10) : "")};
}

}  // namespace

api::Token add_token(const Scope& scope, const api::AddTokenRequest& request) {
  const api::TokenToAdd& body = request.body;
  const engine::TimePoint now = scope.host.now().wall;
  const access::TokenRole role = role_in(scope, body);
  const storage::TokenRow wanted{.name = required_name(scope, "name", body.name),
                                 .role = access::stored_text(role),
                                 .tenants = tenants_in(scope, request),
                                 .expires_at = end_in(scope, body, now)};
  require_word(scope, wanted.name, "/name");
  if (!wanted.tenants.empty() &&
      (role.name == "administer" || role.name == "observe" || role.name == "work")) {
    invalid("wrong_value", "/tenants",
            "must be left out: the role " + role.name + " is about the whole daemon");
  }
  const access::Tokens::Made made = scope.access.tokens.add(wanted);
  api::Token token = described_token(made.row, now);
  token.token = made.token;
  return token;
}

api::Tokens list_tokens(const Scope& scope, const api::ListTokensRequest&) {
  const engine::TimePoint now = scope.host.now().wall;
  return {list_of(scope.access.tokens.all(),
                  [now](const auto& row) { return described_token(row, now); })};
}

/// Noted, not announced: who fills the disk must not keep his token by that.
api::Token revoke_token(const Scope& scope, const api::RevokeTokenRequest& request) {
  access::Deed deed = deed_of(request);
  deed.on_behalf_of = request.actor.value_or("");
  std::optional<storage::TokenRow> row;
  try {
    row = scope.access.tokens.revoke(request.subject);
  } catch (const storage::StoreError& error) {
    note(scope, deed, "until_restart");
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
  note(scope, deed, row ? access::outcome_done : "no_such_token");
  if (!row) {
    refuse(404, "no_such_token",
           "no token has the id " + in_quotes(request.subject) + " (see: GET /v1/tokens)");
  }
  return described_token(*row, scope.host.now().wall);
}

}  // namespace stepd::http
