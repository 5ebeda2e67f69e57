#include "plugins/http/request.hpp"

#include <Poco/Base64Encoder.h>
#include <Poco/Latin1Encoding.h>
#include <Poco/String.h>
#include <Poco/TextConverter.h>
#include <Poco/UTF8Encoding.h>

#include <algorithm>
#include <array>
#include <sstream>
#include <string_view>
#include <utility>

#include "plugins/http/retry_after.hpp"
#include "plugins/http/signature.hpp"
#include "plugins/http/statuses.hpp"
#include "plugins/http/storable_json.hpp"
#include "plugins/http/url.hpp"

namespace http {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t shown_bytes_max = 2048;

[[noreturn]] void refuse(std::string code, std::string message) {
  throw stepd::Refused{std::move(code), std::move(message)};
}

[[nodiscard]] Url parsed_url(const std::string& text) {
  try {
    return url_of(text);
  } catch (const BadUrl& error) {
    refuse("bad_url", std::string{"/url: "} + error.what());
  }
}

[[nodiscard]] bool is_token(std::string_view name) {
  constexpr std::string_view marks = "!#$%&'*+-.^_`|~";
  return !name.empty() && std::all_of(name.begin(), name.end(), [&](char c) {
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
           marks.find(c) != std::string_view::npos;
  });
}

/// Headers that frame the message are this step's own business.
void judge_header(const std::string& name, const std::string& value) {
  constexpr std::array framing{"connection", "content-length",    "host",   "te",
                               "trailer",    "transfer-encoding", "upgrade"};
  if (!is_token(name)) refuse("bad_header", "/headers: \"" + name + "\" cannot be a header");
  if (std::any_of(value.begin(), value.end(),
                  [](char c) { return c == '\r' || c == '\n' || !c; })) {
    refuse("bad_header", "/headers/" + name + ": must be one line");
  }
  const auto lower = Poco::toLower(name);
  if (std::find(framing.begin(), framing.end(), lower) != framing.end()) {
    refuse("bad_header", "/headers/" + name + ": is set by the step itself");
  }
}

[[nodiscard]] auto header_in(const std::map<std::string, std::string>& headers,
                             const std::string& name) {
  return std::find_if(headers.begin(), headers.end(),
                      [&](const auto& header) { return Poco::icompare(header.first, name) == 0; });
}

[[nodiscard]] bool has(const std::map<std::string, std::string>& headers, const std::string& name) {
  return header_in(headers, name) != headers.end();
}

/// A header of the step's own, unless the caller gave one of that name.
void set_unless_given(std::map<std::string, std::string>& headers, const std::string& name,
                      const std::string& value) {
  if (!has(headers, name)) headers.emplace(name, value);
}

/// The body is sent as UTF-8. Under another charset the server would read other characters.
void judge_charset(const Outgoing& outgoing) {
  const auto type = header_in(outgoing.headers, "Content-Type");
  if (type == outgoing.headers.end()) return;
  const auto value = Poco::toLower(Poco::translate(type->second, "\" ", ""));
  const auto at = value.find(";charset=");
  if (at == std::string::npos) return;
  const auto charset = value.substr(at, value.find(';', at + 1) - at);
  if (charset.ends_with("=utf-8") || charset.ends_with("=utf8")) return;
  if (std::ranges::all_of(outgoing.body, [](unsigned char byte) { return byte < 0x80; })) return;
  refuse("bad_header",
         "/headers/" + type->first +
             ": names another charset, but the body is sent as UTF-8: use charset=utf-8");
}

[[nodiscard]] Outgoing outgoing_of(const RequestArguments& arguments, std::string_view key) {
  if (arguments.json && arguments.body) {
    refuse("two_bodies", "/json and /body: give at most one of them");
  }
  auto url = parsed_url(arguments.url);
  Outgoing outgoing{.method = boost::describe::enum_to_string(arguments.method, ""),
                    .url = std::move(url.parsed),
                    .target = std::move(url.target),
                    .headers = arguments.headers};
  for (const auto& [name, value] : arguments.headers) {
    judge_header(name, value);
    // Surrounding blanks are no part of a value (RFC 9110, 5.5), and must not be signed.
    Poco::trimInPlace(outgoing.headers.at(name));
    if (header_in(arguments.headers, name)->first != name) {
      refuse("bad_header",
             "/headers/" + name +
                 ": is given twice, since names ignore case: join the values with a comma");
    }
  }
  if (arguments.json) {
    outgoing.body = arguments.json->text();
    set_unless_given(outgoing.headers, "Content-Type", "application/json");
  } else if (arguments.body) {
    outgoing.body = *arguments.body;
    set_unless_given(outgoing.headers, "Content-Type", "text/plain; charset=utf-8");
  }
  judge_charset(outgoing);
  set_unless_given(outgoing.headers, "Accept", "*/*");
  set_unless_given(outgoing.headers, "Accept-Encoding", "identity");
  set_unless_given(outgoing.headers, "Idempotency-Key", std::string{key});
  set_unless_given(outgoing.headers, "User-Agent", "stepd-http/" STEPD_SDK_VERSION);
  return outgoing;
}

/// Adds the headers of Standard Webhooks. Those that the job has set itself stay.
void sign_as_webhook(Outgoing& outgoing, const std::vector<std::string>& secrets, Instant now) {
  auto& headers = outgoing.headers;
  if (has(headers, "webhook-signature")) return;
  const auto seconds = std::chrono::floor<std::chrono::seconds>(now).time_since_epoch().count();
  set_unless_given(headers, "webhook-id",
                   webhook_id(header_in(headers, "Idempotency-Key")->second));
  set_unless_given(headers, "webhook-timestamp", std::to_string(seconds));
  const Webhook webhook{.id = header_in(headers, "webhook-id")->second,
                        .timestamp = header_in(headers, "webhook-timestamp")->second,
                        .body = outgoing.body};
  headers.emplace("webhook-signature", webhook_signature(webhook, secrets));
}

/// The job knows the secret by its name alone, since arguments are kept and shown.
void sign(Outgoing& outgoing, const std::string& secret, const Client& client, Instant now) {
  if (has(outgoing.headers, signature_header)) {
    refuse("bad_header", std::string{"/headers/"} + signature_header +
                             ": is set by the step itself, as /sign asks for it");
  }
  const auto secrets = client.secrets(secret);
  if (secrets.empty()) {
    refuse("unknown_secret", "/sign: the http plugin has no secret \"" + secret +
                                 "\": add it to [plugin.http.secrets] of stepd's configuration");
  }
  outgoing.headers.emplace(signature_header, signature_of(outgoing.body, secrets.front()));
  sign_as_webhook(outgoing, secrets, now);
}

/// What may be written into a journal: the query can hold secrets. The path is not decoded, so
/// that the host recognises a secret in it.
[[nodiscard]] std::string shown(const Outgoing& outgoing) {
  return outgoing.method + " " + outgoing.url.getScheme() + "://" + outgoing.url.getAuthority() +
         (outgoing.url.getPath().empty() ? ""
                                         : outgoing.target.substr(0, outgoing.target.find('?')));
}

[[nodiscard]] bool is_utf8(std::string_view text) {
  const Poco::UTF8Encoding utf8;
  const auto* at = reinterpret_cast<const unsigned char*>(text.data());
  const auto* const end = at + text.size();
  while (at != end) {
    const int length = utf8.sequenceLength(at, 1);
    if (length < 1 || end - at < length || !Poco::UTF8Encoding::isLegal(at, length)) return false;
    at += length;
  }
  return true;
}

[[nodiscard]] bool says_json(const Incoming& incoming) {
  const auto found = incoming.head.headers.find("content-type");
  if (found == incoming.head.headers.end()) return false;
  const auto type = Poco::toLower(Poco::trim(found->second.substr(0, found->second.find(';'))));
  return type == "application/json" || type.ends_with("+json");
}

/// Nothing also for JSON that stepd cannot store as it is, such as an integer beyond 64 bits.
[[nodiscard]] std::optional<stepd::JsonText> json_in(const Incoming& incoming) {
  if (!says_json(incoming)) return std::nullopt;
  try {
    return stepd::JsonText{incoming.body};
  } catch (const stepd::BadValue&) {
    return std::nullopt;
  }
}

[[nodiscard]] std::string base64(const std::string& bytes) {
  std::ostringstream text;
  Poco::Base64Encoder encoder{text};
  encoder.rdbuf()->setLineLength(0);
  encoder << bytes;
  encoder.close();
  return text.str();
}

/// A header is UTF-8 or, by old habit, ISO 8859-1 (RFC 9110, 5.5).
[[nodiscard]] std::string header_text(const std::string& value) {
  if (is_utf8(value)) return value;
  std::string text;
  Poco::TextConverter{Poco::Latin1Encoding{}, Poco::UTF8Encoding{}}.convert(value, text);
  return text;
}

[[nodiscard]] Response response_of(const Incoming& incoming, std::optional<stepd::JsonText> json) {
  Response response{.status = incoming.head.status, .json = std::move(json)};
  for (const auto& [name, value] : incoming.head.headers) {
    response.headers[name] = header_text(value);
  }
  if (response.json || incoming.body.empty()) return response;
  if (is_utf8(incoming.body)) {
    response.body = incoming.body;
  } else {
    response.body_base64 = base64(incoming.body);
  }
  return response;
}

/// The request has worked, so it must not be sent again for what is wrong with the answer.
[[noreturn]] void throw_too_large(const Incoming& incoming, const std::string& request,
                                  std::string code, const std::string& what) {
  throw stepd::Failed{std::move(code),
                      request + " was taken and answered " + std::to_string(incoming.head.status) +
                          ", but with " + what,
                      {{"status", incoming.head.status}}};
}

[[nodiscard]] Response kept(stepd::Context& context, const Incoming& incoming,
                            const std::string& request) {
  if (incoming.head.cut) {
    throw_too_large(incoming, request, "head_too_large",
                    "more than the " + std::to_string(head_bytes_max) +
                        " bytes of header fields that this step reads");
  }
  if (incoming.body_cut) {
    throw_too_large(incoming, request, "body_too_large",
                    "more than the " + std::to_string(incoming.body.size()) +
                        " bytes allowed: raise body_bytes_max of the http plugin");
  }
  auto response = response_of(incoming, json_in(incoming));
  if (!response.json && response.body && says_json(incoming)) {
    response.json = storable_json(incoming.body);
  }
  if (context.takes_output(response)) return response;
  // JSON that nests deeper than the host keeps it is text to it.
  response = response_of(incoming, std::nullopt);
  if (context.takes_output(response)) return response;
  throw_too_large(incoming, request, "body_too_large",
                  "more than the host keeps of an output, once it is written as JSON: raise "
                  "output_bytes_max of stepd");
}

/// The beginning of the body, for a person who looks for the cause.
[[nodiscard]] boost::json::object details_of(const Incoming& incoming) {
  boost::json::object details{{"status", incoming.head.status}};
  auto start = incoming.body.substr(0, shown_bytes_max);
  // The cut may have gone through a character.
  for (int bytes = 0; bytes < 3 && !is_utf8(start); ++bytes) start.pop_back();
  if (!start.empty() && is_utf8(start)) details["body"] = start;
  return details;
}

/// Without the query, which can hold secrets.
[[nodiscard]] std::string redirection(const Incoming& incoming) {
  const auto location = incoming.head.headers.find("location");
  if (location == incoming.head.headers.end()) return {};
  const auto address = header_text(location->second);
  return "; redirects are not followed: ask " + address.substr(0, address.find_first_of("?#"));
}

/// A GET changes nothing (RFC 9110, 9.2.1). Any other request may have had its effect.
[[noreturn]] void throw_response_lost(Method method, const std::string& code,
                                      const std::string& message,
                                      boost::json::object details = {}) {
  if (method == Method::GET) throw stepd::Retry{code, message, std::move(details)};
  throw stepd::EffectUnknown{code, message + "; the request may have been taken",
                             std::move(details)};
}

[[noreturn]] void throw_unsuccessful(const Incoming& incoming, const std::string& request,
                                     const RequestArguments& arguments, Instant now) {
  const auto& [status, reason, headers, cut, closes] = incoming.head;
  const auto code = "http_" + std::to_string(status);
  auto message = request + " was answered " + std::to_string(status);
  if (is_utf8(reason) && !reason.empty()) message += " " + reason;
  // Standard Webhooks retries every failed delivery, unless the endpoint is gone for good.
  const bool is_webhook_retry = arguments.webhook.value_or(false) && status != 410;
  if (status / 100 == 3) {
    message += redirection(incoming);
    // A server that sends one elsewhere may have acted before: 303 says just that.
    if (!is_webhook_retry) throw stepd::Failed{code, message, details_of(incoming)};
  }
  // A 429 rejects the request before it is processed. A proxy may send 503 after forwarding it.
  const bool no_effect = status == 429;
  // Retry-After marks any error as temporary, as RFC 9110, 15.5.14 describes for 413.
  const auto header = headers.find("retry-after");
  if (header != headers.end()) {
    if (const auto delay = retry_after(header->second, now)) {
      throw stepd::RetryAfter{*delay, code, message, details_of(incoming), no_effect};
    }
  }
  if (is_permanent_error(status)) {
    if (is_webhook_retry) throw stepd::Retry{code, message, details_of(incoming), true};
    throw stepd::Refused{code, message, details_of(incoming)};
  }
  if (leaves_effect_unknown(status))
    throw_response_lost(arguments.method, code, message, details_of(incoming));
  throw stepd::Retry{code, message, details_of(incoming), no_effect};
}

[[noreturn]] void throw_failed(const ExchangeFailed& failed, const std::string& request,
                               Method method) {
  const auto message = request + ": " + failed.what();
  const bool no_effect = failed.was_never_sent();
  const char* code = "broken_answer";
  switch (failed.cause()) {
    case ExchangeFailed::Cause::stopped:
      if (no_effect) throw stepd::Retry{"stopped", message, {}, no_effect};
      throw stepd::Cancelled{};
    case ExchangeFailed::Cause::unreachable:
      throw stepd::Retry{"unreachable", message, {}, no_effect};
    case ExchangeFailed::Cause::tls:
      throw stepd::Retry{"tls", message, {}, no_effect};
    case ExchangeFailed::Cause::timed_out:
      code = "timed_out";
      break;
    case ExchangeFailed::Cause::broken_answer:
      break;
  }
  if (no_effect) throw stepd::Retry{code, message, {}, no_effect};
  throw_response_lost(method, code, message);
}

}  // namespace

