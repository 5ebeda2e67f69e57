#include "host/features/dtm/dtm_text.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <boost/uuid/random_generator.hpp>
#include <cstdint>

#include "base/encoding/base64.hpp"
#include "base/encoding/hexadecimal.hpp"
#include "base/encoding/url.hpp"
#include "base/encoding/utf8.hpp"
#include "base/json/json_cursor.hpp"
#include "host/features/content_hash.hpp"
#include "host/features/request.hpp"

namespace stepd::http {

std::string dtm_parameter(std::string_view query, std::string_view name) {
  while (!query.empty()) {
    const auto field = text::take_query_field(query);
    if (field.value && field.name == name) return form_decoded(*field.value);
  }
  return {};
}

std::string dtm_string(const boost::json::object& object, std::string_view name) {
  const boost::json::value* value = object.if_contains(name);
  return value != nullptr && value->is_string() ? std::string(value->get_string()) : "";
}

std::string_view dtm_field(std::string_view json, std::string_view name) {
  return json.starts_with('{') ? text::child(json, name) : std::string_view();
}

std::string_view dtm_literal(std::string_view json) {
  const std::string_view inner = dtm_field(json, "$literal");
  return inner.empty() ? json : inner;
}

std::string dtm_ending_in_failure(std::string message) {
  if (!message.ends_with(" FAILURE")) message += " FAILURE";
  return message;
}

std::string new_dtm_gid() {
  constexpr std::string_view digits = "23456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz";
  constexpr int digits_per_half = 11;
  std::string gid;
  for (auto half :
       std::bit_cast<std::array<std::uint64_t, 2>>(boost::uuids::random_generator()())) {
    for (int place = 0; place < digits_per_half; ++place, half /= digits.size()) {
      gid += digits[half % digits.size()];
    }
  }
  return gid;
}

std::string dtm_bytes(const std::string& base64) {
  return text::from_base64(base64, text::Base64Padding::ignored).value_or("");
}

void put_dtm_payload(boost::json::object& object, std::string_view bytes) {
  const auto is_control = [](unsigned char byte) {
    return byte < ' ' && byte != '\t' && byte != '\n' && byte != '\r';
  };
  if (text::utf8_prefix(bytes) == bytes.size() && std::ranges::none_of(bytes, is_control)) {
    object["payload"] = bytes;
    return;
  }
  object["payload"] = text::base64(bytes);
  object["base64"] = true;
}

std::string dtm_payload(const boost::json::object& object) {
  std::string payload = dtm_string(object, "payload");
  const boost::json::value* base64 = object.if_contains("base64");
  if (base64 != nullptr && *base64 == true) return dtm_bytes(payload);
  return payload;
}

std::string dtm_digest(std::string_view text) {
  return text::hexadecimal(content_hash(text).bytes);
}

}  // namespace stepd::http
