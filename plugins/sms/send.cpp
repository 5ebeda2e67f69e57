#include "plugins/sms/send.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <string_view>

#include "base/encoding/base64.hpp"
#include "base/encoding/unicode.hpp"
#include "base/encoding/utf8.hpp"
#include "plugins/files/decoding.hpp"

namespace sms {
namespace {

using namespace std::chrono_literals;

/// What only the operator can mend is tried seldom.
constexpr auto account_pause = 1min;
constexpr std::size_t shown_bytes_max = 1000;

/// As E.164 has it: the country's code and 15 digits at most.
[[nodiscard]] bool is_number(const std::string& text) {
  return text.size() >= 7 && text.size() <= 16 && text[0] == '+' && text[1] != '0' &&
         std::all_of(text.begin() + 1, text.end(), [](char c) { return c >= '0' && c <= '9'; });
}

[[nodiscard]] Message message_of(const Text& text, const GatewaySettings& gateway,
                                 std::string_view key) {
  if (!is_number(text.to)) {
    throw stepd::Refused{"bad_number",
                         "/to: is no telephone number: write it with its country, +491701234567"};
  }
  Message message{
      .to = text.to, .from = text.from.value_or(gateway.from), .text = {}, .key = std::string{key}};
  message.text = text.values ? mail::filled(text.text, *text.values, mail::Escaping::none, "/text")
                             : text.text;
  if (message.text.empty()) throw stepd::Refused{"no_text", "/text: must not be empty"};
  return message;
}

/// For a person who looks for the cause; no character is cut in two.
[[nodiscard]] std::string beginning_of(const std::string& answer) {
  return std::string{stepd::text::whole_characters(answer, shown_bytes_max)};
}

/// With what the gateway says of it.
[[nodiscard]] std::string told(const stepd::Refused& refused) {
  const auto* const body = refused.details.if_contains("body");
  if (body == nullptr || !body->is_string()) return refused.message;
  return refused.message + ": " + beginning_of(std::string{body->as_string()});
}

struct GatewayError {
  std::string_view status;  // the code that `http.request` gives it
  std::string_view text;    // a part of the response; empty: any
  bool is_permanent = false;
};

/// The statuses that mean more from a gateway than plugins/http/statuses.hpp says. The first match
/// counts. Kannel's other errors follow HTTP: 400 for a bad field or a barred number, 500 and 503
/// for a temporary failure (its gw/smsbox.c).
constexpr auto gateway_errors = std::to_array<GatewayError>({
    {"http_401", "", false},                                // wrong credentials
    {"http_402", "", false},                                // no credit
    {"http_403", "Not routable. Do not try again.", true},  // Kannel has no route for the number
    {"http_403", "", false},  // Kannel's "Authorization failed for sendsms", or a blocked account
});

[[nodiscard]] bool is_about_the_account(const stepd::Refused& refused) {
  const auto message = told(refused);
  const auto known = std::ranges::find_if(gateway_errors, [&](const GatewayError& error) {
    return refused.code == error.status && message.find(error.text) != std::string::npos;
  });
  return known != gateway_errors.end() && !known->is_permanent;
}

/// The answers of `http.request`, but for two: the account is the operator's business and not the
/// job's, and a message that may be on its way is said to be.
[[nodiscard]] http::Response asked(stepd::Context& context, const http::SharedClient& client,
                                   const http::RequestArguments& request) {
  try {
    return http::Request{client}.execute(context, request);
  } catch (const stepd::Refused& refused) {
    if (!is_about_the_account(refused)) throw stepd::Refused{refused.code, told(refused)};
    throw stepd::RetryAfter{account_pause,
                            "account_refused",
                            told(refused) + "; see this gateway in stepd's configuration",
                            {},
                            true};
  } catch (const stepd::Retry& retry) {
    // A gateway's GET has an effect, too.
    if (const auto* status = retry.details.if_contains("status");
        status != nullptr && retry.code == "broken_answer") {
      return {.status = status->to_number<int>(), .unreadable = retry.message};
    }
    constexpr std::array lost{"timed_out", "broken_answer", "http_502", "http_504"};
    if (retry.no_effect || std::ranges::find(lost, retry.code) == lost.end()) throw;
    throw stepd::EffectUnknown{retry.code, retry.message + "; the message may have been taken"};
  }
}

/// JSON as stepd writes it: without blanks between its texts.
[[nodiscard]] std::string compact(std::string_view json) {
  std::string result;
  bool is_inside = false;
  bool is_escaped = false;
  for (const char c : json) {
    if (c == '"' && !is_escaped) is_inside = !is_inside;
    is_escaped = c == '\\' && !is_escaped;
    if (is_inside || c != ' ') result += c;
  }
  return result;
}

/// Some gateways answer 200 to everything.
/// `bytes` is a response that is no text, in which the texts of the settings are looked for as
/// well.
void judge(const Receipt& receipt, const std::string& bytes, const GatewaySettings& gateway) {
  const std::string answer = receipt.json ? receipt.json->text() : receipt.text.value_or("");
  const auto says = [&](const std::string& part) {
    if ((receipt.text ? *receipt.text : bytes).contains(part)) return true;
    return answer.find(receipt.json ? compact(part) : part) != std::string::npos;
  };
  if (says(gateway.accepted)) return;
  const auto message =
      "the gateway answered: " +
      beginning_of(answer.empty() ? bytes.substr(0, stepd::text::utf8_prefix(bytes)) : answer);
  if (std::any_of(gateway.put_off.begin(), gateway.put_off.end(), says)) {
    throw stepd::Retry{"put_off", message};
  }
  // An unknown response with a status of success does not show that nothing was sent.
  throw stepd::Failed{"not_accepted", message};
}

}  // namespace

Receipt Send::execute(stepd::Context& context, const Text& text) {
  const Gateways& gateways = **gateways_;
  const GatewaySettings& gateway = gateways.named(text.gateway);
  const auto request = request_of(gateway, message_of(text, gateway, context.idempotency_key()));
  const auto response = asked(context, gateways.client(), request);
  Receipt receipt{response.status, response.json, response.body};
  if (response.unreadable && !gateway.accepted.empty()) {
    throw stepd::Failed{"broken_answer", *response.unreadable + "; the message may have been sent"};
  }
  const auto bytes = stepd::text::from_base64(response.body_base64.value_or(""),
                                              stepd::text::Base64Padding::required);
  judge(receipt, bytes.value_or(""), gateway);
  return receipt;
}

void describe(stepd::Plugin& plugin, const SharedGateways& gateways) {
  plugin.on_init<Settings>([gateways](const Settings& settings) { gateways->emplace(settings); });
  plugin.step<Send>("sms.send", gateways)
      .title("Send a text message")
      .description(
          "By a gateway of the configuration. With values, {{name}} in the text is replaced. "
          "The idempotency key is sent as Idempotency-Key, and wherever the gateway wants it.")
      .sends_requests({.timeout = Settings{}.timeout, .is_configurable = true})
      .outage(std::chrono::days(1));
}

}  // namespace sms
