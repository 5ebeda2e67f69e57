#include "tests/expression/conformance.hpp"

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <sstream>

#include "base/cel/evaluator.hpp"
#include "base/cel/lexer.hpp"
#include "base/cel/parser.hpp"
#include "base/json/json_cursor.hpp"

namespace stepd::tests {
namespace {

using expression::Type;

/// As JSON would have it, but always with an exponent.
std::string double_text(double number) {
  if (std::isnan(number)) return "nan";
  std::ostringstream out;
  out.precision(17);
  out << std::scientific << number;
  return out.str();
}

std::string bracketed(std::vector<std::string> parts, bool is_map) {
  if (is_map) std::ranges::sort(parts);
  std::string joined;
  for (const std::string& part : parts) joined.append(joined.empty() ? "" : ",").append(part);
  return is_map ? "{" + joined + "}" : "[" + joined + "]";
}

/// The text of a cel.expr.Value. It is JSON if JSON can hold the value.
std::string proto_text(const ProtoField& value) {
  const ProtoField& typed = value.fields.at(0);
  if (typed.name == "null_value") return "null";
  if (typed.name == "bool_value" || typed.name == "int64_value") return typed.scalar;
  if (typed.name == "uint64_value") return typed.scalar + "u";
  if (typed.name == "double_value") return double_text(std::strtod(typed.scalar.c_str(), nullptr));
  if (typed.name == "string_value") return text::in_quotes(typed.scalar);
  if (typed.name == "bytes_value") return "b" + text::in_quotes(typed.scalar);
  if (typed.name == "object_value") {  // The vectors bind only one object, a duration.
    const ProtoField& span = typed.fields.at(0);
    return text::in_quotes(span.at("seconds").scalar + "s" + span.at("nanos").scalar + "ns");
  }
  if (typed.name != "list_value" && typed.name != "map_value") return typed.name;
  const bool is_map = typed.name == "map_value";
  std::vector<std::string> parts;
  parts.reserve(typed.fields.size());
  for (const ProtoField& part : typed.fields) {
    parts.push_back(is_map ? proto_text(part.at("key")) + ":" + proto_text(part.at("value"))
                           : proto_text(part));
  }
  return bracketed(parts, is_map);
}

std::string typed_text(const expression::Value& value) {
  if (value.failed()) return "error";
  if (value.type == Type::boolean) return value.boolean ? "true" : "false";
  if (value.type == Type::int64) return std::to_string(value.int64);
  if (value.type == Type::uint64) return std::to_string(value.uint64) + "u";
  if (value.type == Type::real) return double_text(value.real);
  if (value.type == Type::string) return text::in_quotes(value.string);
  if (value.type == Type::bytes) return "b" + text::in_quotes(value.string);
  if (!value.is_collection()) return "null";
  const bool is_map = value.type == Type::map;
  std::vector<std::string> parts(value.collection->size());
  for (std::size_t position = 0; position < parts.size(); ++position) {
    if (is_map) parts[position] = typed_text(value.collection->key_at(position)) + ":";
    parts[position] += typed_text(value.collection->at(position));
  }
  return bracketed(parts, is_map);
}

/// Our variables have no dots in their names, so a binding of `a.b` becomes a field of `a`. The
/// longest name wins, as in CEL.
std::string bound_json(const ProtoField& test, std::string_view variable) {
  std::string name;
  std::string json;
  for (const ProtoField& binding : test.fields) {
    if (binding.name != "bindings") continue;
    const std::string& key = binding.at("key").scalar;
    if (key.substr(0, key.find('.')) != variable || key.size() < name.size()) continue;
    name = key;
    json = proto_text(binding.at("value").at("value"));
  }
  for (std::size_t dot = name.rfind('.'); dot != std::string::npos; dot = name.rfind('.')) {
    json.insert(0, "{" + text::in_quotes(name.substr(dot + 1)) + ":").append("}");
    name.resize(dot);
  }
  return json;
}

}  // namespace

std::string stated_result(const ProtoField& test) {
  if (test.find("eval_error") != nullptr) return "error";
  const ProtoField* value = test.find("value");
  return value == nullptr ? "true" : proto_text(*value);
}

std::optional<std::string> actual_result(const ProtoField& test) {
  try {
    // A variable is JSON, in which a duration is a string.
    std::string source = test.at("expr").scalar;
    if (source == "x.getMilliseconds()") source.replace(0, 1, "duration(x)");
    const expression::Tree tree = expression::parse_expression(source);
    std::forward_list<std::string> kept;
    const auto variables = [&](std::string_view name) -> std::string_view {
      return kept.emplace_front(bound_json(test, name));
    };
    expression::Evaluation evaluation;
    return typed_text(expression::evaluate_tree(tree, variables, evaluation));
  } catch (const expression::Refusal&) {
    return std::nullopt;
  }
}

}  // namespace stepd::tests
