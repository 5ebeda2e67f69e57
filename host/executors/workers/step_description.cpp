#include "host/executors/workers/step_description.hpp"

#include <algorithm>
#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <stdexcept>
#include <utility>

#include "base/encoding/utf8.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_value.hpp"
#include "base/schema/schema.hpp"
#include "host/core/definition/type_settings.hpp"
#include "host/executors/plugin_process/description.hpp"

namespace stepd::workers {
namespace {

constexpr std::size_t described_name_bytes_max = 200;
constexpr std::int64_t described_ms_max = std::int64_t{365} * 24 * 3600 * 1000;
constexpr std::chrono::seconds short_call_timeout{30};
constexpr std::chrono::seconds untimed_call_outage{30};

/// The fields of an object in a description. Null counts as absent, and unknown fields are ignored.
/// A field of the wrong type throws InvalidType.
class DescribedFields {
 public:
  /// `owner` names the object in messages.
  DescribedFields(const boost::json::value& value, std::string owner)
      : fields_(value.if_object()), owner_(std::move(owner)) {
    if (fields_ == nullptr) throw InvalidType("describes " + owner_ + ", which is not an object");
  }

  [[nodiscard]] const boost::json::value* find(std::string_view name) const {
    const auto* value = fields_->if_contains(name);
    return value == nullptr || value->is_null() ? nullptr : value;
  }
  [[nodiscard]] bool flag(std::string_view name) const {
    const auto* value = find(name);
    if (value != nullptr && !value->is_bool()) reject(name, "true or false");
    return value != nullptr && value->get_bool();
  }
  [[nodiscard]] std::string string(std::string_view name) const {
    const auto* value = find(name);
    if (value != nullptr && !value->is_string()) reject(name, "a string");
    return value != nullptr ? std::string(value->get_string()) : std::string();
  }
  [[nodiscard]] text::JsonText schema(std::string_view name, const char* otherwise) const {
    const auto* value = find(name);
    if (value == nullptr) return text::JsonText(otherwise);
    // A worker or step server checks its arguments itself, with its own regular expressions.
    boost::json::value schema = *value;
    text::drop_unusable_patterns(schema);
    return text::JsonText(boost::json::serialize(schema));
  }
  [[nodiscard]] std::optional<std::int64_t> integer(std::string_view name, std::int64_t min,
                                                    std::int64_t max) const {
    const auto* value = find(name);
    if (value == nullptr) return std::nullopt;
    const auto* number = value->if_int64();
    if (number == nullptr || *number < min || *number > max) {
      reject(name, "an integer from " + std::to_string(min) + " to " + std::to_string(max));
    }
    return *number;
  }
  [[nodiscard]] std::optional<engine::Duration> duration(std::string_view name,
                                                         std::int64_t min) const {
    const auto count = integer(name, min, described_ms_max);
    if (!count) return std::nullopt;
    return std::chrono::milliseconds(*count);
  }
  /// Rounded to thousandths, as the plugin ABI has it.
  [[nodiscard]] std::optional<double> factor(std::string_view name, int min, int max) const {
    const auto* value = find(name);
    if (value == nullptr) return std::nullopt;
    const double number = value->is_number() ? value->to_number<double>() : -1.0;
    if (number < min || number > max) {
      reject(name, "a number from " + std::to_string(min) + " to " + std::to_string(max));
    }
    return std::round(number * 1000) / 1000;
  }
  /// A boolean, or one argument with its values: {"method": ["GET"]}.
  [[nodiscard]] std::optional<engine::ReadOnly> read_only(std::string_view name) const {
    const auto* value = find(name);
    if (value == nullptr || *value == false) return std::nullopt;
    engine::ReadOnly declared;
    if (*value == true) return declared;
    const std::string expected = "true, false or one argument with a list of strings";
    const auto* object = value->if_object();
    if (object == nullptr || object->size() != 1) reject(name, expected);
    declared.argument = std::string_view(object->begin()->key());
    const auto* values = object->begin()->value().if_array();
    if (values == nullptr || declared.argument.empty()) reject(name, expected);
    for (const boost::json::value& each : *values) {
      if (!each.is_string()) reject(name, expected);
      declared.values.emplace_back(std::string_view(each.get_string()));
    }
    return declared;
  }

 private:
  [[noreturn]] void reject(std::string_view name, const std::string& expected) const {
    throw InvalidType("describes " + owner_ + ", whose " + std::string(name) + " is not " +
                      expected);
  }

