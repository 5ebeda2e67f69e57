#include "base/cel/expression.hpp"

#include <algorithm>
#include <ranges>
#include <utility>

#include "base/cel/evaluator.hpp"
#include "base/cel/json_output.hpp"
#include "base/cel/lexer.hpp"
#include "base/cel/parser.hpp"
#include "base/cel/reads.hpp"
#include "base/cel/text_parts.hpp"

namespace stepd::expression {

struct Expression::Parsed {
  explicit Parsed(Tree parsed) : tree(std::move(parsed)), reads(reads_of(tree.root)) {}

  Tree tree;
  std::vector<Read> reads;
};

std::variant<Expression, SyntaxError> Expression::parse(std::string_view source, Syntax syntax) {
  try {
    Tree tree = parse_expression(source);
    if (syntax != Syntax::plain && builds_text(tree.root, syntax)) {
      Node text{.operation = Operation::text, .end = source.size()};
      text.operands.push_back(std::move(tree.root));
      tree.root = std::move(text);
      tree.syntax = syntax;
    }
    return Expression(std::make_shared<const Parsed>(std::move(tree)));
  } catch (const Refusal& refusal) {
    return SyntaxError{refusal.offset(), refusal.what()};
  }
}

std::variant<Expression, SyntaxError> Expression::parse_text(std::string_view source,
                                                             Syntax syntax) {
  try {
    Tree tree = parse_template(source);
    tree.syntax = syntax;
    return Expression(std::make_shared<const Parsed>(std::move(tree)));
  } catch (const Refusal& refusal) {
    return SyntaxError{refusal.offset(), refusal.what()};
  }
}

std::variant<Expression, SyntaxError> Expression::parse_secret_text(std::string_view source,
                                                                    Syntax syntax) {
  try {
    Tree tree = parse_template(source);
    tree.syntax = syntax;
    mark_secrets(tree.root);
    return Expression(std::make_shared<const Parsed>(std::move(tree)));
  } catch (const Refusal& refusal) {
    return SyntaxError{refusal.offset(), refusal.what()};
  }
}

const std::vector<Read>& Expression::reads() const { return parsed_->reads; }

bool Expression::is_path() const { return is_constant_path(parsed_->tree.root); }

std::vector<std::string> Expression::secrets() const {
  std::vector<std::string> names;
  for (const Node& part : parsed_->tree.root.operands) {
    if (part.operation == Operation::secret) names.push_back(part.text);
  }
  return names;
}

bool Expression::inserts_values() const {
  const auto& [source, root, variables, syntax] = parsed_->tree;
  if (root.operation != Operation::text || root.operands.empty()) return false;
  return builds_text(root.operands.front(), syntax) ||
         std::ranges::any_of(root.operands | std::views::drop(1), [](const Node& part) {
           return part.operation != Operation::string && part.operation != Operation::secret;
         });
}

std::variant<text::JsonText, EvaluationError> Expression::evaluate(const Variables& variables,
                                                                   Present now) const {
  return evaluate_metered(variables, now).result;
}

Metered Expression::evaluate_metered(const Variables& variables, Present now,
                                     std::size_t free_scan_bytes) const {
  try {
    Evaluation evaluation(free_scan_bytes);
    auto json = json_of(evaluation, evaluate_tree(parsed_->tree, variables, evaluation, now));
    if (auto* written = std::get_if<std::string>(&json)) {
      return {text::JsonText(std::move(*written)), evaluation.spent()};
    }
    if (evaluation.has_met_stand_in()) throw StandInRead{};
    return {EvaluationError{message_of(*std::get<const Failure*>(json), parsed_->tree.source)},
            evaluation.spent()};
  } catch (const StandInRead&) {
    return {.result = EvaluationError{excerpt(parsed_->tree.source) + ": " +
                                      std::string(large_value_refusal)}};
  } catch (const CostExceeded&) {
    return {EvaluationError{excerpt(parsed_->tree.source) + ": the cost is over the limit of " +
                            std::to_string(cost_max >> 20U) +
                            " MiB; use less data, or do the work in a step"},
            cost_max};
  }
}

}  // namespace stepd::expression
