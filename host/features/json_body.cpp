#include "host/features/json_body.hpp"

#include <boost/json.hpp>
#include <boost/uuid/random_generator.hpp>
#include <boost/uuid/uuid_io.hpp>
#include <charconv>

#include "base/http/text.hpp"
#include "base/json/json_check.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_pointer.hpp"
#include "base/json/json_value.hpp"
#include "base/schema/schema.hpp"
#include "host/features/job_refused.hpp"

namespace stepd::http {

void invalid(std::string code, std::string pointer, std::string message) {
  throw Refusal(job_refused({{std::move(code), std::move(pointer), std::move(message)}}));
}

namespace {

void leave_out_nulls(boost::json::object& members) {
  for (auto member = members.begin(); member != members.end();) {
    member = member->value().is_null() ? members.erase(member) : std::next(member);
  }
}

/// Programs know these by other words than a schema has.
std::string code_of(const text::Problem& problem) {
  if (problem.code == "not_allowed") return "wrong_value";
  if (problem.code != "wrong_size") return problem.code;
  return problem.pointer == "/filter/state" ? "wrong_value" : "missing_member";
}

std::string not_empty(std::string_view field, std::string value) {
  if (value.empty()) {
    invalid("missing_member", text::pointer_to("", field), "is required and must not be empty");
  }
  return value;
}

}  // namespace

JsonBody::JsonBody(std::string_view text, const engine::Limits& limits)
    : text_(text), limits_(limits) {
  if (text.empty()) return;
  if (const auto fault = text::find_fault(text, limits.json_depth_max)) {
    invalid(fault->code, fault->pointer, fault->message);
  }
  text::JsonCursor cursor(text);
  if (cursor.kind() != text::JsonCursor::Kind::object) {
    invalid("wrong_type", "", "the body must be an object");
  }
}

void JsonBody::check(const boost::json::value& schema,
                     const std::vector<std::string_view>& also) const {
  boost::json::value value = text::value_of(text_.empty() ? "{}" : text_);
  leave_out_nulls(value.get_object());
  for (const std::string_view name : also) value.get_object().erase(name);
  text::SchemaVerdict verdict = text::check_and_complete(value, schema, {});
  if (verdict.problems.empty()) return;
  for (text::Problem& problem : verdict.problems) {
    problem.code = code_of(problem);
  }
  throw Refusal(job_refused(std::move(verdict.problems)));
}

std::string JsonBody::text(std::string_view name, std::size_t bytes_max) const {
  const std::string_view value = member(name);
  if (value.empty() || value == "null") return {};
  return checked_text(name, text::unquoted(value), bytes_max);
}

std::string JsonBody::needed(std::string_view member, std::size_t bytes_max) const {
  return not_empty(member, text(member, bytes_max));
}

text::JsonText JsonBody::json(std::string_view name, std::size_t bytes_max) const {
  return checked_json(name, member(name), bytes_max);
}

std::optional<std::int64_t> JsonBody::whole_number(std::string_view name) const {
  const std::string_view value = member(name);
  if (value.empty() || value == "null") return std::nullopt;
  std::int64_t number = 0;
  const auto [end, error] = std::from_chars(value.data(), value.data() + value.size(), number);
  if (error != std::errc() || end != value.data() + value.size()) {
    invalid("wrong_type", text::pointer_to("", name), "must be a whole number");
  }
  return number;
}

std::string_view JsonBody::member(std::string_view name) const {
  return text_.empty() ? text_ : text::child(text_, name);
}

JsonBody json_body_of(const Scope& scope, Request& request) {
  return json_body_of(scope, request, scope.settings.limits.output_bytes_max);
}

JsonBody json_body_of(const Scope& scope, Request& request, std::size_t member_bytes_max) {
  constexpr std::size_t other_members_bytes_max = 64 * 1024;
  JsonBody body(request.body.all(member_bytes_max + other_members_bytes_max),
                scope.settings.limits);
  body.check(request.operation.body);
  return body;
}

std::string checked_text(std::string_view field, std::optional<std::string> value,
                         std::size_t bytes_max) {
  if (value && value->size() > bytes_max) {
    invalid("too_long", text::pointer_to("", field),
            "has " + std::to_string(value->size()) + " bytes; at most " +
                std::to_string(bytes_max) + " are taken");
  }
  return std::move(value).value_or("");
}

std::string checked_name(const Scope& scope, std::string_view field,
                         std::optional<std::string> value) {
  return checked_text(field, std::move(value), scope.settings.limits.name_bytes_max);
}

std::string required_text(std::string_view field, std::optional<std::string> value,
                          std::size_t bytes_max) {
  return not_empty(field, checked_text(field, std::move(value), bytes_max));
}

std::string required_name(const Scope& scope, std::string_view field,
                          std::optional<std::string> value) {
  return not_empty(field, checked_name(scope, field, std::move(value)));
}

text::JsonText checked_json(std::string_view field, std::string_view json, std::size_t bytes_max) {
  if (json.size() > bytes_max) {
    invalid("too_large", text::pointer_to("", field),
            "has " + std::to_string(json.size()) + " bytes; at most " + std::to_string(bytes_max) +
                " are kept");
  }
  return text::JsonText(text::without_blanks(json));
}

std::string fresh_id() { return boost::uuids::to_string(boost::uuids::random_generator()()); }

}  // namespace stepd::http
