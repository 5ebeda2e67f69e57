#include "host/features/json_body.hpp"

#include <boost/json.hpp>
#include <boost/uuid/random_generator.hpp>
#include <boost/uuid/uuid_io.hpp>

#include "base/http/text.hpp"
#include "base/json/json_check.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_pointer.hpp"
#include "base/json/json_value.hpp"
#include "base/schema/schema.hpp"
#include "host/features/job_refused.hpp"
#include "host/features/values/large_bodies.hpp"
#include "model/definition.hpp"
#include "model/message.hpp"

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

}  // namespace

std::string_view body_text(const Scope& scope, Request& request, BodyLimit limit) {
  if (const auto large = large_body_max(scope.settings, request.operation)) {
    return request.body.all(*large);
  }
  if (limit == BodyLimit::job) return request.body.all(scope.settings.document_bytes_max);
  if (limit == BodyLimit::ignored) return request.body.all(1024);
  std::size_t field_bytes_max = scope.settings.limits.inline_output_max();
  if (limit == BodyLimit::message) field_bytes_max = engine::message_limits::body_bytes_max;
  if (limit == BodyLimit::transaction) field_bytes_max = engine::transaction_output_bytes_max;
  if (limit == BodyLimit::step_types) field_bytes_max = std::size_t{4} << 20U;
  return request.body.all(field_bytes_max + other_fields_bytes_max);
}

void require_object(const Scope& scope, std::string_view body) {
  if (body.empty()) return;
  if (const auto fault = text::find_fault(body, scope.settings.limits.json_depth_max)) {
    invalid(fault->code, fault->pointer, fault->message);
  }
  if (text::JsonCursor(body).kind() != text::JsonCursor::Kind::object) {
    invalid("wrong_type", "", "the body must be an object");
  }
}

void check_body(std::string_view body, const boost::json::value& schema,
                const std::vector<std::string_view>& unchecked) {
  boost::json::value value = text::value_of(body.empty() ? "{}" : body);
  leave_out_nulls(value.get_object());
  for (const std::string_view name : unchecked) value.get_object().erase(name);
  for (const auto& field : schema.at("properties").as_object()) {
    // The only reference that the table leaves unresolved is that to the schema of a job.
    if (field.value().as_object().contains("$ref")) value.get_object().erase(field.key());
  }
  text::SchemaVerdict verdict = text::check_and_complete(value, schema, {});
  if (verdict.problems.empty()) return;
  for (text::Problem& problem : verdict.problems) {
    problem.code = code_of(problem);
  }
  throw Refusal(job_refused(std::move(verdict.problems)));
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

std::string narrowing_name(const Scope& scope, std::string_view field,
                           std::optional<std::string> value) {
  if (value == "")
    invalid("wrong_value", "/" + std::string(field), "is empty: give a value, or omit it");
  return checked_name(scope, field, std::move(value));
}

std::string required_text(std::string_view field, std::optional<std::string> value,
                          std::size_t bytes_max) {
  if (!value || value->empty()) {
    invalid("missing_member", text::pointer_to("", field), "is required and must not be empty");
  }
  return checked_text(field, std::move(value), bytes_max);
}

std::string required_name(const Scope& scope, std::string_view field,
                          std::optional<std::string> value) {
  return required_text(field, std::move(value), scope.settings.limits.name_bytes_max);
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
