#include "host/api/webhooks/webhook_form.hpp"

#include <algorithm>

#include "host/api/request.hpp"
#include "host/http/problem.hpp"
#include "host/text/json_cursor.hpp"

namespace stepd::http {
namespace {

std::string form_decoded(std::string_view encoded) {
  std::string spaced(encoded);
  std::ranges::replace(spaced, '+', ' ');
  return percent_decoded(spaced);
}

bool starts_like_form(std::string_view raw) {
  const std::size_t end = raw.find_first_not_of("abcdefghijklmnopqrstuvwxyz_");
  return end != 0 && end != raw.npos && raw[end] == '=';
}

}  // namespace

std::optional<std::string> form_as_json(SignatureScheme scheme, std::string_view raw) try {
  constexpr std::string_view payload = "payload=";
  const bool is_slack = scheme == SignatureScheme::slack;
  if (!is_slack && scheme != SignatureScheme::github) return std::nullopt;
  if (raw.starts_with(payload)) return form_decoded(raw.substr(payload.size()));
  if (!is_slack || !starts_like_form(raw)) return std::nullopt;
  std::string object;
  while (!raw.empty()) {
    const std::string_view field = raw.substr(0, raw.find('&'));
    const std::size_t equals = field.find('=');
    if (equals == field.npos) return std::nullopt;
    object.append(object.empty() ? "{" : ",");
    object.append(text::in_quotes(form_decoded(field.substr(0, equals)))).append(":");
    object.append(text::in_quotes(form_decoded(field.substr(equals + 1))));
    raw.remove_prefix(std::min(field.size() + 1, raw.size()));
  }
  return object + "}";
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
