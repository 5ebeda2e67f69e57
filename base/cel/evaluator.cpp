#include "base/cel/evaluator.hpp"

#include <cmath>
#include <optional>
#include <utility>
#include <vector>

#include "base/cel/arithmetic.hpp"
#include "base/cel/comparison.hpp"
#include "base/cel/conversions.hpp"
#include "base/cel/functions.hpp"
#include "base/cel/secret_text.hpp"
#include "base/cel/text_parts.hpp"
#include "base/cel/time_value.hpp"

namespace stepd::expression {
namespace {

class Evaluator {
 public:
  Evaluator(const Tree& tree, const Variables& variables, Evaluation& evaluation, Present now)
      : variables_(variables),
        evaluation_(evaluation),
        now_(now),
        syntax_(tree.syntax),
        loaded_(tree.variable_count) {}

  Value value_of(const Node& node) { return located(dispatch(node), node); }

 private:
  /// Records the node in a failure that has none yet.
  static Value located(const Value& value, const Node& node) {
    if (value.failed() && value.failure->node == nullptr) value.failure->node = &node;
    return value;
  }

  Value dispatch(const Node& node) {
    switch (node.operation) {
      case Operation::constant:
        return node.constant;
      case Operation::string:
        return string_value(node.text);
      case Operation::bytes:
        return bytes_value(node.text);
      case Operation::variable:
        return variable(node);
      case Operation::macro_variable:
        return bound_[node.slot];
      default:
        evaluation_.charge(operation_cost);
        return operate(node);
    }
  }

  Value operate(const Node& node) {
    switch (node.operation) {
      case Operation::list:
        return list(node);
      case Operation::map:
        return map(node);
      case Operation::text:
        return interpolate(node);
      case Operation::logical_or:
      case Operation::logical_and:
        return logical(node);
      case Operation::logical_not: {
        const Value truth = condition(node.operands.front());
        return truth.failed() ? truth : bool_value(!truth.boolean);
      }
      case Operation::conditional: {
        const Value truth = condition(node.operands.front());
        return truth.failed() ? truth : value_of(node.operands[truth.boolean ? 1 : 2]);
      }
      case Operation::all:
      case Operation::exists:
      case Operation::exists_one:
      case Operation::filter:
      case Operation::transform:
      case Operation::transform_map:
      case Operation::transform_entry:
      case Operation::sort_by:
        return macro(node);
      case Operation::bind:
        return with_binding(node);
      case Operation::call:
        return call(node);
      default:
        return strict(node);
    }
  }

  /// An operation with one or two operands that fails if one of them does.
  Value strict(const Node& node) {
    const Value left = value_of(node.operands.front());
    if (left.failed()) return left;
    const Value right = node.operands.size() > 1 ? value_of(node.operands.back()) : Value{};
    if (right.failed()) return right;
    switch (node.operation) {
      case Operation::field:
      case Operation::has:
        return field(node, left);
      case Operation::index:
        return entry(left, right);
      case Operation::negate:
        return negate(evaluation_, left);
      case Operation::add:
      case Operation::subtract:
      case Operation::multiply:
      case Operation::divide:
      case Operation::remainder:
        return calculate(evaluation_, node.operation, left, right);
      default:
        return compare(evaluation_, node.operation, left, right);
    }
  }

  Value call(const Node& node) {
    std::vector<Value> operands;
    operands.reserve(node.operands.size());
    for (const Node& operand : node.operands) {
      if (operands.size() > 3) evaluation_.charge(operation_cost);
      if (operands.emplace_back(value_of(operand)).failed()) return operands.back();
    }
    return call_function(node, operands, evaluation_);
  }

  Value variable(const Node& node) {
    std::optional<Value>& loaded = loaded_[node.slot];
    if (loaded) return *loaded;
    const std::string_view json = variables_(node.text);
    if (json.empty() && now_ && node.text == "now") {
      // Steps take durations in whole milliseconds, and `deadline - now` should be one.
      return timestamp_value(std::chrono::floor<std::chrono::milliseconds>(*now_));
    }
    return loaded.emplace(json.empty() ? evaluation_.fail("there is no such variable here")
                                       : evaluation_.variable(node.text, json));
  }

  Value field(const Node& node, const Value& container) {
    if (container.type != Type::map) {
      return evaluation_.fail("only a map has fields, not {1}", container);
    }
    const Value name = string_value(node.text);
    if (node.operation == Operation::field) return entry(container, name);
    return bool_value(container.collection->find(name).has_value());
  }

