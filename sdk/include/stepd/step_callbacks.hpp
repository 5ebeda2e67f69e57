#pragma once

#include <boost/json/object.hpp>
#include <cstdint>
#include <exception>
#include <functional>
#include <optional>
#include <stepd/context.hpp>
#include <stepd/current_call.hpp>
#include <stepd/defaults.hpp>
#include <stepd/json_reader.hpp>
#include <stepd/json_text.hpp>
#include <stepd/json_view.hpp>
#include <stepd/json_writer.hpp>
#include <stepd/outcome.hpp>
#include <stepd/separate_compilation.hpp>
#include <stepd/step.hpp>
#include <stepd/text.hpp>
#include <stepd/thrown.hpp>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>

/// Between the C callbacks of the ABI and the functions of a step class: typed values in, typed
/// values out, and no exception passes.
namespace stepd::detail {

struct ErrorReport {
  std::string_view code;
  std::string_view message;
  const boost::json::object* details = nullptr;
  std::int64_t retry_after_ms = -1;
  bool no_effect = false;
};

void report(stepd_context& call, const ErrorReport& error) noexcept;

/// Reports an exception that is none of the SDK's answers. Call it only in a catch block.
void report_exception(stepd_context& call, std::string_view what) noexcept;

/// Turns whatever is being thrown into an answer. Called in a catch block only.
[[nodiscard]] stepd_outcome answer_of_exception(stepd_context& call, Phase phase) noexcept;

template <Phase phase, class Body>
[[nodiscard]] stepd_outcome answer_of(stepd_context& call, Body&& body) noexcept {
  try {
    Context context(call);
    return body(context);
  } catch (...) {
    return answer_of_exception(call, phase);
  }
}

/// How a step type takes over steps that were recorded under an earlier version of it.
struct Migration {
  std::uint32_t version = 1;  // of today
  std::function<boost::json::object(std::uint32_t recorded, boost::json::object arguments)>
      arguments{};
};

/// The arguments as a step of today's version would have them; nothing: as they are recorded.
[[nodiscard]] std::optional<std::string> migrated(stepd_context& call, const Migration& migration);

template <class S>
[[nodiscard]] typename S::Arguments arguments_of(stepd_context& call, const Defaults& defaults,
                                                 const Migration& migration) {
  const auto todays = migrated(call, migration);
  auto rules = rules_of_arguments(defaults);
  rules.unknown_members_fit = HearsMessage<S>;
  try {
    return JsonReader(rules).from_text<typename S::Arguments>(
        todays ? std::string_view(*todays) : text_of(call.host->args_json(&call)));
  } catch (const BadValue& error) {
    throw Refused{"bad_arguments", error.what()};
  }
}

void report_bad_output(stepd_context& call, const BadValue& error);
void set_output(stepd_context& call, const std::string& text);

/// Hands the output over. One that cannot be written or taken does not undo what was done: the
/// call has succeeded, and the host parks the step because it has no output to record.
template <class Output>
[[nodiscard]] stepd_outcome succeed(stepd_context& call, const Output& output) {
  std::string text;
  try {
    text = json_text_of(output);
  } catch (const BadValue& error) {
    report_bad_output(call, error);
  }
  set_output(call, text);
  return STEPD_SUCCEEDED;
}

/// What `self` points at: how to make a step object, and how its arguments are read.
template <class StepClass, class... Parts>
struct StepSource {
  Defaults defaults;
  Migration migration;
  std::tuple<Parts...> parts;
  const PluginSteps* steps = nullptr;

  [[nodiscard]] StepClass make() const {
    return std::apply([](const Parts&... part) { return StepClass(part...); }, parts);
  }
};

template <class S, class Source>
class StepCallbacks {
 public:
  using Arguments = typename S::Arguments;
  using Output = Valued<typename S::Output>;

  static stepd_outcome execute(void* self, stepd_context* call) noexcept {
    return answer_of<Phase::execute>(*call, [&](Context& context) {
      const auto& source = *static_cast<const Source*>(self);
      const CurrentCall current(context, source.steps);
      const auto arguments = arguments_of<S>(*call, source.defaults, source.migration);
      auto step = source.make();
      const auto run = [&]() -> decltype(auto) { return step.execute(context, arguments); };
      if constexpr (std::is_void_v<typename S::Output>) {
        output_or_throw(run);
        return succeed(*call, Nothing{});
      } else {
        return succeed(*call, Output(output_or_throw(run)));
      }
    });
  }

  static stepd_outcome compensate(void* self, stepd_context* call) noexcept {
    return answer_of<Phase::compensate>(*call, [&](Context& context) {
      const auto& source = *static_cast<const Source*>(self);
      const CurrentCall current(context, source.steps);
      const auto arguments = arguments_of<S>(*call, source.defaults, source.migration);
      const auto output = own_output(*call);
      auto step = source.make();
      output_or_throw([&] { return step.compensate(context, arguments, output); });
      return STEPD_SUCCEEDED;
    });
  }

  static stepd_outcome probe(void* self, stepd_context* call) noexcept {
    return answer_of<Phase::probe>(*call, [&](Context& context) {
      const auto& source = *static_cast<const Source*>(self);
      const CurrentCall current(context, source.steps);
      const auto arguments = arguments_of<S>(*call, source.defaults, source.migration);
      auto step = source.make();
      return answer_of_probe(*call, step.probe(context, arguments));
    });
  }

