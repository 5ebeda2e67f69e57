#include "plugins/mongodb/bson.hpp"

#include <stepd/json_text.hpp>

#include "plugins/databases/connection.hpp"
#include "plugins/mongodb/extended_json.hpp"

namespace mongodb {

using databases::SqlError;
using databases::Trouble;

Bson bson_of(std::string_view json) {
  const std::string text = with_numeric_dates(json);
  bson_error_t error{};
  Bson parsed{bson_new_from_json(reinterpret_cast<const std::uint8_t*>(text.data()),
                                 static_cast<ssize_t>(text.size()), &error)};
  if (parsed) return parsed;
  throw SqlError{Trouble::refused,
                 std::string{"the command is not valid Extended JSON: "} + error.message};
}

boost::json::value json_of(const bson_iter_t& field) {
  // A string is passed on unchecked, so that one with invalid UTF-8 does not block the outbox.
  if (BSON_ITER_HOLDS_UTF8(&field)) {
    std::uint32_t length = 0;
    const char* const text = bson_iter_utf8(&field, &length);
    return boost::json::string_view{text, length};
  }
  const Bson holder{bson_new()};
  bson_append_iter(holder.get(), "value", -1, &field);
  const std::unique_ptr<char, Destroy<&bson_free>> json{
      bson_as_relaxed_extended_json(holder.get(), nullptr)};
  try {
    return stepd::JsonText{json ? json.get() : ""}.value().at("value");
  } catch (const stepd::BadValue&) {
    throw SqlError{Trouble::refused, std::string{"the field "} + bson_iter_key(&field) +
                                         " of a result cannot be converted to JSON: exclude it "
                                         "with a projection"};
  }
}

std::optional<Field> field_at(const bson_t& document, const char* path) {
  bson_iter_t top;
  Field found{};
  if (!bson_iter_init(&top, &document)) return std::nullopt;
  if (!bson_iter_find_descendant(&top, path, &found.position)) return std::nullopt;
  return found;
}

std::int64_t number_at(const bson_t& document, const char* path) {
  const auto field = field_at(document, path);
  return field ? bson_iter_as_int64(&field->position) : 0;
}

std::string string_at(const bson_t& document, const char* path) {
  const auto field = field_at(document, path);
  if (!field || !BSON_ITER_HOLDS_UTF8(&field->position)) return {};
  return bson_iter_utf8(&field->position, nullptr);
}

}  // namespace mongodb
