#pragma once

#include <chrono>
#include <concepts>
#include <cstdint>
#include <optional>
#include <ranges>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "base/json/json_text.hpp"
#include "model/time.hpp"

/// Values in PostgreSQL's binary format. Every number, enumerator, id, time and duration is sent as
/// `bigint` (times in microseconds), and every string as `bytea`.
namespace stepd::storage::postgres {

enum class Type : std::uint8_t { boolean, bytes, integer };

struct Parameter {
  Type type = Type::integer;
  bool is_array = false;
  std::optional<std::string> bytes{};  // absent: NULL
  friend bool operator==(const Parameter&, const Parameter&) = default;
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

/// Appends eight bytes, the most significant first.
void append_integer(std::string& to, std::int64_t number);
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
    append_integer(to, to_integer(value));
  }
  return true;
}

/// A one-dimensional array, for `unnest($1, $2)` and `= ANY($1)`.
class Array {
 public:
  explicit Array(Type type) : type_(type) {}

  template <class T>
  void add(const T& value) {
    if constexpr (Optional<T>) {
      value ? add(*value) : add_null();
    } else if constexpr (std::same_as<T, bool>) {
      add_bytes({value ? "\1" : "\0", 1});
    } else if constexpr (std::same_as<T, text::JsonText>) {
      add_bytes(value.view());
    } else if constexpr (Bytes<T>) {
      add_bytes(value);
    } else {
      add_integer(to_integer(value));
    }
  }
  [[nodiscard]] std::size_t bytes() const { return used_ - header_bytes; }
  [[nodiscard]] Parameter parameter() const& { return Array(*this).parameter(); }
  [[nodiscard]] Parameter parameter() &&;

  static constexpr std::size_t header_bytes = 20;

 private:
  void add_null();
  void add_bytes(std::string_view value);
  void add_integer(std::int64_t value);
  /// Counts one more element, and returns where its bytes go.
  [[nodiscard]] char* next_element(std::size_t bytes);

  Type type_;
  std::uint32_t size_ = 0;
  bool has_null_ = false;
  std::string buffer_;  // It has room for the header, and for more elements.
  std::size_t used_ = header_bytes;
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
    return std::move(array).parameter();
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
