#include "base/cel/text_parts.hpp"

#include <algorithm>

#include "base/cel/functions.hpp"

namespace stepd::expression {

Mark mark_of(const Node& node, Syntax syntax) {
  const std::string_view name = node.function != nullptr ? node.function->name : "";
  if (name == "raw") return Mark::raw;
  // stepd makes this key itself, so its slashes are no stranger's.
  if (node.operation == Operation::variable && node.text == "execute_key" && syntax == Syntax::url)
    return Mark::encoded;
  // The pattern of a time is the author's own, with any slash in it.
  const bool is_time = name == "format_time" && node.operands[1].operation == Operation::string;
  const bool is_encoded = ((syntax == Syntax::url || syntax == Syntax::form) &&
                           name.starts_with("url_") && name != "url_host") ||
                          (syntax == Syntax::url && is_time) ||
                          (syntax == Syntax::html && name == "html_escape") ||
                          (syntax == Syntax::json && name == "to_json");
  Mark mark = is_encoded ? Mark::encoded : Mark::none;
  for (const Node& operand : node.operands) mark = std::max(mark, mark_of(operand, syntax));
  return mark;
}

bool is_concatenation(const Node& node, Syntax syntax) {
  return node.operation == Operation::add &&
         std::ranges::any_of(node.operands, [syntax](const Node& each) {
           const bool is_marked =
               each.operation == Operation::call && mark_of(each, syntax) != Mark::none;
           return each.operation == Operation::string || is_marked ||
                  is_concatenation(each, syntax);
         });
}

bool builds_text(const Node& node, Syntax syntax) {
  if (node.operation != Operation::conditional) return is_concatenation(node, syntax);
  return builds_text(node.operands[1], syntax) || builds_text(node.operands[2], syntax);
}

std::string_view conflict_in(const Node& node, Syntax syntax) {
  if (node.operation == Operation::string) return conflict_with_literal(syntax, node.text);
  for (const Node& operand : node.operands) {
    if (const std::string_view found = conflict_in(operand, syntax); !found.empty()) return found;
  }
  return {};
}

std::string_view start_of(const Node& node) {
  return node.operation == Operation::string ? std::string_view(node.text) : "$";
}

}  // namespace stepd::expression
