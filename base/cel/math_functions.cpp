#include <array>
#include <cmath>
#include <functional>

#include "base/cel/arithmetic.hpp"
#include "base/cel/functions.hpp"

// These are the functions of CEL's extension for mathematics.
namespace stepd::expression {
namespace {

template <typename IsBetter>
Value call_extreme(const Call& call) {
  const bool is_listed = call.operands.size() == 1 && call.first.type == Type::list;
  const std::size_t count = is_listed ? call.first.collection->size() : call.operands.size();
  if (count == 0) return call.evaluation.fail("{1} is empty; test its size() first", call.first);
  Value best;
  for (std::size_t position = 0; position < count; ++position) {
    call.evaluation.charge(operation_cost);
    const Value item = is_listed ? call.first.collection->at(position) : call.operands[position];
    if (!item.is_number() || std::isnan(item.number())) {
      return call.evaluation.fail("expected numbers, or one list of numbers, found {1}", item);
    }
    if (position == 0 || IsBetter{}(item.number(), best.number())) best = item;
  }
  return best;
}

Value call_abs(const Call& call) {
  if (call.first.type == Type::real) return double_value(std::abs(call.first.real));
  return call.first.number() < 0 ? negate(call.evaluation, call.first) : call.first;
}

Value call_sign(const Call& call) {
  const long double number = call.first.number();
  if (std::isnan(number)) return call.first;
  const int sign = static_cast<int>(number > 0) - static_cast<int>(number < 0);
  if (call.first.type == Type::real) return double_value(sign);
  return call.first.type == Type::int64 ? int_value(sign) : uint_value(sign == 0 ? 0 : 1);
}

bool is_integer(const Value& value) {
  return value.type == Type::int64 || value.type == Type::uint64;
}

std::uint64_t bits_of(const Value& integer) {
  return integer.type == Type::int64 ? static_cast<std::uint64_t>(integer.int64) : integer.uint64;
}

/// The bits as a value of the first operand's type.
Value with_bits(const Call& call, std::uint64_t bits) {
  return call.first.type == Type::int64 ? int_value(static_cast<std::int64_t>(bits))
                                        : uint_value(bits);
}

template <typename Combine>
Value call_bitwise(const Call& call) {
  if (!is_integer(call.first) || call.first.type != call.second.type) {
    return call.evaluation.fail("expected two ints or two uints, found {1} and {2}", call.first,
                                call.second);
  }
  return with_bits(call, Combine{}(bits_of(call.first), bits_of(call.second)));
}

Value call_bit_not(const Call& call) {
  if (is_integer(call.first)) return with_bits(call, ~bits_of(call.first));
  return call.evaluation.fail("expected an integer, found {1}", call.first);
}

/// A shift to the right does not keep the sign.
template <bool IsLeft>
Value call_shift(const Call& call) {
  if (!is_integer(call.first) || call.second.int64 < 0) {
    return call.evaluation.fail("expected an integer and 0 or more places, found {1} and {2}",
                                call.first, call.second);
  }
  if (call.second.int64 >= 64) return with_bits(call, 0);
  const std::uint64_t bits = bits_of(call.first);
  return with_bits(call, IsLeft ? bits << call.second.int64 : bits >> call.second.int64);
}

constexpr Function of_one(std::string_view name, std::string_view type,
                          Value (*apply)(const Call&)) {
  return {name, Style::function, 1, 1, "it with one number, as in math.abs(x)", apply, type};
}

constexpr Function of_two(std::string_view name, std::string_view types,
                          Value (*apply)(const Call&)) {
  return {name, Style::function, 2, 2, "it with two integers, as in math.bitOr(a, b)", apply,
          types};
}

constexpr auto math_table = std::to_array<Function>({
    {"math.greatest", Style::function, 1, source_bytes_max,
     "math.greatest(a, b) or math.greatest(list)", call_extreme<std::greater<>>},
    {"math.least", Style::function, 1, source_bytes_max, "math.least(a, b) or math.least(list)",
     call_extreme<std::less<>>},
    of_one("math.ceil", "d", [](const Call& c) { return double_value(std::ceil(c.first.real)); }),
    of_one("math.floor", "d", [](const Call& c) { return double_value(std::floor(c.first.real)); }),
    of_one("math.round", "d", [](const Call& c) { return double_value(std::round(c.first.real)); }),
    of_one("math.trunc", "d", [](const Call& c) { return double_value(std::trunc(c.first.real)); }),
    of_one("math.isNaN", "d", [](const Call& c) { return bool_value(std::isnan(c.first.real)); }),
    of_one("math.isInf", "d", [](const Call& c) { return bool_value(std::isinf(c.first.real)); }),
    of_one("math.isFinite", "d",
           [](const Call& c) { return bool_value(std::isfinite(c.first.real)); }),
    of_one("math.sqrt", "n",
           [](const Call& c) {
             return double_value(std::sqrt(static_cast<double>(c.first.number())));
           }),
    of_one("math.abs", "n", call_abs),
    of_one("math.sign", "n", call_sign),
    of_one("math.bitNot", "", call_bit_not),
    of_two("math.bitAnd", "", call_bitwise<std::bit_and<>>),
    of_two("math.bitOr", "", call_bitwise<std::bit_or<>>),
    of_two("math.bitXor", "", call_bitwise<std::bit_xor<>>),
    of_two("math.bitShiftLeft", ".i", call_shift<true>),
    of_two("math.bitShiftRight", ".i", call_shift<false>),
});

}  // namespace

std::span<const Function> math_functions() { return math_table; }

}  // namespace stepd::expression
