#include "host/features/request.hpp"

#include <algorithm>
#include <boost/json.hpp>
#include <charconv>
#include <utility>

#include "base/encoding/url.hpp"
#include "base/http/problem.hpp"
#include "base/json/json_value.hpp"
#include "base/text/spelling.hpp"

namespace stepd::http {
namespace {

[[noreturn]] void bad_parameter(std::string detail) {
  refuse(400, "bad_parameter", std::move(detail));
}

std::optional<std::uint64_t> whole_number(std::string_view text) {
  std::uint64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  const bool is_whole = error == std::errc() && end == text.data() + text.size();
  return is_whole ? std::optional(value) : std::nullopt;
}

/// Why a parameter is not what its schema says, to be put behind it; empty when it is.
std::string what_is_wrong(const std::string& value, std::string_view type,
                          const boost::json::object& schema) {
  if (type == "boolean" && value != "true" && value != "false") return "; it must be true or false";
  if (const boost::json::value* words = schema.if_contains("enum")) {
    std::vector<std::string_view> known;
    for (const boost::json::value& word : words->get_array()) known.emplace_back(word.get_string());
    if (std::ranges::count(known, value) > 0) return {};
    return ", none of " + text::listed(known);
  }
  if (type != "integer") return {};
  const auto number = whole_number(value);
  if (!number) return ", not a whole number";
  const boost::json::value* least = schema.if_contains("minimum");
  const boost::json::value* most = schema.if_contains("maximum");
  if (least == nullptr || most == nullptr) return {};
  const bool fits =
      *number >= least->to_number<std::uint64_t>() && *number <= most->to_number<std::uint64_t>();
  return fits ? "" : "; it is " + text::text_of(*least) + " to " + text::text_of(*most);
}

}  // namespace

std::string percent_decoded(std::string_view text) {
  std::optional<std::string> out = text::percent_decoded(text);
  if (!out) bad_parameter("the request target is not percent-encoded properly");
  if (out->contains('\0')) bad_parameter("the request target holds a NUL byte");
  return *std::move(out);
}

std::string form_decoded(std::string_view text) {
  std::string spaced(text);
  std::ranges::replace(spaced, '+', ' ');
  return percent_decoded(spaced);
}

Query::Query(std::string_view text, const operations::Operation& operation)
    : operation_(operation) {
  constexpr std::size_t parameters_max = 100;
  while (!text.empty()) {
    const auto [name, value] = text::take_query_field(text);
    // The clients add this name, so that an older stepd refuses their requests (A15).
    if (!value && (name.empty() || name == "needs_stepd_1.5")) continue;
    if (given_.size() == parameters_max) bad_parameter("more than 100 parameters");
    take({form_decoded(name), form_decoded(value.value_or(""))});
  }
  for (const operations::Member& member : operation.members) {
    const bool needed = member.required && member.place == operations::Member::Place::query;
    if (needed && !one(member.name)) bad_parameter("the parameter " + member.name + " is needed");
  }
}

void Query::take(Parameter parameter) {
  const operations::Member* known = operation_.find(parameter.name);
  if (known == nullptr || known->place != operations::Member::Place::query) {
    bad_parameter("there is no parameter \"" + parameter.name +
                  "\" here (see: GET /v1/openapi.json)");
  }
  const bool is_list = known->type() == "array";
  if (!is_list && one(parameter.name)) {
    bad_parameter("the parameter " + parameter.name + " stands there twice");
  }
  const boost::json::object& schema =
      is_list ? known->schema.at("items").get_object() : known->schema;
  const std::string wrong = what_is_wrong(parameter.value, known->type(), schema);
  if (!wrong.empty()) {
    bad_parameter("the parameter " + parameter.name + " is \"" + parameter.value + "\"" + wrong);
  }
  given_.push_back(std::move(parameter));
}

std::vector<std::string> Query::all(std::string_view name) const {
  std::vector<std::string> values;
  for (const Parameter& each : given_) {
    if (each.name == name) values.push_back(each.value);
  }
  return values;
}

std::optional<std::string> Query::one(std::string_view name) const {
  const auto found = std::ranges::find(given_, name, &Parameter::name);
  return found == given_.end() ? std::nullopt : std::optional(found->value);
}

std::optional<std::uint64_t> Query::number(std::string_view name) const {
  if (const auto text = one(name)) return whole_number(*text);
  const operations::Member* known = operation_.find(name);
  const boost::json::value* usual =
      known == nullptr ? nullptr : known->schema.if_contains("default");
  return usual == nullptr ? std::nullopt : std::optional(usual->to_number<std::uint64_t>());
}

std::optional<bool> Query::truth(std::string_view name) const {
  const auto text = one(name);
  return text ? std::optional(*text == "true") : std::nullopt;
}

}  // namespace stepd::http
