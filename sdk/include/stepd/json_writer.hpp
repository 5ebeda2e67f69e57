#pragma once

#include <boost/json/object.hpp>
#include <boost/mp11/algorithm.hpp>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <stepd/bad_value.hpp>
#include <stepd/described.hpp>
#include <stepd/exact_duration.hpp>
#include <stepd/json_number.hpp>
#include <stepd/json_reader.hpp>
#include <stepd/json_text.hpp>
#include <stepd/nothing.hpp>
#include <stepd/separate_compilation.hpp>
#include <string>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>

namespace stepd::detail {

template <class T>
void append_json(std::string& to, const T& from, const ValuePath& path);

/// Appends a member's name to an open object.
void append_name(std::string& to, std::string_view name);

template <class T, class... Member>
void append_members([[maybe_unused]] std::string& to, const T& from,
                    [[maybe_unused]] const ValuePath& path, boost::mp11::mp_list<Member...>) {
  require_whole_description(from);
  ((append_name(to, Member::name),
    append_json(to, from.*Member::pointer, ValuePath(path, Member::name))),
   ...);
}

template <class Key>
[[nodiscard]] std::string key_text(const Key& key, const ValuePath& path) {
  if constexpr (std::is_same_v<Key, std::string>) {
    return key;
  } else {
    std::string json;
    append_json(json, key, path);
    return json.starts_with('"') ? JsonView(json).string() : json;
  }
}

template <class Map>
void append_entries(std::string& to, const Map& from, const ValuePath& path) {
  for (const auto& [key, value] : from) {
    const std::string name = key_text(key, path);
    append_name(to, name);
    append_json(to, value, ValuePath(path, name));
  }
}

template <class List>
void append_elements(std::string& to, const List& from, const ValuePath& path) {
  std::size_t index = 0;
  const auto append = [&](const auto& element) {
    to += index == 0 ? "" : ",";
    append_json(to, element, ValuePath(path, index++));
  };
  if constexpr (is_tuple<List>) {
    std::apply([&](const auto&... element) { (append(element), ...); }, from);
  } else {
    // Named, because an element of std::vector<bool> is no bool.
    for (const typename List::value_type& element : from) append(element);
  }
}

/// JSON does not name the alternative, so a value that would come back as another one is refused.
template <class Variant>
void append_variant(std::string& to, const Variant& from, const ValuePath& path) {
  std::string json;
  std::visit([&](const auto& held) { append_json(json, held, path); }, from);
  const std::size_t read =
      converted_at(path, [&] { return JsonReader(ReadRules{}).from_text<Variant>(json).index(); });
  if (read != from.index()) {
    throw BadValue(path.pointer(), "holds alternative " + std::to_string(from.index()) +
                                       " of its variant, but would be read as alternative " +
                                       std::to_string(read) +
                                       "; put the narrower type first, or wrap it in a struct");
  }
  to += json;
}

template <DescribedEnum T>
[[nodiscard]] const char* name_of(T from, const ValuePath& path) {
  const char* const name = boost::describe::enum_to_string(from, nullptr);
  if (name == nullptr) throw BadValue(path.pointer(), "is none of the enumerators");
  return name;
}

template <class T>
void append_json(std::string& to, const T& from, const ValuePath& path) {
  if constexpr (Converted<T>) {
    append_json(to, converted_at(path, [&] { return ConversionOf<T>::to_json(from); }), path);
  } else if constexpr (is_variant<T>) {
    append_variant(to, from, path);
  } else if constexpr (std::is_same_v<T, std::monostate>) {
    to += "null";
  } else if constexpr (std::is_same_v<T, JsonText>) {
    to += from.text();
  } else if constexpr (AnyJson<T>) {
    append_value(to, from);
  } else if constexpr (is_optional<T>) {
    from ? append_json(to, *from, path) : void(to += "null");
  } else if constexpr (std::is_floating_point_v<T>) {
    if (!std::isfinite(from)) throw BadValue(path.pointer(), "must be a finite number");
    append_double(to, static_cast<double>(from));
  } else if constexpr (std::is_same_v<T, bool>) {
    to += from ? "true" : "false";
  } else if constexpr (WholeNumber<T>) {
    to += std::to_string(from);
  } else if constexpr (std::is_same_v<T, std::string>) {
    append_string(to, from);
  } else if constexpr (is_duration<T>) {
    append_string(to, exact_duration_text(from, path));
  } else if constexpr (is_list<T> || is_set<T> || is_array<T> || is_tuple<T>) {
    to += '[';
    append_elements(to, from, path);
    to += ']';
  } else if constexpr (is_map<T>) {
    to += '{';
    append_entries(to, from, path);
    to += '}';
  } else if constexpr (DescribedEnum<T>) {
    append_string(to, name_of(from, path));
  } else if constexpr (DescribedStruct<T>) {
    to += '{';
    append_members(to, from, path, Members<T>());
    to += '}';
  }
}

/// The value as JSON text. Throws BadValue for what JSON cannot say (a number that is not finite).
template <class T>
[[nodiscard]] std::string json_text_of(const T& value) {
  std::string text;
  if constexpr (has_json_form<T>()) append_json(text, value, ValuePath());
  return text;
}

#if STEPD_DEFINITIONS

STEPD_INLINE void append_name(std::string& to, std::string_view name) {
  if (to.back() != '{') to += ',';
  append_string(to, name);
  to += ':';
}

#endif

}  // namespace stepd::detail

namespace stepd {

/// What stands for the value in JSON, by the rules for arguments and outputs: for a step that sends
/// a described struct to somebody. Throws BadValue for a number that is not finite.
template <class T>
[[nodiscard]] std::string json_text(const T& value) {
  return detail::json_text_of(value);
}

}  // namespace stepd
