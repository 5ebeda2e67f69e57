#pragma once

#include <boost/describe.hpp>
#include <cstdint>
#include <map>
#include <stepd/json_text.hpp>
#include <string>
#include <vector>

namespace http {

enum class Login : std::uint8_t { none, bearer, basic, oauth2, aws, jwt, command };
BOOST_DESCRIBE_ENUM(Login, none, bearer, basic, oauth2, aws, jwt, command)

/// This is a table [connection.NAME], which the host has checked. An empty text is an absent key.
struct ConnectionSettings {
  std::string url;
  std::vector<std::string> tenants;
  std::map<std::string, std::string> headers;
  std::vector<int> retry_statuses;
  std::string idempotency_header = "Idempotency-Key";
  std::uint32_t idempotency_length_max = 0;  // Zero sets no limit.
  std::string ca_file;
  std::string certificate_file;
  std::string key_file;
  Login login = Login::none;
  std::string secret_file;
  std::string secret_env;
  std::string token_header;
  std::string user;
  std::string token_url;
  std::string client_id;
  std::map<std::string, std::string> token_parameters;
  std::string region;
  std::string service;
  std::string access_key_id;
  std::string secret;
  std::map<std::string, std::string> jwt_claims;
  std::map<std::string, std::string> jwt_header;
  std::vector<std::string> command;
  std::vector<stepd::JsonText> retry_if;
  std::vector<std::string> hidden;  // These values of other keys come from secrets.
  std::string missing_secret;  // The host cannot read this secret, and has sent only `tenants`.
};
BOOST_DESCRIBE_STRUCT(ConnectionSettings, (),
                      (url, tenants, headers, retry_statuses, idempotency_header,
                       idempotency_length_max, ca_file, certificate_file, key_file, login,
                       secret_file, secret_env, token_header, user, token_url, client_id,
                       token_parameters, region, service, access_key_id, secret, jwt_claims,
                       jwt_header, command, retry_if, hidden, missing_secret))

/// Says whether the login gets a token or temporary keys, which serve many requests.
[[nodiscard]] inline bool fetches_tokens(const ConnectionSettings& settings) {
  return settings.login == Login::oauth2 || settings.login == Login::jwt ||
         !settings.command.empty();
}

}  // namespace http
