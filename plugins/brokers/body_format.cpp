#include "plugins/brokers/body_format.hpp"

#include <algorithm>
#include <stepd/once.hpp>

namespace brokers {
namespace {

/// Confluent's wire format puts a zero byte and a big-endian schema id of four bytes first.
constexpr std::size_t frame_bytes = 5;

/// Confluent's newer serializers can put the schema id into this header, and then write no frame.
[[nodiscard]] bool has_schema_header(const Incoming& message) {
  return std::ranges::any_of(message.metadata.fields,
                             [](const auto& field) { return field.first == "__value_schema_id"; });
}

[[nodiscard]] bool is_framed(const Incoming& message) {
  return message.body.size() >= frame_bytes && message.body.front() == '\0' &&
         !has_schema_header(message);
}

/// Removes a byte order mark and leading blanks.
[[nodiscard]] std::string_view json_start(std::string_view bytes) {
  if (bytes.starts_with("\xef\xbb\xbf")) bytes.remove_prefix(3);
  bytes.remove_prefix(std::min(bytes.find_first_not_of(" \t\r\n"), bytes.size()));
  return bytes;
}

[[nodiscard]] std::string wrapped(std::string_view field, std::string_view text) {
  std::string json = "{\"" + std::string{field} + "\":";
  stepd::detail::append_string(json, text);
  return json + "}";
}

[[nodiscard]] bool as_object(std::string_view bytes, const TryBody& try_body) {
  const std::string_view json = json_start(bytes);
  return json.starts_with('{') && try_body(json);
}

/// A body is an object, so any other value is wrapped. It is checked first, because a text such as
/// `1, "a": 2` would be valid inside the braces.
[[nodiscard]] bool as_json(std::string_view bytes, const TryBody& try_body) try {
  const std::string_view json = json_start(bytes);
  if (json.starts_with('{')) return try_body(json);
  return try_body("{\"value\":" + stepd::JsonText{json}.text() + "}");
} catch (const stepd::BadValue&) {
  return false;
}

[[nodiscard]] bool as_text(std::string_view bytes, const TryBody& try_body) {
  return try_body(wrapped("text", bytes));
}

[[nodiscard]] bool as_bytes(std::string_view bytes, const TryBody& try_body) {
  return try_body(wrapped("base64", stepd::detail::base64_of(bytes)));
}

}  // namespace

bool publish_in_format(const Incoming& message, Format format, const TryBody& try_body) {
  // A tombstone and a Redis entry without a body have no bytes that a format could describe.
  const bool has_bytes = message.json.empty();
  std::string_view bytes = has_bytes ? message.body : message.json;
  switch (has_bytes ? format : Format::guessed) {
    case Format::guessed:
      return as_object(bytes, try_body) || as_text(bytes, try_body) || as_bytes(bytes, try_body);
    case Format::json:
      return as_json(bytes, try_body);
    case Format::text:
      return as_text(bytes, try_body);
    case Format::bytes:
      return as_bytes(bytes, try_body);
    case Format::confluent:
      break;
  }
  if (is_framed(message)) {
    bytes.remove_prefix(frame_bytes);
  } else if (!has_schema_header(message)) {
    return false;
  }
  return as_object(bytes, try_body) || as_bytes(bytes, try_body);
}

void add_schema_id(Incoming& message) {
  if (!is_framed(message)) return;
  std::int64_t id = 0;
  for (const char byte : std::string_view{message.body}.substr(1, frame_bytes - 1)) {
    id = id * 256 + static_cast<unsigned char>(byte);
  }
  message.metadata.facts["schema_id"] = id;
}

std::string_view expected_by(Format format) {
  if (format == Format::json) return "JSON, or has a repeated name or an integer beyond 64 bits";
  if (format == Format::text) return "UTF-8 text";
  return format == Format::confluent ? "in Confluent's framing" : "";
}

}  // namespace brokers
