#include "plugins/http/response_pattern.hpp"

#include <functional>
#include <stepd/plugin.hpp>
#include <string>

#include "plugins/files/storable_json.hpp"

namespace http {
namespace {

using stepd::detail::JsonView;
using Test = std::function<bool(const JsonView&)>;
using FieldTest = std::function<bool(const std::string& name, const JsonView&)>;

/// Values are compared as texts, because services quote numbers at will.
[[nodiscard]] std::string plain_text(const JsonView& value) {
  return value.is_string() ? value.string() : std::string{value.text()};
}

[[nodiscard]] bool any_alternative(const JsonView& value, const Test& test) {
  if (!value.is_array()) return test(value);
  bool is_found = false;
  value.each_element([&](const JsonView& each) { is_found = is_found || test(each); });
  return is_found;
}

[[nodiscard]] bool all_fields(const JsonView& object, const FieldTest& test) {
  bool holds = object.is_object();
  if (!holds) return false;
  object.each_member([&](std::string_view name, const JsonView& value) {
    holds = holds && test(std::string{name}, value);
  });
  return holds;
}

[[nodiscard]] bool has_values(const JsonView& found, const JsonView& wanted) {
  if (wanted.is_array()) {
    return any_alternative(wanted, [&](const JsonView& each) { return has_values(found, each); });
  }
  if (found.is_array()) {
    return any_alternative(found, [&](const JsonView& each) { return has_values(each, wanted); });
  }
  if (!wanted.is_object()) return plain_text(found) == plain_text(wanted);
  return found.is_object() && all_fields(wanted, [&](const auto& name, const JsonView& part) {
           return !all_fields(found, [&](const auto& other, const JsonView& value) {
             return other != name || !has_values(value, part);
           });
         });
}

[[nodiscard]] bool is_among(const std::string& text, const JsonView& wanted) {
  return any_alternative(wanted, [&](const JsonView& each) { return plain_text(each) == text; });
}

}  // namespace

bool matches_pattern(const Incoming& incoming, const stepd::JsonText& pattern) {
  return all_fields(JsonView{pattern.text()}, [&](const auto& part, const JsonView& wanted) {
    if (part == "status") return is_among(std::to_string(incoming.head.status), wanted);
    if (part == "headers") {
      return all_fields(wanted, [&](const auto& name, const JsonView& value) {
        return is_among(header_value(incoming.head.headers, name), value);
      });
    }
    if (part == "body") {
      return any_alternative(wanted, [&](const JsonView& text) {
        return incoming.body.find(plain_text(text)) != std::string::npos;
      });
    }
    const auto json = files::storable_json(incoming.body);
    return json && has_values(JsonView{json->text()}, wanted);
  });
}

}  // namespace http