  Value entry(const Value& container, const Value& key) {
    if (!container.is_collection()) {
      return evaluation_.fail("only a list or a map can be indexed, not {1}", container);
    }
    Collection& entries = *container.collection;
    if (container.type == Type::map) {
      const std::optional<std::size_t> position = entries.find(key);
      return position ? entries.at(*position) : evaluation_.fail({}, container, key);
    }
    if (!key.is_number() || std::trunc(key.number()) != key.number()) {
      return evaluation_.fail("a list index must be a whole number, not {1}", key);
    }
    if (key.number() >= 0 && key.number() <= cost_max) {
      const auto position = static_cast<std::size_t>(key.number());
      if (entries.has_position(position)) return entries.at(position);
    }
    return evaluation_.fail("index [1] is out of range for a list of size [2]", key,
                            uint_value(entries.size()));
  }

  Value list(const Node& node) {
    evaluation_.charge(node.operands.size() * operation_cost);
    const Value result = evaluation_.collection(Type::list);
    for (const Node& operand : node.operands) {
      const Value item = value_of(operand);
      if (item.failed()) return item;
      result.collection->append(item);
    }
    return result;
  }

  Value map(const Node& node) {
    evaluation_.charge(node.operands.size() * operation_cost);
    const Value result = evaluation_.collection(Type::map);
    for (std::size_t place = 0; place < node.operands.size(); place += 2) {
      const Value key = result.collection->new_key(value_of(node.operands[place]));
      if (key.failed()) return key;
      const Value value = value_of(node.operands[place + 1]);
      if (value.failed()) return value;
      result.collection->insert(key, value);
    }
    return result;
  }

  Value interpolate(const Node& node) {
    std::string recorded;  // up to the last secret
    std::size_t unrecorded = 0;
    std::string joined;
    for (const Node& operand : node.operands) {
      if (operand.operation == Operation::secret) {
        evaluation_.charge(joined.size() - unrecorded);
        recorded += escaped_text(std::string_view(joined).substr(unrecorded), true);
        recorded += secret_placeholder(operand.text);
        joined += "secret";  // This stands in for it where later values look at what precedes them.
        unrecorded = joined.size();
        continue;
      }
      const std::string_view after =
          &operand == &node.operands.back() ? "" : start_of(*(&operand + 1));
      // A text that is only one value is the whole document. In a URL it may also be a name.
      const bool is_whole =
          node.operands.size() == 1 && syntax_ != Syntax::url && !builds_text(operand, syntax_);
      const Syntax syntax = is_whole ? Syntax::plain : syntax_;
      if (const Value part = append(operand, syntax, after, joined); part.failed()) return part;
    }
    if (recorded.empty()) return evaluation_.keep(std::move(joined));
    return evaluation_.keep(recorded + escaped_text(joined.substr(unrecorded), false));
  }

  /// Appends the author's literals as they are, and other values as data of the syntax (F10).
  Value append(const Node& node, Syntax syntax, std::string_view after, std::string& joined) {
    if (syntax != Syntax::plain && node.operation == Operation::conditional) {
      const Value truth = condition(node.operands.front());
      if (truth.failed()) return truth;
      return append(node.operands[truth.boolean ? 1 : 2], syntax, after, joined);
    }
    if (syntax != Syntax::plain && is_concatenation(node, syntax)) {
      const Value left =
          append(node.operands.front(), syntax, start_of(node.operands.back()), joined);
      return left.failed() ? left : append(node.operands.back(), syntax, after, joined);
    }
    const Value value = value_of(node);
    const Value part = value.failed() ? value : located(as_string(evaluation_, value), node);
    if (part.failed()) return part;
    evaluation_.charge(part.string.size());
    const bool is_own = syntax == Syntax::plain || node.operation == Operation::string;
    const Mark mark = is_own ? Mark::raw : mark_of(node, syntax);
    if (mark == Mark::raw) {
      joined += part.string;
      return part;
    }
    const std::string_view conflict = mark == Mark::none ? conflict_in(node, syntax) : "";
    if (!conflict.empty()) return located(evaluation_.fail(conflict), node);
    const Inserted text =
        inserted(syntax, {.before = joined,
                          .value = part.string,
                          .after = after,
                          .is_string = value.type == Type::string || value.type == Type::bytes,
                          .is_encoded = mark == Mark::encoded});
    if (!text) return located(evaluation_.fail(text.error(), part), node);
    evaluation_.charge(text->size() + (syntax == Syntax::html ? 0 : joined.size()));
    joined += *text;
    return part;
  }

  /// A bool or a failure.
  Value condition(const Node& node) {
    const Value value = value_of(node);
    if (value.type == Type::boolean || value.failed()) return value;
    return located(evaluation_.fail("expected true or false, found {1}", value), node);
  }

