#pragma once

#include <optional>
#include <string>
#include <vector>

#include "tools/stepctl/client/response.hpp"
#include "tools/stepctl/client/span_text.hpp"

/// Reads the fields of jobs and journals that may be absent, be null, or have stayed JSON.
namespace stepd::stepctl {

/// Returns the value of a field, or the empty value if the field is absent or null.
template <class T>
[[nodiscard]] T or_empty(const std::optional<T>& field) {
  return field.value_or(T{});
}
template <class T>
[[nodiscard]] T or_empty(const std::optional<std::optional<T>>& field) {
  return field ? or_empty(*field) : T{};
}

/// Returns the value on one line, or `of_none` if it is absent or null.
[[nodiscard]] inline std::string json_line(const api::Json& field, const char* of_none = "") {
  const auto value = field.empty() ? std::nullopt : parse_json(field.view());
  return value && !value->is_null() ? one_line(*value) : of_none;
}

template <class Item>
[[nodiscard]] std::vector<Item> parsed_items(const std::vector<api::Json>& texts) {
  std::vector<Item> items;
  items.reserve(texts.size());
  for (const api::Json& text : texts) items.push_back(api::from_json<Item>(text.view()));
  return items;
}

[[nodiscard]] inline std::vector<api::Entry> entries_of(const api::Row& row) {
  return parsed_items<api::Entry>(row.entries);
}

}  // namespace stepd::stepctl
