#include "host/executors/plugin_loader/plugin_description.hpp"

#include <algorithm>
#include <boost/json.hpp>
#include <chrono>
#include <cstddef>
#include <limits>
#include <set>
#include <stdexcept>
#include <string_view>

#include "base/encoding/utf8.hpp"
#include "base/json/json_pointer.hpp"
#include "base/schema/schema.hpp"
#include "host/core/definition/message_check.hpp"
#include "host/core/definition/type_settings.hpp"

namespace stepd::plugin {
namespace {

constexpr std::uint32_t steps_max = 1000;
constexpr std::uint32_t hears_max = 1000;           // types of messages, by one step type
constexpr std::uint32_t read_only_values_max = 16;  // each job keeps them with each step
constexpr std::size_t name_bytes_max = 200;
constexpr std::size_t prose_bytes_max = 16U << 10U;
constexpr std::size_t schema_bytes_max = 1U << 20U;
constexpr std::size_t schema_depth_max = 100;
constexpr std::int64_t milliseconds_max = std::int64_t{100} * 365 * 24 * 3600 * 1000;
// More than this many attempts is no end.
constexpr std::uint32_t attempts_max_max = 1'000'000;

/// Leaves the check at the first thing that is wrong; never leaves this file.
struct Unfit : std::runtime_error {
  using std::runtime_error::runtime_error;
};

std::string in_quotes(std::string_view text) {
  return "\"" + text::readable(text, name_bytes_max) + "\"";
}

std::string text_of(stepd_str text, std::string_view what, std::size_t bytes_max) {
  if (text.len == 0) return {};
  if (text.ptr == nullptr) throw Unfit(std::string(what) + " has a length but no bytes");
  if (text.len > bytes_max) {
    throw Unfit(std::string(what) + " has " + std::to_string(text.len) + " bytes; at most " +
                std::to_string(bytes_max) + " are allowed");
  }
  std::string copy(text.ptr, text.len);
  if (text::utf8_prefix(copy) != copy.size()) throw Unfit(std::string(what) + " is not UTF-8");
  return copy;
}

text::JsonText schema_of(stepd_str text, std::string_view what) {
  std::string schema = text_of(text, what, schema_bytes_max);
  if (schema.empty()) return {};
  boost::json::parse_options options;
  options.max_depth = schema_depth_max;
  boost::system::error_code error;
  const auto value = boost::json::parse(schema, error, {}, options);
  if (error) throw Unfit(std::string(what) + " is not JSON: " + error.message());
  if (!value.is_object()) throw Unfit(std::string(what) + " is not a JSON object");
  if (const auto unchecked = text::unsupported_keywords(value); !unchecked.empty()) {
    throw Unfit(std::string(what) + " uses the keyword " + in_quotes(unchecked.front()) +
                ", which this stepd does not check");
  }
  if (const std::string unusable = text::unusable_pattern(value); !unusable.empty()) {
    throw Unfit(std::string(what) + " has a pattern that cannot be checked, " + unusable);
  }
  return text::JsonText(std::move(schema));
}

engine::Duration span_of(std::int64_t milliseconds, std::string_view what) {
  if (milliseconds < 0 || milliseconds > milliseconds_max) {
    throw Unfit(std::string(what) + " is " + std::to_string(milliseconds) +
                " ms; it must lie between 0 and 100 years");
  }
  return std::chrono::milliseconds(milliseconds);
}

std::optional<double> thousandths(std::int32_t value, std::int32_t least, std::int32_t most,
                                  std::string_view what) {
  if (value == -1) return std::nullopt;
  if (value < least || value > most) {
    throw Unfit(std::string(what) + " is " + std::to_string(value) + "; it must lie between " +
                std::to_string(least) + " and " + std::to_string(most) + ", or be -1 for not set");
  }
  return value / 1000.0;
}

engine::RetryOverrides retry_of(const stepd_retry_policy* policy, const std::string& what) {
  engine::RetryOverrides retry;
  if (policy == nullptr) return retry;
  if (!STEPD_HAS(policy, jitter_permille))
    throw Unfit(what + " has a struct_size that is too small");
  if (policy->attempts_max > attempts_max_max) {
    throw Unfit(what + " allows " + std::to_string(policy->attempts_max) + " attempts; at most " +
                std::to_string(attempts_max_max) + " count as an end");
  }
  if (policy->attempts_max != 0) retry.attempts_max = policy->attempts_max;
  if (policy->initial_ms != -1) retry.initial = span_of(policy->initial_ms, what + "'s initial_ms");
  if (policy->max_ms != -1) retry.max = span_of(policy->max_ms, what + "'s max_ms");
  if (retry.initial && retry.max && *retry.max < *retry.initial) {
    throw Unfit(what + "'s max_ms is less than its initial_ms");
  }
  retry.multiplier =
      thousandths(policy->multiplier_milli, 1000, 1'000'000, what + "'s multiplier_milli");
  retry.jitter = thousandths(policy->jitter_permille, 0, 1000, what + "'s jitter_permille");
  return retry;
}

engine::StepKind kind_of(const stepd_step& step, const std::string& name) {
  if (step.kind != STEPD_KIND_PLAIN && step.kind != STEPD_KIND_SAGA) {
    throw Unfit(name + " is of the kind " + std::to_string(step.kind) +
                ", which this stepd does not know");
  }
  const bool saga = step.kind == STEPD_KIND_SAGA;
  if (step.execute == nullptr) throw Unfit(name + " has no execute");
  if (saga && !STEPD_HAS_FUNCTION(&step, compensate)) {
    throw Unfit(name + " is a saga step without compensate");
  }
  if (!saga && STEPD_HAS_FUNCTION(&step, compensate)) {
    throw Unfit(name + " has a compensate but is no saga step: give it STEPD_KIND_SAGA");
  }
  return saga ? engine::StepKind::saga : engine::StepKind::plain;
}

void take_versions(const stepd_step& step, const std::string& name, engine::StepType& type) {
  if (step.version == 0) throw Unfit(name + " has the version 0; versions begin at 1");
  if (step.accepts_from == 0 || step.accepts_from > step.version) {
    throw Unfit(name + " accepts steps from version " + std::to_string(step.accepts_from) +
                "; it must lie between 1 and its own version " + std::to_string(step.version));
  }
  type.version = step.version;
  type.accepts_from = step.accepts_from;
}

/// `what` hears them: "its step type site.mailer hears site.send_mail".
void take_flags(std::uint32_t flags, const std::string& what, engine::Hears& hears) {
  constexpr std::uint32_t known =
      STEPD_HEARS_STARTS | STEPD_HEARS_JOINS | STEPD_HEARS_RESTARTS | STEPD_HEARS_ONLY_THERE;
  if ((flags & ~known) != 0) {
    throw Unfit(what + " with the flags " + std::to_string(flags) +
                ", which this stepd does not know");
  }
  hears.starts = (flags & STEPD_HEARS_STARTS) != 0;
  hears.joins = (flags & STEPD_HEARS_JOINS) != 0;
  hears.restarts = (flags & STEPD_HEARS_RESTARTS) != 0;
  hears.only_there = (flags & STEPD_HEARS_ONLY_THERE) != 0;
  if (!hears.starts && !hears.joins) {
    throw Unfit(what +
                " and neither begins an instance with it nor hands it to one: give it "
                "STEPD_HEARS_STARTS or STEPD_HEARS_JOINS");
  }
  if (hears.restarts && !hears.starts) {
    throw Unfit(what +
                " to begin another instance and not the first: give it "
                "STEPD_HEARS_STARTS, too");
  }
  if (hears.only_there && hears.starts) {
    throw Unfit(what +
                " to begin an instance, and only where there is one: take "
                "STEPD_HEARS_STARTS or STEPD_HEARS_ONLY_THERE away");
  }
}

std::string pointer_of(stepd_str text, const std::string& what) {
  std::string pointer = text_of(text, what, name_bytes_max);
  if (!text::pointer_tokens(pointer)) {
    throw Unfit(what + " is " + in_quotes(pointer) +
                ", no JSON pointer (RFC 6901): write \"/order\", say");
  }
  return pointer;
}

engine::Hears hears_of(const stepd_hears* heard, bool message_saga, const std::string& name) {
  if (heard == nullptr) throw Unfit(name + " hears something that is NULL");
  if (!STEPD_HAS(heard, observed_in)) {
    throw Unfit(name + " hears something with a struct_size that is too small");
  }
  engine::Hears hears;
  hears.type = text_of(heard->type, name + "'s type of messages",
                       engine::fault_of({}).size() + name_bytes_max);
  const std::string what = name + " hears " + hears.type;
  if (!engine::is_message_type(hears.type)) {
    throw Unfit(name + " hears " + in_quotes(hears.type) +
                "; a type of messages is lower case words with dots between them, such as "
                "site.register_user");
  }
  hears.named_by = pointer_of(heard->named_by, what + " with a named_by that");
  hears.observed_in = pointer_of(heard->observed_in, what + " with an observed_in that");
  if (message_saga) {
    take_flags(heard->flags, what, hears);
    if (!hears.observed_in.empty() && (hears.named_by.empty() || hears.starts)) {
      throw Unfit(what +
                  " for instances whose state has a value of it: say with named_by which, and "
                  "begin none with it");
    }
  } else if (heard->flags != 0 || !hears.named_by.empty() || !hears.observed_in.empty()) {
    throw Unfit(
        what +
        " as only a message saga can: set is_message_saga, or leave its flags 0 and its pointers "
        "absent");
  }
  hears.body = schema_of(heard->body_schema, what + " with a body_schema that");
  return hears;
}

/// What is recorded of a message saga's call is recorded with its outcome or not at all, so there
/// is nothing to undo and nothing in doubt.
void require_message_saga(const StepModule& module, const std::string& name) {
  const std::vector<engine::Hears>& all = module.type.hears;
  if (module.type.kind == engine::StepKind::saga) {
    throw Unfit(name +
                " is a message saga and a saga step: give it STEPD_KIND_PLAIN, and publish "
                "what is to undo something");
  }
  if (module.type.offers_probe || module.type.not_repeatable) {
    throw Unfit(name +
                " is a message saga, whose calls are never in doubt: take its probe and its "
                "not_repeatable away");
  }
  if (std::none_of(all.begin(), all.end(), [](const auto& hears) { return hears.starts; })) {
    throw Unfit(name +
                " is a message saga that no message begins: give one of those it hears "
                "STEPD_HEARS_STARTS");
  }
}

void take_messages(const stepd_step& step, const std::string& name, StepModule& module) {
  if (!STEPD_HAS(&step, hears)) return;
  const std::string count =
      name + " hears " + std::to_string(step.hears_count) + " types of messages";
  if (step.hears_count > hears_max) {
    throw Unfit(count + "; at most " + std::to_string(hears_max) + " are allowed");
  }
  if (step.hears_count != 0 && step.hears == nullptr) throw Unfit(count + " and names none");
  module.type.message_saga = step.is_message_saga != 0;
  std::set<std::string> types;
  for (std::uint32_t index = 0; index < step.hears_count; ++index) {
    engine::Hears hears = hears_of(step.hears[index], module.type.message_saga, name);
    if (!types.insert(hears.type).second) {
      throw Unfit(name + " hears " + hears.type + " twice: put into one what is to come of it");
    }
    module.type.hears.push_back(std::move(hears));
  }
  if (module.type.message_saga) require_message_saga(module, name);
}

std::optional<engine::ReadOnly> read_only_of(const stepd_step& step, const std::string& name) {
  // NOLINTNEXTLINE(bugprone-sizeof-expression): the size of the pointer field is meant
  if (!STEPD_HAS(&step, read_only_values)) return std::nullopt;
  engine::ReadOnly read_only{
      text_of(step.read_only_argument, name + "'s read_only_argument", name_bytes_max)};
  const std::uint32_t count = step.read_only_value_count;
  if (read_only.argument.empty()) {
    if (count != 0) throw Unfit(name + " is read-only for values of an argument without a name");
    return step.read_only != 0 ? std::optional(read_only) : std::nullopt;
  }
  if (step.read_only == 0) throw Unfit(name + " has a read_only_argument: set read_only, too");
  if (count == 0 || count > read_only_values_max || step.read_only_values == nullptr) {
    throw Unfit(name + " is read-only for values of " + in_quotes(read_only.argument) +
                ": list between 1 and " + std::to_string(read_only_values_max) + " of them");
  }
  for (std::uint32_t index = 0; index < count; ++index) {
    read_only.values.push_back(
        text_of(step.read_only_values[index], name + "'s read-only value", name_bytes_max));
  }
  return read_only;
}

std::optional<engine::Connector> connector_of(const stepd_step& step, const std::string& name) {
  if (!STEPD_HAS(&step, request_flags) || step.request_timeout_ms == 0) return std::nullopt;
  if (step.is_workflow != 0 || step.is_message_saga != 0) {
    throw Unfit(name + " is a workflow function or message saga, and cannot declare requests: " +
                "send them from a step");
  }
  return engine::Connector{
      .timeout = span_of(step.request_timeout_ms, name + "'s request_timeout_ms"),
      .is_configurable = (step.request_flags & STEPD_REQUESTS_CONFIGURABLE) != 0,
      .has_barrier = (step.request_flags & STEPD_REQUESTS_BARRIER) != 0};
}

void take_settings(const stepd_step& step, const std::string& name, engine::StepType& type) try {
  if (!STEPD_HAS(&step, settings_json) || step.settings_json.len == 0) return;
  boost::system::error_code error;
  const auto settings = boost::json::parse(
      text_of(step.settings_json, name + "'s settings_json", prose_bytes_max), error);
  if (error) throw Unfit(name + "'s settings_json is not JSON: " + error.message());
  engine::declare_settings(type, settings);
} catch (const engine::BadSetting& error) {
  throw Unfit(error.what());
}

StepModule step_of(const stepd_step* step, std::size_t index) {
  const std::string place = "its step number " + std::to_string(index + 1);
  if (step == nullptr) throw Unfit(place + " is NULL");
  if (!STEPD_HAS(step, execute)) throw Unfit(place + " has a struct_size that is too small");
  StepModule module;
  engine::StepType& type = module.type;
  type.name = text_of(step->type, place + "'s type", name_bytes_max);
  if (!engine::is_dotted_name(type.name)) {
    throw Unfit(place + " is called " + in_quotes(type.name) +
                "; a step type is lower case words with dots between them, such as "
                "bank.transfer_out");
  }
  const std::string name = "its step type " + type.name;
  type.kind = kind_of(*step, name);
  take_versions(*step, name, type);
  type.title = text_of(step->title, name + "'s title", name_bytes_max);
  type.description = text_of(step->description, name + "'s description", prose_bytes_max);
  type.args_schema = schema_of(step->args_schema, name + "'s args_schema");
  type.output_schema = schema_of(step->output_schema, name + "'s output_schema");
  type.retry = retry_of(step->retry, name + "'s retry");
  type.compensate_retry = retry_of(step->compensate_retry, name + "'s compensate_retry");
  type.timeout = span_of(step->timeout_ms, name + "'s timeout_ms");
  type.heartbeat = span_of(step->heartbeat_ms, name + "'s heartbeat_ms");
  type.compensate_timeout = span_of(step->compensate_timeout_ms, name + "'s compensate_timeout_ms");
  module.self = step->self;
  module.execute = step->execute;
  if (type.kind == engine::StepKind::saga) module.compensate = step->compensate;
  if (STEPD_HAS_FUNCTION(step, probe)) module.probe = step->probe;
  type.offers_probe = module.probe != nullptr;
  if (STEPD_HAS(step, not_repeatable)) type.not_repeatable = step->not_repeatable != 0;
  type.read_only = read_only_of(*step, name);
  type.connector = connector_of(*step, name);
  if (STEPD_HAS(step, outage_ms)) type.outage = span_of(step->outage_ms, name + "'s outage_ms");
  take_settings(*step, name, type);
  take_messages(*step, name, module);
  type.is_function = STEPD_HAS(step, is_workflow) && step->is_workflow != 0;
  if (type.is_function && (type.kind != engine::StepKind::plain || type.offers_probe ||
                           type.not_repeatable || type.read_only || !type.hears.empty())) {
    throw Unfit(name + " is a workflow function, which stepd repeats and compensates itself: " +
                "remove its compensation, probe, subscriptions, not_repeatable and read_only");
  }
  return module;
}

PluginDescription checked(const stepd_plugin* plugin, std::uint32_t steps_min) {
  if (plugin == nullptr) throw Unfit("could not describe itself: stepd_plugin_v1 returned NULL");
  if (!STEPD_HAS(plugin, steps))
    throw Unfit("describes itself with a struct_size that is too small");
  if (plugin->abi_minor_needed > STEPD_ABI_MINOR) {
    throw Unfit("needs the stepd plugin ABI 1." + std::to_string(plugin->abi_minor_needed) +
                " and this stepd offers 1." + std::to_string(STEPD_ABI_MINOR));
  }
  PluginDescription description;
  description.id = text_of(plugin->id, "its id", name_bytes_max);
  description.version = text_of(plugin->version, "its version", name_bytes_max);
  description.sdk = text_of(plugin->sdk, "its sdk", name_bytes_max);
  const std::uint32_t count = plugin->steps == nullptr ? 0 : plugin->step_count;
  if (count < steps_min || count > steps_max) {
    throw Unfit("offers " + std::to_string(count) + " step types; it must be between " +
                std::to_string(steps_min) + " and " + std::to_string(steps_max));
  }
  std::set<std::string_view> names;
  description.steps.reserve(count);
  for (std::size_t index = 0; index < count; ++index) {
    description.steps.push_back(step_of(plugin->steps[index], index));
    const StepModule& step = description.steps.back();
    if (!names.insert(step.type.name).second) {
      throw Unfit("offers the step type " + step.type.name +
                  " twice: one of the two needs another name");
    }
  }
  for (StepModule& step : description.steps) {
    step.type.plugin = description.id + " " + description.version;
  }
  return description;
}

}  // namespace

std::variant<PluginDescription, BadDescription> describe(const stepd_plugin* plugin,
                                                         std::uint32_t steps_min) {
  try {
    return checked(plugin, steps_min);
  } catch (const Unfit& unfit) {
    const std::string fact = unfit.what();
    return BadDescription{fact.starts_with("its ") ? "describes itself wrongly: " + fact : fact};
  }
}

}  // namespace stepd::plugin
