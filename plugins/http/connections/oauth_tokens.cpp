#include "plugins/http/connections/oauth_tokens.hpp"

#include <algorithm>
#include <stepd/plugin.hpp>
#include <utility>

#include "base/encoding/base64.hpp"
#include "plugins/http/connections/signed_jwt.hpp"
#include "plugins/http/retry_after.hpp"
#include "plugins/http/url.hpp"

namespace http {
namespace {

[[nodiscard]] Outgoing token_request(const std::string& address, Headers fields) {
  auto url = url_of(address);
  Outgoing request{.method = "POST",
                   .url = std::move(url.parsed),
                   .target = std::move(url.target),
                   .headers = {{"Accept", "application/json"},
                               {"Content-Type", "application/x-www-form-urlencoded"},
                               {"User-Agent", "stepd-http/" STEPD_SDK_VERSION}}};
  fields.emplace("grant_type", "client_credentials");
  for (const auto& [name, value] : fields) {
    if (!request.body.empty()) request.body += '&';
    request.body += percent_encoded(name) + "=" + percent_encoded(value);
  }
  return request;
}

[[nodiscard]] Outgoing secret_request(const ConnectionSettings& settings, const std::string& secret,
                                      bool is_secret_in_body) {
  auto fields = settings.token_parameters;
  if (is_secret_in_body) {
    fields["client_id"] = settings.client_id;
    fields["client_secret"] = secret;
    return token_request(settings.token_url, std::move(fields));
  }
  auto request = token_request(settings.token_url, std::move(fields));
  // Unlike in RFC 7617, both parts are encoded first (RFC 6749, 2.3.1).
  request.headers["Authorization"] =
      "Basic " +
      stepd::text::base64(percent_encoded(settings.client_id) + ":" + percent_encoded(secret));
  return request;
}

/// The JWT is the grant (RFC 7523, 2.1), or it replaces the client secret of `oauth2` (2.2).
[[nodiscard]] Outgoing jwt_request(const ConnectionSettings& settings, const SigningKey& key,
                                   std::chrono::sys_seconds now) {
  const std::string& url = settings.token_url.empty() ? key.token_url : settings.token_url;
  if (url.empty()) throw LoginFailed{"it has no token_url: add one, or use Google's key file"};
  auto fields = settings.token_parameters;
  auto claims = settings.jwt_claims;
  claims.emplace("aud", url);
  if (!key.account.empty()) {
    claims.emplace("iss", key.account);
    claims.insert(fields.extract("scope"));  // Google reads the scope only from the JWT.
  }
  if (settings.login == Login::jwt || !key.account.empty()) {
    if (!claims.contains("iss")) throw LoginFailed{"its jwt_claims lack iss: add the client's id"};
    fields["grant_type"] = "urn:ietf:params:oauth:grant-type:jwt-bearer";
    fields["assertion"] = signed_jwt(key, settings.jwt_header, claims, now);
  } else {
    claims.insert({{"iss", settings.client_id}, {"sub", settings.client_id}});
    fields["client_id"] = settings.client_id;
    fields["client_assertion_type"] = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer";
    fields["client_assertion"] = signed_jwt(key, settings.jwt_header, claims, now);
  }
  return token_request(url, std::move(fields));
}

/// A token whose `expires_in` is absent or negative serves for a day, or until it is rejected. Of a
/// refusal only the code of RFC 6749, 5.2 is shown, because a description may quote the secret.
[[nodiscard]] Grant grant_in(const Incoming& answer) {
  const int status = answer.head.status;
  auto fields = fields_in(answer.body);
  if (status / 100 == 2 && fits_header(fields["access_token"])) {
    return {.token = fields["access_token"],
            .lifetime = seconds_in(fields["expires_in"]).value_or(std::chrono::days{1})};
  }
  const std::string& code = fields["error"];
  const bool is_code = !code.empty() && code.size() < 40 &&
                       code.find_first_not_of("abcdefghijklmnopqrstuvwxyz_") == std::string::npos;
  if (is_code) return {.refusal = std::to_string(status) + " " + code};
  return {.refusal =
              std::to_string(status) + (status / 100 == 2 ? " without an access_token" : "")};
}

/// Google answers the claim `target_audience` with only an ID token, whose `exp` is its expiry
/// (AIP-4116).
[[nodiscard]] Grant id_token_grant(const Incoming& answer, Instant now) {
  const std::string token = fields_in(answer.body)["id_token"];
  if (answer.head.status / 100 != 2 || !fits_header(token)) return {};
  const auto expiry = seconds_in(claims_in(token)["exp"]);
  if (!expiry) return {.token = token, .lifetime = std::chrono::minutes{5}};
  return {.token = token, .lifetime = std::max(Instant{*expiry}, now) - now};
}

[[nodiscard]] bool is_outage(const Incoming& answer) { return answer.head.status >= 429; }

}  // namespace

Grant OAuthTokens::fetch(const std::string& secret, std::chrono::sys_seconds now,
                         const Send& send) try {
  if (!is_signing_key(secret)) return fetch_with_secret(secret, send);
  const Incoming answer = send(jwt_request(settings_, signing_key_in(secret), now));
  Grant grant = grant_in(answer);
  if (!grant.token.empty()) return grant;
  if (settings_.jwt_claims.contains("target_audience")) {
    if (Grant identity = id_token_grant(answer, now); !identity.token.empty()) return identity;
  }
  const char* const advice = "; check the key, jwt_claims, token_parameters and this host's clock";
  return {.refusal = "its token_url answered " + grant.refusal + (is_outage(answer) ? "" : advice)};
} catch (const BadUrl& error) {
  return {.refusal = std::string{"its token_url "} + error.what()};
} catch (const ExchangeFailed& failed) {
  // A stop or a timeout concerns only this call. The waiting calls share any other failure.
  using Cause = ExchangeFailed::Cause;
  if (failed.cause() == Cause::stopped || failed.cause() == Cause::timed_out) throw;
  return {.refusal = std::string{"its token_url did not answer: "} + failed.what()};
}

/// RFC 6749 requires servers to accept the secret in a header, but many take it only in the body.
Grant OAuthTokens::fetch_with_secret(const std::string& secret, const Send& send) {
  const bool was_in_body = is_secret_in_body_;
  std::string refusal;
  for (const bool in_body : {was_in_body, !was_in_body}) {
    const Incoming answer = send(secret_request(settings_, secret, in_body));
    Grant grant = grant_in(answer);
    if (!grant.token.empty()) {
      is_secret_in_body_ = in_body;
      return grant;
    }
    if (grant.refusal != refusal) refusal += (refusal.empty() ? "" : ", then ") + grant.refusal;
    if (is_outage(answer)) return {.refusal = "its token_url answered " + refusal};
  }
  return {.refusal = "its token_url answered " + refusal +
                     "; check client_id, the secret and token_parameters"};
}

}  // namespace http
