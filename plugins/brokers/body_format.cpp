#include "plugins/brokers/body_format.hpp"

#include <algorithm>

#include "base/encoding/base64.hpp"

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

/// Protobuf's frame goes on with the path of the message's type in its schema: a count and so many
/// indexes, as zigzag varints. A count of zero stands for [0]. Takes it off `bytes`.
[[nodiscard]] std::optional<boost::json::array> take_indexes(std::string_view& bytes) {
  const auto take_number = [&bytes]() -> std::optional<std::uint64_t> {
    std::uint64_t number = 0;
    for (unsigned shift = 0; shift < 35 && !bytes.empty(); shift += 7) {
      const auto byte = static_cast<unsigned char>(bytes.front());
      bytes.remove_prefix(1);
      number |= std::uint64_t{byte & 0x7fU} << shift;
      if (byte < 0x80U) return number % 2 == 0 ? std::optional{number / 2} : std::nullopt;
    }
    return std::nullopt;
  };
  const auto count = take_number();
  if (!count) return std::nullopt;
  boost::json::array indexes;
  while (indexes.size() < *count) {
    const auto index = take_number();
    if (!index) return std::nullopt;
    indexes.emplace_back(*index);
  }
  if (indexes.empty()) indexes.emplace_back(0);
  return indexes;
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
  return try_body(wrapped("base64", stepd::text::base64(bytes)));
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
    case Format::confluent_protobuf:
      break;
  }
  if (is_framed(message)) {
    bytes.remove_prefix(frame_bytes);
    if (format == Format::confluent_protobuf && !take_indexes(bytes)) return false;
  } else if (!has_schema_header(message)) {
    return false;
  }
  // Avro's bytes may well look like a JSON number or string, but hardly like a whole list.
  const bool may_be_json =
      format == Format::confluent && json_start(bytes).find_first_of("{[") == 0;
  return (may_be_json && as_json(bytes, try_body)) || as_bytes(bytes, try_body);
}

void add_registry_headers(Incoming& message, Format format) {
  const bool is_protobuf = format == Format::confluent_protobuf;
  if ((format != Format::confluent && !is_protobuf) || !is_framed(message)) return;
  std::int64_t id = 0;
  for (const char byte : std::string_view{message.body}.substr(1, frame_bytes - 1)) {
    id = id * 256 + static_cast<unsigned char>(byte);
  }
  message.metadata.facts["schema_id"] = id;
  std::string_view rest = std::string_view{message.body}.substr(frame_bytes);
  if (auto indexes = is_protobuf ? take_indexes(rest) : std::nullopt) {
    message.metadata.facts["message_indexes"] = *std::move(indexes);
  }
}

std::string_view expected_by(Format format) {
  if (format == Format::json) return "JSON, or has a repeated name or an integer beyond 64 bits";
  if (format == Format::text) return "UTF-8 text";
  if (format == Format::confluent_protobuf) return "in Confluent's framing for Protobuf";
  return format == Format::confluent ? "in Confluent's framing" : "";
}

}  // namespace brokers