  /// Adds one operand to a row of || (`decisive` is true) or && (false). The decisive value wins
  /// over failures, and the first failure over the other value. Returns whether it is decided.
  static bool decides(Value& result, const Value& operand, bool decisive) {
    const bool is_decided = !operand.failed() && operand.boolean == decisive;
    if (is_decided || !result.failed()) result = operand;
    return is_decided;
  }

  Value logical(const Node& node) {
    Value result;
    for (std::size_t place = 0; place < node.operands.size(); ++place) {
      if (place > 1) evaluation_.charge(operation_cost);
      const Value operand = condition(node.operands[place]);
      if (decides(result, operand, node.operation == Operation::logical_or)) break;
    }
    return result;
  }

  Value macro(const Node& node) {
    const Value range = value_of(node.operands.front());
    if (range.failed()) return range;
    if (!range.is_collection()) {
      return located(evaluation_.fail("expected a list or a map, found {1}", range),
                     node.operands.front());
    }
    const std::size_t outer = bound_.size();
    bound_.resize(outer + node.slot);
    const bool is_quantifier =
        node.operation == Operation::all || node.operation == Operation::exists;
    const Value result = is_quantifier ? quantify(node, range) : collect(node, range);
    bound_.resize(outer);
    return result;
  }

  /// The bound value may be a failure, which counts only where it is used.
  Value with_binding(const Node& node) {
    const Value value = value_of(node.operands.front());
    bound_.push_back(value);
    const Value result = value_of(node.operands.back());
    bound_.pop_back();
    return result;
  }

  static Value key_at(const Value& range, std::size_t position) {
    if (range.type == Type::map) return range.collection->key_at(position);
    return int_value(static_cast<std::int64_t>(position));
  }

  /// Binds the innermost macro's variables to an entry, if there is one. A single variable is a
  /// list's item or a map's key; two are the index or key and the value.
  bool bind(const Node& node, const Value& range, std::size_t position) {
    Collection& entries = *range.collection;
    if (!entries.has_position(position)) return false;
    evaluation_.charge(operation_cost);
    bound_[bound_.size() - node.slot] = key_at(range, position);
    if (node.slot == 2 || range.type == Type::list) bound_.back() = entries.at(position);
    return true;
  }

  Value quantify(const Node& node, const Value& range) {
    const bool decisive = node.operation == Operation::exists;
    Value result = bool_value(!decisive);
    for (std::size_t position = 0; bind(node, range, position); ++position) {
      if (decides(result, condition(node.operands.back()), decisive)) break;
    }
    return result;
  }

  /// The other macros, which visit every item and fail if one fails.
  Value collect(const Node& node, const Value& range) {
    const Operation operation = node.operation;
    if (operation == Operation::sort_by && range.type != Type::list) {
      return evaluation_.fail("expected a list, found {1}", range);
    }
    const bool transforms = operation != Operation::filter && operation != Operation::exists_one;
    const bool builds_map =
        operation == Operation::transform_map || operation == Operation::transform_entry;
    const Value result = evaluation_.collection(builds_map ? Type::map : Type::list);
    Collection& entries = *result.collection;
    for (std::size_t position = 0; bind(node, range, position); ++position) {
      if (!transforms || node.operands.size() == 3) {
        const Value truth = condition(node.operands[1]);
        if (truth.failed()) return truth;
        if (!truth.boolean) continue;
      }
      const Value item = transforms ? value_of(node.operands.back()) : bound_.back();
      if (item.failed()) return item;
      if (operation == Operation::transform_entry) {
        if (const Value added = add_entries(entries, item); added.failed()) return added;
      } else if (builds_map) {
        entries.assign(key_at(range, position), item);
      } else {
        entries.append(item);
      }
    }
    if (operation == Operation::sort_by) return sorted_by(evaluation_, *range.collection, entries);
    return operation == Operation::exists_one ? bool_value(entries.size() == 1) : result;
  }

  /// Returns null or a failure.
  Value add_entries(Collection& to, const Value& map) {
    if (map.type != Type::map) {
      return evaluation_.fail("expected a map such as {key: value} for each item, found {1}", map);
    }
    for (std::size_t position = 0; map.collection->has_position(position); ++position) {
      evaluation_.charge(operation_cost);
      const Value key = to.new_key(map.collection->key_at(position));
      if (key.failed()) return key;
      to.insert(key, map.collection->at(position));
    }
    return {};
  }

  const Variables& variables_;
  Evaluation& evaluation_;
  Present now_;
  Syntax syntax_;
  std::vector<std::optional<Value>> loaded_;
  std::vector<Value> bound_;  // the variables of the enclosing macros, outermost first
};

}  // namespace

Value evaluate_tree(const Tree& tree, const Variables& variables, Evaluation& evaluation,
                    Present now) {
  return Evaluator(tree, variables, evaluation, now).value_of(tree.root);
}

}  // namespace stepd::expression
