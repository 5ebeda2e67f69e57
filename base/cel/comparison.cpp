#include "base/cel/comparison.hpp"

#include <algorithm>
#include <compare>
#include <utility>
#include <vector>

namespace stepd::expression {
namespace {

Value incomparable(Evaluation& evaluation, const Value& left, const Value& right) {
  if (left.is_time() || right.is_time()) {
    return evaluation.fail("cannot compare {1} with {2}; convert with timestamp() or duration()",
                           left, right);
  }
  return evaluation.fail("cannot compare {1} with {2}; convert with int(), double() or string()",
                         left, right);
}

/// Compares everything except the entries of lists and maps.
/// A stand-in never stands for the empty string, with which conditions compare most often.
bool may_be_same_string(const Value& stand_in, const Value& other) {
  return other.type == Type::string && !other.string.empty() && stand_in.type == Type::map &&
         stand_in.collection->stands_for_string();
}

Value shallow_equal(Evaluation& evaluation, const Value& left, const Value& right) {
  const auto is_numeric = [](const Value& value) {
    return value.is_number() || value.type == Type::oversized;
  };
  if (left.is_number() && right.is_number()) return bool_value(left.number() == right.number());
  if (is_numeric(left) && is_numeric(right)) return incomparable(evaluation, left, right);
  if (may_be_same_string(left, right) || may_be_same_string(right, left)) throw StandInRead{};
  if (left.type != right.type) return bool_value(false);
  if (left.is_collection()) return bool_value(left.collection->size() == right.collection->size());
  if (left.type == Type::boolean) return bool_value(left.boolean == right.boolean);
  if (left.is_time()) return bool_value(left.int64 == right.int64 && left.nanos == right.nanos);
  if (left.string.size() == right.string.size()) evaluation.charge(left.string.size());
  return bool_value(left.string == right.string);
}

/// Uses a stack of its own, because a variable may nest to any depth.
Value deep_equal(Evaluation& evaluation, const Value& left, const Value& right) {
  struct Pair {
    Type type;
    Collection* left;
    Collection* right;
    std::size_t next = 0;
  };
  std::vector<Pair> open;
  const auto visit = [&](const Value& one, const Value& other) {
    const Value same = shallow_equal(evaluation, one, other);
    if (one.is_collection() && same.boolean) {
      open.push_back({one.type, one.collection, other.collection});
    }
    return same;
  };
  Value same = visit(left, right);
  while (!same.failed() && same.boolean && !open.empty()) {
    const Pair pair = open.back();
    if (!pair.left->has_position(open.back().next++)) {
      open.pop_back();
      continue;
    }
    evaluation.charge(operation_cost);
    const std::optional<std::size_t> position =
        pair.type == Type::list ? pair.next : pair.right->find(pair.left->key_at(pair.next));
    if (!position) return bool_value(false);
    const Value entry = pair.left->at(pair.next);
    same = visit(entry, pair.right->at(*position));
  }
  return same;
}

Value is_member(Evaluation& evaluation, const Value& item, const Value& container) {
  if (!container.is_collection()) {
    return evaluation.fail("`in` needs a list or a map, not {1}; search a string with contains()",
                           container);
  }
  Collection& entries = *container.collection;
  if (container.type == Type::map) return bool_value(entries.find(item).has_value());
  Value result = bool_value(false);
  for (std::size_t position = 0; entries.has_position(position); ++position) {
    evaluation.charge(operation_cost);
    const Value same = deep_equal(evaluation, item, entries.at(position));
    if (same.failed()) {
      result = same;
    } else if (same.boolean) {
      return same;
    }
  }
  return result;
}

Value ordered(Evaluation& evaluation, Operation operation, const Value& left, const Value& right) {
  std::partial_ordering order = std::partial_ordering::unordered;
  if (left.is_number() && right.is_number()) {
    order = left.number() <=> right.number();
  } else if (left.type == right.type && left.is_time()) {
    order = std::pair(left.int64, left.nanos) <=> std::pair(right.int64, right.nanos);
  } else if (left.type == right.type && (left.type == Type::string || left.type == Type::bytes)) {
    evaluation.charge(std::min(left.string.size(), right.string.size()));
    order = left.string <=> right.string;
  } else if (left.type == Type::boolean && right.type == Type::boolean) {
    order = left.boolean <=> right.boolean;
  } else {
    return incomparable(evaluation, left, right);
  }
  if (operation == Operation::less) return bool_value(std::is_lt(order));
  if (operation == Operation::less_equal) return bool_value(std::is_lteq(order));
  return bool_value(operation == Operation::greater ? std::is_gt(order) : std::is_gteq(order));
}

}  // namespace

Value compare(Evaluation& evaluation, Operation operation, const Value& left, const Value& right) {
  if (operation == Operation::in) return is_member(evaluation, left, right);
  if (operation != Operation::equal && operation != Operation::not_equal) {
    return ordered(evaluation, operation, left, right);
  }
  const Value same = deep_equal(evaluation, left, right);
  return same.failed() || operation == Operation::equal ? same : bool_value(!same.boolean);
}

}  // namespace stepd::expression