  const boost::json::object* fields_;
  std::string owner_;
};

engine::RetryOverrides described_retry(const DescribedFields& fields) {
  engine::RetryOverrides retry;
  if (const auto attempts = fields.integer("attempts_max", 1, 1'000'000)) {
    retry.attempts_max = static_cast<std::uint32_t>(*attempts);
  }
  retry.initial = fields.duration("initial_ms", 0);
  retry.max = fields.duration("max_ms", 0);
  retry.multiplier = fields.factor("multiplier", 1, 1000);
  retry.jitter = fields.factor("jitter", 0, 1);
  return retry;
}

std::string type_in_words(std::string_view name) {
  return "the step type " + text::in_quotes(text::readable(name, described_name_bytes_max));
}

/// Reads the fields that a step server does not have.
void add_worker_fields(engine::StepType& type, const DescribedFields& fields) {
  constexpr std::int64_t version_max = std::numeric_limits<std::uint32_t>::max();
  type.version = static_cast<std::uint32_t>(fields.integer("version", 1, version_max).value_or(1));
  type.accepts_from = static_cast<std::uint32_t>(
      fields.integer("accepts_from", 1, type.version).value_or(type.version));
  type.compensate_timeout =
      fields.duration("compensate_timeout_ms", 0).value_or(type.compensate_timeout);
  if (const auto outage = fields.duration("outage_ms", 0))
    type.outage = std::max<engine::Duration>(*outage, std::chrono::milliseconds(1));
  if (const auto timeout = fields.duration("request_timeout_ms", 1)) {
    type.connector =
        engine::Connector{.timeout = *timeout, .has_barrier = fields.flag("has_barrier")};
  }
  if (const auto* retry = fields.find("compensate_retry")) {
    type.compensate_retry = described_retry(
        DescribedFields(*retry, "the compensate_retry of " + type_in_words(type.name)));
  }
}

/// Only `stepd worker` sends `settings`.
void add_declarations(engine::StepType& type, const DescribedFields& fields) try {
  if (const auto* settings = fields.find("settings"))
    return engine::declare_settings(type, *settings);
  boost::json::object settings;
  for (const char* name : {"limit", "queue", "job", "method"}) {
    if (const auto* value = fields.find(name)) settings[name] = *value;
  }
  if (settings.empty()) return;
  settings.emplace("job", boost::json::object());
  engine::declare_settings(type, settings);
} catch (const engine::BadSetting& error) {
  throw InvalidType(error.what());
}

/// Throws InvalidType.
engine::StepType described_type(std::string_view name, const DescribedFields& fields,
                                bool is_of_worker) {
  const auto heartbeat = is_of_worker ? fields.duration("heartbeat_ms", 1) : std::nullopt;
  engine::StepType type{.name = std::string(name)};
  type.kind = fields.flag("compensate") ? engine::StepKind::saga : engine::StepKind::plain;
  type.offers_probe = fields.flag("probe");
  type.not_repeatable = fields.flag("not_repeatable");
  type.read_only = fields.read_only("read_only");
  type.is_function = fields.flag("workflow");
  type.heartbeat = heartbeat.value_or(engine::Duration{});
  const auto timeout = fields.duration("timeout_ms", is_of_worker ? 0 : 1);
  type.timeout = timeout.value_or(engine::Duration{});
  const bool is_untimed = !timeout && !heartbeat;
  // A step server's call is one request, and a function's turn only computes.
  if (is_untimed && (!is_of_worker || type.is_function)) type.timeout = short_call_timeout;
  if (type.kind == engine::StepKind::saga) type.compensate_timeout = type.timeout;
  type.title = fields.string("title");
  type.description = fields.string("description");
  type.args_schema = fields.schema("args_schema", R"({"type":"object"})");
  type.output_schema = fields.schema("output_schema", "{}");
  if (const auto* retry = fields.find("retry")) {
    type.retry =
        described_retry(DescribedFields(*retry, "the retry policy of " + type_in_words(name)));
  }
  if (is_of_worker) add_worker_fields(type, fields);
  // The same checks as for the step types of a plugin.
  const auto checked = contained::checked_again({"described", {}, {}, {type}});
  if (const auto* bad = std::get_if<plugin::BadDescription>(&checked)) throw InvalidType(bad->fact);
  if (is_untimed) type.untimed_outage = untimed_call_outage;
  return type;
}

/// Throws InvalidType.
engine::StepType read_server_type(const std::string& server, std::string_view name,
                                  const boost::json::value& value) {
  if (!name.starts_with(server + ".")) {
    throw InvalidType("describes " + type_in_words(name) +
                      ", but may only serve types that begin with \"" + server + ".\"");
  }
  const DescribedFields fields(value, type_in_words(name));
  if (fields.flag("workflow")) {
    throw InvalidType("describes " + type_in_words(name) +
                      " as a workflow function, which only a worker or a plugin can run");
  }
  engine::StepType type = described_type(name, fields, false);
  add_declarations(type, fields);
  return type;
}

}  // namespace

engine::StepType read_worker_type(std::string_view name, const boost::json::value& value) {
  const DescribedFields fields(value, type_in_words(name));
  engine::StepType type = described_type(name, fields, true);
  add_declarations(type, fields);
  return type;
}

plugin::ServerDescription read_description(const std::string& server, std::string_view answer) {
  const std::string subject = "step server " + server + " ";
  boost::json::parse_options options;
  options.max_depth = description_depth_max;
  boost::system::error_code ignored;
  const boost::json::value document = boost::json::parse(answer, ignored, {}, options);
  const auto* steps = document.is_object() ? document.get_object().if_contains("steps") : nullptr;
  if (steps == nullptr || !steps->is_object()) {
    return {.problem = subject + "answers describe without an object \"steps\"; check its url"};
  }
  if (steps->get_object().size() > described_types_max) {
    return {.problem = subject + "describes more than " + std::to_string(described_types_max) +
                       " step types; divide them among several servers"};
  }
  plugin::ServerDescription description;
  std::size_t invalid = 0;
  for (const auto& [name, value] : steps->get_object()) {
    try {
      description.types.push_back(read_server_type(server, name, value));
    } catch (const InvalidType& error) {
      if (++invalid == 1) description.problem = error.what();
    }
  }
  if (invalid == 0) return description;
  const std::string more = invalid == 1 ? "" : " and " + std::to_string(invalid - 1) + " more";
  description.problem = subject + description.problem + "; correct this type" + more +
                        ", which stepd omits until then";
  return description;
}

}  // namespace stepd::workers
