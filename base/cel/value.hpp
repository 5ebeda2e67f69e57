#pragma once

#include <cstdint>
#include <string_view>

namespace stepd::expression {

class Collection;
struct Failure;

enum class Type : std::uint8_t {
  null,
  boolean,
  int64,
  uint64,
  real,
  oversized,  // a JSON number that no other type holds; it can only be passed on or converted
  string,
  bytes,
  timestamp,  // seconds since 1970 in `int64`, and `nanos`
  duration,   // nanoseconds in `int64`
  list,
  map,
  failure,  // errors are values, because && and || can discard them
};

/// A CEL value. It borrows from the syntax tree, the variables and the Evaluation.
struct Value {
  Type type = Type::null;
  std::int32_t nanos = 0;
  union {
    std::int64_t int64 = 0;
    std::uint64_t uint64;
    bool boolean;
    double real;
    Collection* collection;
    Failure* failure;
  };
  std::string_view string{};
  std::string_view json{};  // the original text of a number or string from a variable

  [[nodiscard]] bool failed() const { return type == Type::failure; }
  [[nodiscard]] bool is_collection() const { return type == Type::list || type == Type::map; }
  [[nodiscard]] bool is_time() const { return type == Type::timestamp || type == Type::duration; }
  [[nodiscard]] bool is_number() const {
    return type == Type::int64 || type == Type::uint64 || type == Type::real;
  }
  /// Requires `is_number()`. A long double holds every 64-bit integer and every double exactly.
  [[nodiscard]] long double number() const {
    if (type == Type::real) return real;
    return type == Type::int64 ? static_cast<long double>(int64) : static_cast<long double>(uint64);
  }
};

[[nodiscard]] inline Value bool_value(bool boolean) {
  Value value{.type = Type::boolean};
  value.boolean = boolean;
  return value;
}

[[nodiscard]] inline Value int_value(std::int64_t number) {
  Value value{.type = Type::int64};
  value.int64 = number;
  return value;
}

[[nodiscard]] inline Value uint_value(std::uint64_t number) {
  Value value{.type = Type::uint64};
  value.uint64 = number;
  return value;
}

[[nodiscard]] inline Value double_value(double number) {
  Value value{.type = Type::real};
  value.real = number;
  return value;
}

[[nodiscard]] inline Value string_value(std::string_view string) {
  Value value{.type = Type::string};
  value.string = string;
  return value;
}

[[nodiscard]] inline Value bytes_value(std::string_view bytes) {
  Value value{.type = Type::bytes};
  value.string = bytes;
  return value;
}

}  // namespace stepd::expression
