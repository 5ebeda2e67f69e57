#include "host/features/webhooks/webhook_form.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include "base/encoding/url.hpp"
#include "base/http/problem.hpp"
#include "base/json/json_value.hpp"
#include "host/features/request.hpp"

namespace stepd::http {
namespace {

/// JSON has an equals sign only after a quote, and XML only after an angle bracket.
bool starts_like_form(std::string_view raw) {
  const std::size_t end = raw.find_first_of("=\"<{ \r\n");
  return end != 0 && end != raw.npos && raw[end] == '=';
}

/// The values of a repeated name become a list.
void add_field(boost::json::object& form, const std::string& name, const std::string& value) {
  const auto [field, is_new] = form.emplace(name, value);
  if (is_new) return;
  if (!field->value().is_array()) field->value() = boost::json::array(1, field->value());
  field->value().as_array().emplace_back(value);
}

}  // namespace

std::optional<std::string> form_as_json(SignatureScheme scheme, std::string_view raw) try {
  constexpr std::string_view payload = "payload=";
  const bool is_slack = scheme == SignatureScheme::slack;
  if ((is_slack || scheme == SignatureScheme::github) && raw.starts_with(payload)) {
    return form_decoded(raw.substr(payload.size()));
  }
  const bool is_generic = scheme == SignatureScheme::token || scheme == SignatureScheme::hmac;
  if ((!is_slack && !is_generic) || !starts_like_form(raw)) return std::nullopt;
  boost::json::object form;
  while (!raw.empty()) {
    const auto [name, value] = text::take_query_field(raw);
    if (!value) return std::nullopt;
    add_field(form, form_decoded(name), form_decoded(*value));
  }
  return text::text_of(form);
} catch (const Refusal&) {
  return std::nullopt;  // The body is then refused for not being JSON.
}

bool is_certificate_probe(SignatureScheme scheme, std::string_view raw) {
  constexpr std::size_t probe_bytes_max = 1024;
  return scheme == SignatureScheme::slack && raw.size() <= probe_bytes_max &&
         starts_like_form(raw) &&
         std::string("&").append(raw).append("&").find("&ssl_check=1&") != std::string::npos;
}

}  // namespace stepd::http
