#include "plugins/http/connections/token_command.hpp"

#include <Poco/DateTimeFormat.h>
#include <Poco/DateTimeParser.h>

#include <algorithm>
#include <optional>
#include <system_error>
#include <utility>
#include <variant>

#include "plugins/program/commands.hpp"

namespace http {
namespace {

[[nodiscard]] std::string first_field(const Headers& fields,
                                      std::initializer_list<const char*> names) {
  const auto* name = std::ranges::find_if(names, [&](auto each) { return fields.contains(each); });
  return name == names.end() ? std::string{} : fields.at(*name);
}

/// Reads seconds since 1970, or a time of RFC 3339.
[[nodiscard]] std::optional<Instant> instant_in(const std::string& text) {
  if (const auto seconds = seconds_in(text)) return Instant{*seconds};
  Poco::DateTime time;
  int offset = 0;
  if (!Poco::DateTimeParser::tryParse(Poco::DateTimeFormat::ISO8601_FRAC_FORMAT, text, time,
                                      offset))
    return std::nullopt;
  return Instant{std::chrono::seconds{time.timestamp().epochTime() - offset}};
}

[[nodiscard]] bool is_token(const std::string& text) {
  return fits_header(text) && text.find(' ') == std::string::npos;
}

/// Without an expiry, the token serves until it is rejected, as with kubectl and AWS's SDKs.
[[nodiscard]] Grant grant_until(std::string token, const std::string& expiry, Instant now) {
  if (expiry.empty()) return {.token = std::move(token), .lifetime = std::chrono::years{10}};
  if (const auto at = instant_in(expiry)) {
    return {.token = std::move(token), .lifetime = std::max(*at, now) - now};
  }
  return {.refusal =
              "its command printed an expiry that is neither seconds nor a time of RFC 3339"};
}

/// Reads an ExecCredential's `status` ("client-go credential plugins" in Kubernetes' reference).
[[nodiscard]] Grant kubectl_grant(Headers status, Instant now) {
  if (is_token(status["token"])) {
    return grant_until(status["token"], status["expirationTimestamp"], now);
  }
  return {.refusal =
              "its command printed an ExecCredential without status.token: make it print "
              "a token, or put a client certificate into certificate_file and key_file"};
}

/// Reads the output of a `credential_process` ("Process credential provider" in the AWS SDKs and
/// Tools Reference Guide).
[[nodiscard]] Grant aws_grant(const std::string& output, Instant now) {
  auto fields = fields_in(output);
  const std::string& session = fields["SessionToken"];
  if (fields["Version"] != "1" || !is_token(fields["AccessKeyId"]) ||
      !is_token(fields["SecretAccessKey"]) || !(session.empty() || is_token(session))) {
    return {.refusal =
                "its command printed no AWS keys: print JSON with Version 1, AccessKeyId and "
                "SecretAccessKey, as a credential_process does"};
  }
  return grant_until("aws_access_key_id=" + fields["AccessKeyId"] + "\naws_secret_access_key=" +
                         fields["SecretAccessKey"] + "\naws_session_token=" + session,
                     fields["Expiration"], now);
}

/// The names are those of OAuth 2, of `az account get-access-token` and of GitHub's apps.
[[nodiscard]] Grant printed_grant(const std::string& output, Instant now) {
  const auto fields = output.starts_with('{') ? fields_in(output) : Headers{{"token", output}};
  const auto token = first_field(fields, {"access_token", "accessToken", "token"});
  if (token.empty() && first_field(fields, {"kind"}) == "ExecCredential") {
    return kubectl_grant(fields_in(first_field(fields, {"status"})), now);
  }
  if (!is_token(token)) {
    return {.refusal = "its command printed no token: print it alone, or as access_token in JSON"};
  }
  const auto span = first_field(fields, {"expires_in"});
  const auto end = first_field(fields, {"expires_at", "expires_on"});
  if ((span.empty() || span.starts_with('-')) && end.empty()) {
    return {.token = token, .lifetime = std::chrono::minutes{5}};
  }
  if (const auto lifetime = seconds_in(span)) return {.token = token, .lifetime = *lifetime};
  return grant_until(token, end.empty() ? span : end, now);
}

/// A credential plugin of kubectl learns from this variable that it cannot prompt.
[[nodiscard]] program::Command command_of(const ConnectionSettings& settings) {
  constexpr std::int64_t answer_bytes_max = 524'288;
  program::Command command{.run = settings.command, .output_bytes_max = answer_bytes_max};
  if (settings.login == Login::aws) return command;
  command.environment["KUBERNETES_EXEC_INFO"] =
      R"({"apiVersion":"client.authentication.k8s.io/v1","kind":"ExecCredential",)"
      R"("spec":{"interactive":false}})";
  return command;
}

}  // namespace

Grant run_token_command(const ConnectionSettings& settings, const Bounds& bounds, Instant now) try {
  const program::Commands commands{
      program::Settings{.commands = {{"login", command_of(settings)}}}};
  auto order = commands.permit({.command = "login", .timeout = bounds.timeout}).order;
  const auto result = program::run(
      order, bounds.stop_fd, [] {}, [](std::string_view) {});
  if (std::holds_alternative<program::Stopped>(result.end)) {
    throw ExchangeFailed{ExchangeFailed::Cause::stopped, "asked to stop"};
  }
  if (std::holds_alternative<program::TimedOut>(result.end)) {
    throw LoginFailed{"its command did not end within the request's timeout"};
  }
  if (const auto* failed = std::get_if<program::NotStarted>(&result.end)) {
    throw std::system_error{failed->error, std::generic_category()};
  }
  const auto* exited = std::get_if<program::Exited>(&result.end);
  if (exited == nullptr) return {.refusal = "its command was killed by a signal"};
  if (exited->status == 0) {
    const auto output = Poco::trim(result.output);
    return settings.login == Login::aws ? aws_grant(output, now) : printed_grant(output, now);
  }
  const auto errors = Poco::trim(result.last_errors);
  const auto refusal = "its command exited with " + std::to_string(exited->status);
  if (errors.empty()) return {.refusal = refusal + ": run it as stepd's user to see why"};
  return {.refusal = refusal + ": see stepd's log",
          .last_error_line = errors.substr(errors.find_last_of("\r\n") + 1)};
} catch (const stepd::Refused& refusal) {
  return {.refusal = "its command cannot be started: " + refusal.message};
} catch (const std::system_error& error) {
  return {.refusal = std::string{"its command cannot be started: "} + error.what()};
}

}  // namespace http
