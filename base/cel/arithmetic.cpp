#include "base/cel/arithmetic.hpp"

#include <limits>
#include <optional>
#include <type_traits>
#include <utility>

#include "base/cel/time_value.hpp"

namespace stepd::expression {
namespace {

/// Absent on overflow. A divisor is not zero.
template <typename Integer>
std::optional<Integer> checked(Operation operation, Integer left, Integer right) {
  Integer result = 0;
  bool overflows = false;
  if (operation == Operation::add) {
    overflows = __builtin_add_overflow(left, right, &result);
  } else if (operation == Operation::subtract) {
    overflows = __builtin_sub_overflow(left, right, &result);
  } else if (operation == Operation::multiply) {
    overflows = __builtin_mul_overflow(left, right, &result);
  } else {
    if constexpr (std::is_signed_v<Integer>) {
      if (left == std::numeric_limits<Integer>::min() && right == -1) return std::nullopt;
    }
    result = operation == Operation::divide ? left / right : left % right;
  }
  return overflows ? std::nullopt : std::optional(result);
}

Value on_integers(Evaluation& evaluation, Operation operation, const Value& left,
                  const Value& right) {
  const bool divides = operation == Operation::divide || operation == Operation::remainder;
  if (divides && right.number() == 0) return evaluation.fail("cannot divide {1} by zero", left);
  if (left.type == Type::int64) {
    if (const auto result = checked(operation, left.int64, right.int64)) return int_value(*result);
  } else if (const auto result = checked(operation, left.uint64, right.uint64)) {
    return uint_value(*result);
  }
  return evaluation.fail("integer overflow with {1} and {2}", left, right);
}

Value on_doubles(Evaluation& evaluation, Operation operation, const Value& left,
                 const Value& right) {
  switch (operation) {
    case Operation::add:
      return double_value(left.real + right.real);
    case Operation::subtract:
      return double_value(left.real - right.real);
    case Operation::multiply:
      return double_value(left.real * right.real);
    case Operation::divide:
      return double_value(left.real / right.real);
    default:
      return evaluation.fail("% needs integers, not {1} and {2}; convert them with int()", left,
                             right);
  }
}

Value joined_strings(Evaluation& evaluation, std::string_view left, std::string_view right) {
  evaluation.charge(left.size() + right.size());
  std::string joined;
  joined.reserve(left.size() + right.size());
  joined.append(left).append(right);
  return evaluation.keep(std::move(joined));
}

Value joined_lists(Evaluation& evaluation, Collection& left, Collection& right) {
  const Value joined = evaluation.collection(Type::list);
  for (Collection* part : {&left, &right}) {
    for (std::size_t position = 0; part->has_position(position); ++position) {
      evaluation.charge(operation_cost);
      joined.collection->append(part->at(position));
    }
  }
  return joined;
}

}  // namespace

Value calculate(Evaluation& evaluation, Operation operation, const Value& left,
                const Value& right) {
  if (left.is_time() || right.is_time()) return calculate_time(evaluation, operation, left, right);
  if (left.type == right.type) {
    if (left.type == Type::real) return on_doubles(evaluation, operation, left, right);
    if (left.is_number()) return on_integers(evaluation, operation, left, right);
    if (operation == Operation::add && left.type == Type::string) {
      return joined_strings(evaluation, left.string, right.string);
    }
    if (operation == Operation::add && left.type == Type::bytes) {
      return bytes_value(joined_strings(evaluation, left.string, right.string).string);
    }
    if (operation == Operation::add && left.type == Type::list) {
      return joined_lists(evaluation, *left.collection, *right.collection);
    }
  }
  return evaluation.fail(
      operation == Operation::add
          ? "cannot add {1} and {2}; convert them to one type with int(), double() or string()"
          : "cannot calculate with {1} and {2}; convert them to one type with int() or double()",
      left, right);
}

Value negate(Evaluation& evaluation, const Value& value) {
  if (value.type == Type::real) return double_value(-value.real);
  if (value.type != Type::int64) {
    return evaluation.fail("cannot negate {1}; convert it with int() or double()", value);
  }
  if (value.int64 == std::numeric_limits<std::int64_t>::min()) {
    return evaluation.fail("integer overflow with {1}", value);
  }
  return int_value(-value.int64);
}

}  // namespace stepd::expression
