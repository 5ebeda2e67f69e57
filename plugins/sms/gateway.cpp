#include "plugins/sms/gateway.hpp"

#include <algorithm>
#include <bit>
#include <boost/json/serialize.hpp>
#include <stepd/json_text.hpp>
#include <stepd/outcome.hpp>

#include "base/encoding/base64.hpp"
#include "plugins/http/url.hpp"
#include "plugins/mail/template.hpp"

namespace sms {
namespace {

using Texts = std::map<std::string, std::string>;

[[noreturn]] void refuse_setting(const std::string& message) {
  throw stepd::Refused{"bad_configuration", message};
}

[[nodiscard]] mail::Values values_of(const Message& message) {
  const auto text = [](const std::string& value) {
    return stepd::JsonText{boost::json::serialize(boost::json::string{value})};
  };
  return {{"to", text(message.to)},
          {"to_digits", text(message.to.substr(message.to.find_first_not_of('+')))},
          {"from", text(message.from)},
          {"text", text(message.text)},
          {"key", text(message.key)}};
}

[[nodiscard]] std::string filled(const std::string& text, const mail::Values& values,
                                 const std::string& where) {
  return mail::filled(text, values, mail::Escaping::none, where);
}

/// In every text of it, however deep.
void fill(boost::json::value& json, const mail::Values& values) {
  if (auto* const text = json.if_string()) *text = filled(std::string{*text}, values, "json");
  if (auto* const array = json.if_array()) {
    for (auto& element : *array) fill(element, values);
  }
  if (auto* const object = json.if_object()) {
    for (auto& member : *object) fill(member.value(), values);
  }
}

[[nodiscard]] std::string encoded(const Texts& fields, const mail::Values& values,
                                  const std::string& where) {
  std::string result;
  for (const auto& [name, text] : fields) {
    if (!result.empty()) result += '&';
    result += http::percent_encoded(name);
    result += '=';
    result += http::percent_encoded(filled(text, values, (where + ".").append(name)));
  }
  return result;
}

/// Whether the GSM 7-bit alphabet and its extension table have every character (3GPP TS 23.038).
[[nodiscard]] bool is_gsm_text(std::string_view text) {
  constexpr std::string_view beyond_ascii = "£¥èéùìòÇØøÅåΔΦΓΛΩΠΨΣΘΞÆæßÉ¤¡ÄÖÑÜ§¿äöñüà€";
  while (!text.empty()) {
    const auto first = static_cast<unsigned char>(text.front());
    const auto bytes = static_cast<std::size_t>(std::max(1, std::countl_one(first)));
    const auto character = text.substr(0, bytes);
    const bool is_ascii =
        (first >= ' ' && first < 0x7f && first != '`') || first == '\n' || first == '\r';
    if (!is_ascii && beyond_ascii.find(character) == std::string_view::npos) return false;
    text.remove_prefix(character.size());
  }
  return true;
}

/// Kannel replaces characters outside the GSM alphabet with '?' unless it is asked for UCS-2
/// (`coding` 2), and then takes the text for UTF-16 unless `charset` is set.
[[nodiscard]] Texts query_of(const GatewaySettings& gateway, const Message& message) {
  Texts query = gateway.query;
  if (!gateway.url.ends_with("/cgi-bin/sendsms") || !query.contains("text")) return query;
  if (!is_gsm_text(message.text) && query.emplace("coding", "2").first->second == "0") {
    throw stepd::Refused{"bad_text",
                         "/text: has characters outside the GSM alphabet, which coding = \"0\" "
                         "cannot send: remove coding from the gateway's query"};
  }
  const auto coding = query.find("coding");
  if (coding != query.end() && coding->second == "2") query.emplace("charset", "UTF-8");
  return query;
}

/// A gateway that cannot work is told of when stepd starts, not by the first message.
void judge(const std::string& name, const GatewaySettings& gateway) {
  const std::string where = "gateways." + name;
  if (!gateway.url.starts_with("http://") && !gateway.url.starts_with("https://")) {
    refuse_setting(where + ": url must begin with http:// or https://");
  }
  if (gateway.url.find_first_of("?#") != std::string::npos) {
    refuse_setting(where + ": url must have no query: put its fields into query");
  }
  if (gateway.user.empty() != gateway.password.empty()) {
    refuse_setting(where + ": user and password need each other");
  }
  if (!gateway.form.empty() && gateway.json) {
    refuse_setting(where + ": form and json: give at most one of them");
  }
  try {
    (void)request_of(gateway, {.to = "+1", .from = "a", .text = "a", .key = "a"});
  } catch (const stepd::Refused& refused) {
    refuse_setting(
        where + "." + refused.message.substr(0, refused.message.find(':')) +
        ": cannot be filled: there are {{to}}, {{to_digits}}, {{from}}, {{text}} and {{key}}");
  }
}

}  // namespace

Gateways::Gateways(const Settings& settings) : gateways_{settings.gateways} {
  for (const auto& [name, gateway] : gateways_) judge(name, gateway);
  constexpr std::int64_t answer_bytes_max = 524'288;
  client_->emplace(http::Settings{.ca_file = settings.ca_file,
                                  .timeout = settings.timeout,
                                  .body_bytes_max = answer_bytes_max});
}

const GatewaySettings& Gateways::named(const std::optional<std::string>& name) const {
  if (name) {
    const auto found = gateways_.find(*name);
    if (found != gateways_.end()) return found->second;
  } else if (gateways_.size() == 1) {
    return gateways_.begin()->second;
  }
  std::string names;
  for (const auto& [one, gateway] : gateways_) names += (names.empty() ? "" : ", ") + one;
  if (names.empty()) {
    throw stepd::Refused{"unknown_gateway",
                         "the sms plugin has no gateway: add [plugin.sms.gateways.NAME] to stepd's "
                         "configuration"};
  }
  throw stepd::Refused{"unknown_gateway", "/gateway: must be one of: " + names};
}

http::RequestArguments request_of(const GatewaySettings& gateway, const Message& message) {
  const auto values = values_of(message);
  http::RequestArguments request{.url = gateway.url};
  for (const auto& [name, text] : gateway.headers) {
    request.headers[name] = filled(text, values, "headers." + name);
  }
  if (!gateway.user.empty()) {
    request.headers["Authorization"] =
        "Basic " + stepd::text::base64(gateway.user + ":" + gateway.password);
  }
  if (!gateway.query.empty())
    request.url += "?" + encoded(query_of(gateway, message), values, "query");
  if (gateway.json) {
    auto json = *gateway.json;
    fill(json, values);
    request.json = stepd::JsonText{boost::json::serialize(json)};
  } else if (!gateway.form.empty()) {
    request.headers["Content-Type"] = "application/x-www-form-urlencoded";
    request.body = encoded(gateway.form, values, "form");
  }
  if (request.json || request.body) request.method = http::Method::POST;
  return request;
}

}  // namespace sms
