#include "base/cel/evaluation.hpp"

#include <utility>

namespace stepd::expression {

Value Evaluation::variable(std::string_view name, std::string_view json) {
  Document& document = documents_.emplace_front(*this, name, json);
  return document.value_at({.document = &document, .offset = document.start()});
}

Value Evaluation::keep(std::string string) {
  return string_value(strings_.emplace_front(std::move(string)));
}

Value Evaluation::built(std::string string) {
  charge(string.size());
  return keep(std::move(string));
}

Value Evaluation::collection(Type type) { return collection(type, {}); }

Value Evaluation::collection(Type type, const JsonOrigin& origin) {
  Value value{.type = type};
  value.collection = &collections_.emplace_front(*this, type, origin);
  return value;
}

Value Evaluation::fail(std::string_view format, const Value& first, const Value& second) {
  Value value{.type = Type::failure};
  value.failure = &failures_.emplace_front(Failure{format, first, second});
  return value;
}

const Regex& Evaluation::regex(std::string_view pattern) {
  charge(pattern.size());
  return regexes_.try_emplace(pattern, pattern, budget_).first->second;
}

}  // namespace stepd::expression