 private:
  [[nodiscard]] static std::optional<Output> own_output(stepd_context& call) {
    stepd_str text{};
    const auto status = call.host->own_output(&call, &text);
    if (!granted(status, "the output of execute")) return std::nullopt;
    return JsonReader(rules_of_own_record).from_text<Output>(text_of(text));
  }

  [[nodiscard]] static stepd_outcome answer_of_probe(
      stepd_context& call, const ProbeAnswer<typename S::Output>& answer) {
    if (const auto* took = std::get_if<TookEffect<typename S::Output>>(&answer)) {
      return succeed(call, took->output);
    }
    if (std::holds_alternative<TookNoEffect>(answer)) return STEPD_NO_EFFECT;
    report(call, {"still_unknown", std::get<StillUnknown>(answer).message});
    return STEPD_EFFECT_UNKNOWN;
  }
};

#if STEPD_DEFINITIONS

STEPD_INLINE void report(stepd_context& call, const ErrorReport& error) noexcept {
  const auto set_error = [&](stepd_str details) {
    const stepd_error copy{.struct_size = sizeof(stepd_error),
                           .reserved = 0,
                           .code = borrowed(error.code),
                           .message = borrowed(error.message),
                           .details_json = details,
                           .retry_after_ms = error.retry_after_ms,
                           .no_effect = error.no_effect ? 1U : 0U,
                           .reserved_2 = 0};
    static_cast<void>(call.host->set_error(&call, &copy));
  };
  try {
    const auto details = error.details == nullptr || error.details->empty()
                             ? std::string()
                             : text_of_value(*error.details);
    set_error(details.empty() ? stepd_str{nullptr, 0} : borrowed(details));
  } catch (const CallOver&) {
    return;  // Only a rehearsal's host throws; it has stopped listening.
  } catch (const std::exception&) {
    set_error({nullptr, 0});
  }
}

STEPD_INLINE void report_exception(stepd_context& call, std::string_view what) noexcept {
  try {
    const std::string message = thrown_type() + ": " + std::string(what);
    report(call, {"exception", message});
  } catch (const std::exception&) {  // there is no memory for more
    report(call, {"exception", what});
  }
}

/// What an answer thrown by a probe means: nothing is known yet, whatever it says of the future.
[[nodiscard]] inline stepd_outcome in_phase(Phase phase, stepd_outcome outcome) noexcept {
  const bool says_for_good = outcome == STEPD_REFUSED || outcome == STEPD_FAILED;
  return phase == Phase::probe && says_for_good ? STEPD_EFFECT_UNKNOWN : outcome;
}

STEPD_INLINE stepd_outcome answer_of_exception(stepd_context& call, Phase phase) noexcept {
  try {
    throw;
  } catch (const CallOver&) {
    return STEPD_CANCELLED;
  } catch (const Cancelled&) {
    return STEPD_CANCELLED;
  } catch (const Suspended&) {
    return STEPD_SUSPENDED;
  } catch (const Refused& error) {
    report(call, {error.code, error.message, &error.details});
    return in_phase(phase, STEPD_REFUSED);
  } catch (const Failed& error) {
    report(call, {error.code, error.message, &error.details});
    return in_phase(phase, STEPD_FAILED);
  } catch (const Retry& error) {
    report(call, {error.code, error.message, &error.details, -1, error.no_effect});
    return STEPD_RETRY;
  } catch (const RetryAfter& error) {
    report(call, {error.code, error.message, &error.details, error.delay.count(), error.no_effect});
    return STEPD_RETRY;
  } catch (const EffectUnknown& error) {
    report(call, {error.code, error.message, &error.details});
    return STEPD_EFFECT_UNKNOWN;
  } catch (const BadValue& error) {
    report(call, {"bad_value", error.what()});
    return in_phase(phase, STEPD_FAILED);
  } catch (const std::exception& error) {
    report_exception(call, error.what());
    return STEPD_RETRY;
  } catch (...) {
    report_exception(call, "no std::exception");
    return STEPD_RETRY;
  }
}

STEPD_INLINE std::optional<std::string> migrated(stepd_context& call, const Migration& migration) {
  if (!migration.arguments) return std::nullopt;
  const std::uint32_t version = call.host->call(&call)->step_version;
  if (version >= migration.version) return std::nullopt;
  const auto recorded = value_of(JsonView(text_of(call.host->args_json(&call))), {});
  return text_of_value(migration.arguments(version, recorded.as_object()));
}

STEPD_INLINE void report_bad_output(stepd_context& call, const BadValue& error) {
  report(call, {"bad_output", error.what()});
  const std::string line = std::string("output not written: ") + error.what();
  call.host->log(&call, STEPD_LOG_ERROR, borrowed(line), {nullptr, 0});
}

STEPD_INLINE void set_output(stepd_context& call, const std::string& text) {
  const auto status = call.host->set_output(&call, borrowed(text));
  if (status == STEPD_FENCED) throw CallOver{};
  if (status == STEPD_TOO_BIG) {
    report(call, {"output_too_large", "the output of " + std::to_string(text.size()) +
                                          " bytes is over the host's limit"});
  }
}

#endif

}  // namespace stepd::detail
