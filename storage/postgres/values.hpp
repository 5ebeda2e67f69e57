#pragma once

#include <chrono>
#include <concepts>
#include <cstdint>
#include <optional>
#include <ranges>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

#include "host/model/time.hpp"
#include "host/text/json_text.hpp"

/// Values in PostgreSQL's binary format. Every number, enumerator, id, time and duration is sent as
/// `bigint` (times in microseconds), and every string as `bytea`.
namespace stepd::storage::postgres {

enum class Type : std::uint8_t { boolean, bytes, integer };

struct Parameter {
  Type type = Type::integer;
  bool is_array = false;
  std::optional<std::string> bytes{};  // absent: NULL
};

template <class T>
concept Optional = std::same_as<T, std::optional<typename T::value_type>>;
template <class T>
concept Bytes = std::convertible_to<T, std::string_view> || std::same_as<T, text::JsonText>;
template <class T>
concept Sequence = std::ranges::range<T> && !Bytes<T>;

template <class T>
[[nodiscard]] constexpr Type type_of() {
  if constexpr (Optional<T>) {
    return type_of<typename T::value_type>();
  } else if constexpr (std::same_as<T, bool>) {
    return Type::boolean;
  } else {
    return Bytes<T> ? Type::bytes : Type::integer;
  }
}

template <class T>
[[nodiscard]] std::int64_t to_integer(const T& value) {
  if constexpr (std::same_as<T, engine::TimePoint>) {
    return value.time_since_epoch().count();
  } else if constexpr (std::same_as<T, engine::Duration>) {
    return value.count();
  } else if constexpr (std::is_class_v<T>) {
    return static_cast<std::int64_t>(value.value);
  } else {
    return static_cast<std::int64_t>(value);
  }
}

template <class T>
[[nodiscard]] T from_integer(std::int64_t number) {
  if constexpr (std::same_as<T, engine::TimePoint> || std::same_as<T, engine::Duration>) {
    return T(engine::Duration(number));
  } else if constexpr (std::is_class_v<T>) {
    return T{static_cast<decltype(T::value)>(number)};
  } else {
    return static_cast<T>(number);
  }
}

/// The lowest `width` bytes, the most significant first.
void append_integer(std::string& to, std::int64_t number, std::size_t width);
/// Of 1 to 8 bytes, signed.
[[nodiscard]] std::int64_t read_integer(std::string_view bytes);

/// False: it is NULL, and nothing was appended.
template <class T>
bool append_value(std::string& to, const T& value) {
  if constexpr (Optional<T>) {
    return value.has_value() && append_value(to, *value);
  } else if constexpr (std::same_as<T, bool>) {
    to.push_back(value ? '\1' : '\0');
  } else if constexpr (std::same_as<T, text::JsonText>) {
    to.append(value.view());
  } else if constexpr (Bytes<T>) {
    to.append(std::string_view(value));
  } else {
    append_integer(to, to_integer(value), sizeof(std::int64_t));
  }
  return true;
}

/// A one-dimensional array, for `unnest($1, $2)` and `= ANY($1)`.
class Array {
 public:
  explicit Array(Type type) : type_(type) {}

  template <class T>
  void add(const T& value) {
    const std::size_t start = begin_element();
    end_element(start, append_value(elements_, value));
  }
  [[nodiscard]] std::size_t bytes() const { return elements_.size(); }
  [[nodiscard]] Parameter parameter() const;

 private:
  [[nodiscard]] std::size_t begin_element();
  void end_element(std::size_t start, bool has_value);

  Type type_;
  std::int64_t size_ = 0;
  bool has_null_ = false;
  std::string elements_;
};

/// A range becomes an array.
template <class T>
[[nodiscard]] Parameter to_parameter(const T& value) {
  if constexpr (std::same_as<T, Parameter>) {
    return value;
  } else if constexpr (std::same_as<T, Array>) {
    return value.parameter();
  } else if constexpr (Sequence<T>) {
    using Element = std::ranges::range_value_t<T>;
    Array array(type_of<Element>());
    for (const auto& element : value) array.add<Element>(element);
    return array.parameter();
  } else {
    std::string bytes;
    if (!append_value(bytes, value)) return {.type = type_of<T>()};
    return {.type = type_of<T>(), .bytes = std::move(bytes)};
  }
}

/// The type's number in PostgreSQL's catalogue.
[[nodiscard]] std::uint32_t oid_of(Type type, bool is_array);
/// The elements of an array without NULLs.
[[nodiscard]] std::vector<std::string_view> array_elements(std::string_view bytes);

/// Of `boolean`, `smallint`, `integer`, `bigint`, `bytea` or `text`; a vector of an array of them.
template <class T>
[[nodiscard]] T read_value(std::string_view bytes) {
  if constexpr (std::same_as<T, text::JsonText>) {
    return text::JsonText(std::string(bytes));
  } else if constexpr (Bytes<T>) {
    return T(bytes);
  } else if constexpr (Sequence<T>) {
    T values;
    for (const std::string_view element : array_elements(bytes)) {
      values.push_back(read_value<typename T::value_type>(element));
    }
    return values;
  } else {
    return from_integer<T>(read_integer(bytes));
  }
}

}  // namespace stepd::storage::postgres
