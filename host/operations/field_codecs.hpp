#pragma once

#include <charconv>
#include <optional>
#include <string_view>

#include "base/json/json_cursor.hpp"
#include "base/json/json_writer.hpp"
#include "host/operations/field_types.hpp"

/// How each type of field is written and read. Only the generated `types.cpp` includes this.
namespace stepd::api {

using text::JsonCursor;
using text::JsonWriter;

inline void write(JsonWriter& json, const std::string& value) { json.text(value); }
inline void write(JsonWriter& json, Integer value) { json.integer(value.value); }
inline void write(JsonWriter& json, double value) { json.number(value); }
inline void write(JsonWriter& json, bool value) { json.boolean(value); }
inline void write(JsonWriter& json, const Json& value) { json.json(value); }
template <class T>
void write(JsonWriter& json, const std::optional<T>& value);
template <class T>
void write(JsonWriter& json, const Map<T>& fields);

template <class T>
void write(JsonWriter& json, const std::vector<T>& items) {
  json.begin_array();
  for (const T& item : items) write(json, item);
  json.end_array();
}

template <class T>
void write(JsonWriter& json, const std::optional<T>& value) {
  value ? write(json, *value) : json.null();
}

template <class T>
void write_field(JsonWriter& json, std::string_view name, const T& value) {
  json.key(name);
  write(json, value);
}

template <class T>
void write(JsonWriter& json, const Map<T>& fields) {
  json.begin_object();
  for (const auto& [name, value] : fields) write_field(json, name, value);
  json.end_object();
}

template <class T>
void write_if_present(JsonWriter& json, std::string_view name, const std::optional<T>& value) {
  if (value) write_field(json, name, *value);
}

inline void write_if_present(JsonWriter& json, std::string_view name, const Json& value) {
  if (!value.empty()) write_field(json, name, value);
}

inline void read(std::string_view json, std::string& value) {
  if (json.starts_with('"')) value = text::unquoted(json);
}

inline void read(std::string_view json, Integer& value) {
  if (JsonCursor(json).kind() != JsonCursor::Kind::number) return;
  const auto [end, error] = std::from_chars(json.begin(), json.end(), value.value);
  if (error != std::errc() || end != json.end()) throw NotWhole("");
}

inline void read(std::string_view json, double& value) {
  std::from_chars(json.begin(), json.end(), value);
}

inline void read(std::string_view json, bool& value) { value = json == "true"; }
inline void read(std::string_view json, Json& value) { value = Json(std::string(json)); }
template <class T>
void read(std::string_view json, std::optional<T>& value);
template <class T>
void read(std::string_view json, Map<T>& fields);

template <class T>
void read(std::string_view json, std::vector<T>& items) {
  JsonCursor cursor(json);
  if (cursor.kind() != JsonCursor::Kind::array) return;
  for (cursor.open(); cursor.more();) read(cursor.take(), items.emplace_back());
}

template <class T>
void read(std::string_view json, std::optional<T>& value) {
  if (json != "null") read(json, value.emplace());
}

/// The outer value says that the field is present, and the inner one that it is not null.
template <class T>
void read(std::string_view json, std::optional<std::optional<T>>& value) {
  read(json, value.emplace());
}

template <class T>
void read(std::string_view json, Map<T>& fields) {
  JsonCursor cursor(json);
  if (cursor.kind() != JsonCursor::Kind::object) return;
  for (cursor.open(); cursor.more();) {
    auto& field = fields.emplace_back(text::unquoted(cursor.key()), T{});
    read(cursor.take(), field.second);
  }
}

/// The text is empty if the object lacks the field.
template <class T>
void read_field(std::string_view json, const char* name, T& value) try {
  if (!json.empty()) read(json, value);
} catch (const NotWhole& inner) {
  throw NotWhole(inner.field.empty() ? name : name + ("/" + inner.field));
}

}  // namespace stepd::api