Response Request::execute(stepd::Context& context, const RequestArguments& arguments) {
  if (arguments.timeout && arguments.timeout->count() <= 0) {
    refuse("bad_timeout", "/timeout: must be above zero");
  }
  auto outgoing = outgoing_of(arguments, context.idempotency_key());
  if (const auto facts = context.facts(); !facts.traceparent().empty()) {
    const std::size_t before = outgoing.headers.size();
    set_unless_given(outgoing.headers, "traceparent", std::string{facts.traceparent()});
    if (outgoing.headers.size() != before && !facts.tracestate().empty()) {
      set_unless_given(outgoing.headers, "tracestate", std::string{facts.tracestate()});
    }
  }
  // NOLINTNEXTLINE(bugprone-unchecked-optional-access): the client exists after init
  const Client& client = **client_;
  if (arguments.sign) sign(outgoing, *arguments.sign, client, context.now());
  const auto timeout =
      arguments.timeout.value_or(context.facts().request_timeout(client.timeout()));
  const auto request = shown(outgoing);
  context.throw_if_stop_requested();
  Incoming incoming;
  try {
    incoming = client.send(outgoing, timeout, context.stop_fd());
  } catch (const ExchangeFailed& failed) {
    throw_failed(failed, request, arguments.method);
  } catch (const stepd::network::AddressDenied& denied) {
    refuse(stepd::network::AddressDenied::code, request + ": " + denied.what());
  }
  if (incoming.head.status / 100 != 2) {
    throw_unsuccessful(incoming, request, arguments, context.now());
  }
  return kept(context, incoming, request);
}

void describe(stepd::Plugin& plugin, const SharedClient& client) {
  plugin.on_init<Settings>([client](const Settings& settings) {
    client->emplace(settings, stepd::network::EgressGuard::of_plugin("http"));
  });
  plugin.step<Request>("http.request", client)
      .title("Send an HTTP request")
      .description(
          "2xx succeeds. 3xx fails, because redirects are not followed. 4xx (except 407, 408, 421, "
          "423, 425 and 429), 501 and 505 are refused unless they have Retry-After. Everything "
          "else is retried. With webhook, so is every failure but 410. The idempotency key is sent "
          "as Idempotency-Key.")
      .default_value(&RequestArguments::method, Method::GET)
      .default_value(&RequestArguments::headers, {})
      .sends_requests({.timeout = Settings{}.timeout, .is_configurable = true})
      .read_only_if("method", {"GET"});
}

}  // namespace http
