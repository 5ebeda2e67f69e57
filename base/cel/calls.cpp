#include "base/cel/calls.hpp"

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

#include "base/cel/failure.hpp"
#include "base/cel/functions.hpp"
#include "base/json/json_cursor.hpp"
#include "base/text/spelling.hpp"

namespace stepd::expression {
namespace {

struct Macro {
  std::string_view name;
  Operation operation;
  std::size_t variables_min;
  std::size_t variables_max;
  bool may_filter;  // It takes an optional condition before its last argument.
  std::string_view usage;
};

constexpr auto macros = std::to_array<Macro>({
    {"all", Operation::all, 1, 2, false, "list.all(x, condition)"},
    {"exists", Operation::exists, 1, 2, false, "list.exists(x, condition)"},
    {"exists_one", Operation::exists_one, 1, 2, false, "list.exists_one(x, condition)"},
    {"existsOne", Operation::exists_one, 1, 2, false, "list.existsOne(index, x, condition)"},
    {"filter", Operation::filter, 1, 1, false, "list.filter(x, condition)"},
    {"map", Operation::transform, 1, 1, true,
     "list.map(x, result) or list.map(x, condition, result)"},
    {"transformList", Operation::transform, 2, 2, true, "list.transformList(index, x, result)"},
    {"transformMap", Operation::transform_map, 2, 2, true, "map.transformMap(key, value, result)"},
    {"transformMapEntry", Operation::transform_entry, 2, 2, true,
     "list.transformMapEntry(index, x, {key: value})"},
    {"sortBy", Operation::sort_by, 1, 1, false, "list.sortBy(x, key)"},
    {"cel.bind", Operation::bind, 1, 1, false, "cel.bind(name, value, result)"},
});

const Macro* macro_named(std::string_view name) {
  return std::ranges::find(macros, name, &Macro::name);
}

[[noreturn]] void refuse_unknown(const Token& name) {
  std::vector<std::string_view> names{"has"};
  for (const Macro& macro : macros) names.push_back(macro.name);
  for (const Function& function : functions()) names.push_back(function.name);
  const std::string fact = "unknown function " + text::in_quotes(excerpt(name.spelling));
  const auto qualified = std::ranges::find_if(names, [&name](std::string_view each) {
    return each.ends_with('.' + std::string(name.spelling));
  });
  if (qualified != names.end()) {
    throw Refusal(name.begin, fact + "; write " + std::string(*qualified) + "(…)");
  }
  if (const auto meant = text::nearest(name.spelling, names)) {
    throw Refusal(name.begin, fact + "; did you mean " + text::in_quotes(*meant) + "?");
  }
  throw Refusal(name.begin, fact + "; use one of those in docs/reference/expressions.md");
}

Node resolved_has(Node call, const Token& name, Notation notation) {
  if (notation != Notation::function || call.operands.size() != 1 ||
      call.operands.front().operation != Operation::field) {
    throw Refusal(name.begin, "has() takes one field; write has(map.field), or 'field' in map");
  }
  Node test = std::move(call.operands.front());
  test.operation = Operation::has;
  test.begin = call.begin;
  test.end = call.end;
  return test;
}

std::unique_ptr<const Regex> literal_regex(const Node& pattern, Budget& budget) {
  try {
    auto regex = std::make_unique<const Regex>(pattern.text, budget);
    if (regex->is_valid()) return regex;
    throw Refusal(pattern.begin, "invalid regular expression: " + regex->fault());
  } catch (const CostExceeded&) {
    throw Refusal(pattern.begin,
                  "the regular expressions are too large together; use fewer or smaller ones");
  }
}

}  // namespace

Node resolved_call(Node call, const Token& name, Notation notation, Budget& budget) {
  if (name.spelling == "has") return resolved_has(std::move(call), name, notation);
  if (is_macro(name.spelling)) refuse_macro(name);
  const std::span<const Function> known = functions();
  const auto function = std::ranges::find(known, name.spelling, &Function::name);
  if (function == known.end()) refuse_unknown(name);

  const auto misuse = [&](const char* fact) {
    return Refusal(name.begin,
                   std::string(name.spelling) + fact + "; write " + std::string(function->usage));
  };
  if (notation == Notation::method && function->style == Style::function) {
    throw misuse("() is not a method");
  }
  if (notation == Notation::function && function->style == Style::method) {
    throw misuse("() is a method");
  }
  if (call.operands.size() < function->operands_min) throw misuse("() has too few arguments");
  if (call.operands.size() > function->operands_max) throw misuse("() has too many arguments");

  call.operation = Operation::call;
  call.function = &*function;
  const Node& last = call.operands.back();
  if (name.spelling == "matches" && last.operation == Operation::string) {
    call.regex = literal_regex(last, budget);
  }
  if (function->check != nullptr) function->check(call);
  return call;
}

bool is_macro(std::string_view name) { return macro_named(name) != macros.end(); }

bool may_bind_two(std::string_view name) { return macro_named(name)->variables_max == 2; }

bool is_qualified_call(std::string_view space, std::string_view name) {
  constexpr auto spaces = std::to_array({"base64", "cel", "lists", "math", "strings"});
  return std::ranges::count(spaces, space) != 0 && !is_macro(name) &&
         std::ranges::count(functions(), name, &Function::name) == 0;
}

Node resolved_macro(Node call, const Token& name) {
  const Macro& macro = *macro_named(name.spelling);
  call.operation = macro.operation;
  const std::size_t operands_max = macro.may_filter ? 3 : 2;
  if (call.operands.size() < 2 || call.operands.size() > operands_max ||
      call.slot < macro.variables_min) {
    refuse_macro(name);
  }
  return call;
}

void refuse_macro(const Token& name) {
  const Macro& macro = *macro_named(name.spelling);
  std::string message(name.spelling);
  message += macro.variables_min == 2 ? "() takes two variable names" : "() takes a variable name";
  message += macro.operation == Operation::bind ? " and two expressions" : " and an expression";
  throw Refusal(name.begin, message.append("; write ").append(macro.usage));
}

}  // namespace stepd::expression
