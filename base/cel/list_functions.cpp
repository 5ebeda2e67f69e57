#include <algorithm>
#include <array>
#include <cmath>
#include <numeric>
#include <string>
#include <vector>

#include "base/cel/arithmetic.hpp"
#include "base/cel/comparison.hpp"
#include "base/cel/conversions.hpp"
#include "base/cel/functions.hpp"
#include "base/cel/lexer.hpp"
#include "base/encoding/utf8.hpp"

// These are the functions of CEL's extension for lists, and ours for lists and maps.
namespace stepd::expression {
namespace {

/// The items from `begin` up to `end` or the end of the list.
Value part_of(Evaluation& evaluation, Collection& items, std::size_t begin, std::size_t end) {
  const Value part = evaluation.collection(Type::list);
  for (std::size_t position = begin; position < end && items.has_position(position); ++position) {
    evaluation.charge(operation_cost);
    part.collection->append(items.at(position));
  }
  return part;
}

Value negative_count(const Call& call, const Value& count) {
  return call.evaluation.fail("expected zero or more, found {1}", count);
}

/// The cost of so many items. It does not overflow.
std::size_t cost_of_items(std::int64_t count, std::size_t each) {
  return std::min(static_cast<std::size_t>(count), cost_max + 1) * each;
}

/// Refuses a literal count that is negative or that alone would use up the cost limit.
void check_count(const Node& count, std::size_t cost_of_each) {
  if (count.operation != Operation::constant || count.constant.type != Type::int64) return;
  const std::string number = std::to_string(count.constant.int64);
  if (count.constant.int64 < 0) throw Refusal(count.begin, number + " is negative; use 0 or more");
  if (cost_of_items(count.constant.int64, cost_of_each) < cost_max) return;
  throw Refusal(count.begin, "a count of " + number + " is over the cost limit of " +
                                 std::to_string(cost_max >> 20U) +
                                 " MiB; use a smaller one, or do the work in a step");
}

Value call_range(const Call& call) {
  if (call.first.int64 < 0) return negative_count(call, call.first);
  call.evaluation.charge(cost_of_items(call.first.int64, operation_cost));
  const Value range = call.evaluation.collection(Type::list);
  for (std::int64_t item = 0; item < call.first.int64; ++item) {
    range.collection->append(int_value(item));
  }
  return range;
}

void check_repeat(const Node& call) {
  const Node& part = call.operands.front();
  std::size_t cost = 0;
  if (part.operation == Operation::string) cost = part.text.size();
  if (part.operation == Operation::list) cost = part.operands.size() * operation_cost;
  check_count(call.operands.back(), std::max<std::size_t>(cost, 1));
}

Value call_repeat(const Call& call) {
  const bool is_list = call.first.type == Type::list;
  if (!is_list && call.first.type != Type::string) {
    return call.evaluation.fail("expected a string or a list, found {1}", call.first);
  }
  if (call.second.int64 < 0) return negative_count(call, call.second);
  const std::size_t size = is_list ? call.first.collection->size() : call.first.string.size();
  const std::size_t total = cost_of_items(call.second.int64, size);
  call.evaluation.charge(is_list ? total * operation_cost : total);
  if (!is_list) {
    std::string repeated;
    while (repeated.size() < total) repeated += call.first.string;
    return call.evaluation.keep(std::move(repeated));
  }
  const Value repeated = call.evaluation.collection(Type::list);
  for (std::size_t position = 0; position < total; ++position) {
    repeated.collection->append(call.first.collection->at(position % size));
  }
  return repeated;
}

Value call_slice(const Call& call) {
  const Value& begin = call.second;
  const Value& end = call.operands[2];
  if (begin.int64 < 0) return negative_count(call, begin);
  if (begin.int64 > end.int64) {
    return call.evaluation.fail(
        "the start [1] is after the end [2]; give two indexes, not a length", begin, end);
  }
  Collection& items = *call.first.collection;
  const auto past = static_cast<std::size_t>(end.int64);
  if (past != 0 && !items.has_position(past - 1)) {
    return call.evaluation.fail(
        "the end [1] is out of range for a list of size [2]; limit it with math.least(), or use "
        "chunk()",
        end, uint_value(items.size()));
  }
  return part_of(call.evaluation, items, static_cast<std::size_t>(begin.int64), past);
}

Value call_chunk(const Call& call) {
  if (call.second.int64 < 1) {
    return call.evaluation.fail("expected a size of 1 or more, found {1}", call.second);
  }
  const auto size = static_cast<std::size_t>(call.second.int64);
  Collection& items = *call.first.collection;
  const Value chunks = call.evaluation.collection(Type::list);
  for (std::size_t begin = 0; items.has_position(begin); begin += size) {
    call.evaluation.charge(operation_cost);
    chunks.collection->append(part_of(call.evaluation, items, begin, begin + size));
  }
  return chunks;
}

/// Uses a stack of its own, because a variable may nest to any depth.
Value call_flatten(const Call& call) {
  const std::int64_t depth = call.operands.size() == 2 ? call.second.int64 : 1;
  if (depth < 0) return negative_count(call, call.second);
  const Value flat = call.evaluation.collection(Type::list);
  std::vector<std::pair<Collection*, std::size_t>> open{{call.first.collection, 0}};
  while (!open.empty()) {
    auto& [items, next] = open.back();
    if (!items->has_position(next)) {
      open.pop_back();
      continue;
    }
    call.evaluation.charge(operation_cost);
    const Value item = items->at(next++);
    if (item.type == Type::list && open.size() <= static_cast<std::size_t>(depth)) {
      open.emplace_back(item.collection, 0);
    } else {
      flat.collection->append(item);
    }
  }
  return flat;
}

/// Strings, bools and numbers are looked up as keys. Each other item is compared with all of those.
Value call_distinct(const Call& call) {
  Evaluation& evaluation = call.evaluation;
  Collection& items = *call.first.collection;
  Collection& keys = *evaluation.collection(Type::map).collection;
  const Value others = evaluation.collection(Type::list);
  const Value distinct = evaluation.collection(Type::list);
  for (std::size_t position = 0; items.has_position(position); ++position) {
    evaluation.charge(operation_cost);
    const Value item = items.at(position);
    if (can_match_key(item)) {
      if (keys.find(item)) continue;
      keys.insert(item, {});
    } else {
      const Value is_known = compare(evaluation, Operation::in, item, others);
      if (is_known.failed()) return is_known;
      if (is_known.boolean) continue;
      others.collection->append(item);
    }
    distinct.collection->append(item);
  }
  return distinct;
}

Value call_reverse(const Call& call) {
  if (call.first.type == Type::string) {
    std::string reversed(call.first.string.size(), ' ');
    for (std::string_view rest = call.first.string; !rest.empty();) {
      const std::size_t bytes = std::max<std::size_t>(1, text::character_bytes(rest));
      rest.remove_prefix(rest.copy(&reversed[rest.size() - bytes], bytes));
    }
    return call.evaluation.built(std::move(reversed));
  }
  if (call.first.type != Type::list) {
    return call.evaluation.fail("expected a string or a list, found {1}", call.first);
  }
  const Value reversed = call.evaluation.collection(Type::list);
  for (std::size_t left = call.first.collection->size(); left != 0; --left) {
    call.evaluation.charge(operation_cost);
    reversed.collection->append(call.first.collection->at(left - 1));
  }
  return reversed;
}

Value call_sort(const Call& call) {
  return sorted_by(call.evaluation, *call.first.collection, *call.first.collection);
}

/// JSON does not tell 10 from 10.0, so a double among the numbers makes the sum a double.
Value call_sum(const Call& call) {
  Evaluation& evaluation = call.evaluation;
  Collection& items = *call.first.collection;
  Value sum = int_value(0);
  for (std::size_t position = 0; !sum.failed() && items.has_position(position); ++position) {
    evaluation.charge(operation_cost);
    Value item = items.at(position);
    if (!item.is_number() && item.type != Type::duration) {
      return evaluation.fail("expected numbers or durations, found {1}; select them with map()",
                             item);
    }
    if (item.type == Type::real && sum.is_number()) sum = as_double(evaluation, sum);
    if (sum.type == Type::real && item.is_number()) item = as_double(evaluation, item);
    sum = position == 0 ? item : calculate(evaluation, Operation::add, sum, item);
  }
  return sum;
}

Value call_merge(const Call& call) {
  Evaluation& evaluation = call.evaluation;
  const bool is_listed = call.operands.size() == 1 && call.first.type == Type::list;
  const std::size_t count = is_listed ? call.first.collection->size() : call.operands.size();
  const Value merged = evaluation.collection(Type::map);
  for (std::size_t number = 0; number < count; ++number) {
    evaluation.charge(operation_cost);
    const Value map = is_listed ? call.first.collection->at(number) : call.operands[number];
    if (map.type != Type::map) {
      return evaluation.fail("expected maps, or one list of maps, found {1}", map);
    }
    for (std::size_t position = 0; map.collection->has_position(position); ++position) {
      evaluation.charge(operation_cost);
      merged.collection->assign(map.collection->key_at(position), map.collection->at(position));
    }
  }
  return merged;
}

Value call_to_map(const Call& call) {
  Collection& keys = *call.first.collection;
  Collection& values = *call.second.collection;
  if (keys.size() != values.size()) {
    return call.evaluation.fail("there are [1] keys and [2] values; give two lists of one size",
                                uint_value(keys.size()), uint_value(values.size()));
  }
  const Value map = call.evaluation.collection(Type::map);
  for (std::size_t position = 0; position < keys.size(); ++position) {
    call.evaluation.charge(operation_cost);
    const Value key = map.collection->new_key(keys.at(position));
    if (key.failed()) return key;
    map.collection->insert(key, values.at(position));
  }
  return map;
}

constexpr auto list_table = std::to_array<Function>({
    {"lists.range", Style::function, 1, 1, "lists.range(count)", call_range, "i",
     [](const Node& call) { check_count(call.operands.front(), operation_cost); }},
    {"repeat", Style::method, 2, 2, "text.repeat(count) or list.repeat(count)", call_repeat, ".i",
     check_repeat},
    {"slice", Style::method, 3, 3, "list.slice(start, end)", call_slice, "lii"},
    {"chunk", Style::both, 2, 2, "list.chunk(size)", call_chunk, "li"},
    {"flatten", Style::method, 1, 2, "list.flatten() or list.flatten(depth)", call_flatten, "li"},
    {"distinct", Style::method, 1, 1, "list.distinct()", call_distinct, "l"},
    {"reverse", Style::method, 1, 1, "list.reverse() or text.reverse()", call_reverse},
    {"sort", Style::method, 1, 1, "list.sort() or list.sortBy(x, key)", call_sort, "l"},
    {"sum", Style::both, 1, 1, "sum(list) or list.sum()", call_sum, "l"},
    {"merge", Style::both, 1, source_bytes_max, "merge(map, map) or merge(list)", call_merge},
    {"to_map", Style::function, 2, 2, "to_map(keys, values)", call_to_map, "ll"},
});

}  // namespace

std::span<const Function> list_functions() { return list_table; }

Value sorted_by(Evaluation& evaluation, Collection& items, Collection& keys) {
  evaluation.charge(keys.size() * operation_cost);
  std::vector<std::size_t> positions(keys.size());
  std::iota(positions.begin(), positions.end(), 0);
  for (const std::size_t position : positions) {
    const Value key = keys.at(position);
    const Value order = compare(evaluation, Operation::less, keys.at(0), key);
    if (order.failed()) return order;
    if (key.type == Type::real && std::isnan(key.real)) {
      return evaluation.fail("{1} has no order; check for a division by zero", key);
    }
  }
  constexpr std::size_t comparison_cost = 4;
  std::ranges::stable_sort(positions, [&](std::size_t left, std::size_t right) {
    evaluation.charge(comparison_cost);
    return compare(evaluation, Operation::less, keys.at(left), keys.at(right)).boolean;
  });
  const Value sorted = evaluation.collection(Type::list);
  for (const std::size_t position : positions) sorted.collection->append(items.at(position));
  return sorted;
}

}  // namespace stepd::expression
