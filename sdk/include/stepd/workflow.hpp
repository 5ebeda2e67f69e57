/// Workflow functions: ordinary C++ functions whose steps stepd records, retries and compensates.
///
///     Receipt order(stepd::Flow& flow, const Order& wanted) {
///       flow.run<Reserve>({.order = wanted.id});
///       const Receipt receipt = flow.run<Charge>({.order = wanted.id, .cents = wanted.cents});
///       flow.run<ship>({.order = wanted.id});  // If it fails, Charge and Reserve are undone.
///       return receipt;
///     }
///
///     STEPD_PLUGIN("shop", "1.0.0", plugin) {
///       plugin.saga<Reserve>("shop.reserve");
///       plugin.saga<Charge>("shop.charge");
///       plugin.step<ship>("shop.ship");
///       plugin.workflow<order>("shop.order");
///     }
#pragma once

#include <stepd/plugin.h>

#include <exception>
#include <functional>
#include <stdexcept>
#include <stepd/plugin.hpp>
#include <stepd/workflow/flow.hpp>
#include <stepd/workflow/method.hpp>
#include <stepd/workflow/operation.hpp>
#include <stepd/workflow/replay.hpp>
#include <stepd/workflow/turn.hpp>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>

namespace stepd {
namespace detail {

/// One call of a workflow function: reads the turn, runs the function and answers the host.
class WorkflowCall final {
 public:
  /// Runs the function, and returns its output as JSON.
  using Body = std::function<std::string(WorkflowCall&)>;

  /// Answers the host. The turn begins again whenever it has set an event of a multi-wait aside.
  [[nodiscard]] static stepd_outcome take_turn(stepd_context& call, const PluginSteps& steps,
                                               const Body& body) noexcept {
    return answer_of<Phase::execute>(call, [&](Context& context) {
      for (JsonFields bad_events;;) {
        try {
          return WorkflowCall(context, steps, bad_events).run(body);
        } catch (const SetAside& event) {
          bad_events.emplace(event.id, event.reply);
        }
      }
    });
  }

  template <class S, class Source>
  [[nodiscard]] std::string run_function(const Source& source) {
    using Arguments = typename S::Arguments;
    if (!replay_.instance().empty() && context_->facts().outermost_job_id() == context_->job_id()) {
      replay_.commit_answers_with([this] { flow_.requests_.commit_results(); },
                                  !std::is_empty_v<Arguments>);
    }
    const auto given = arguments<Arguments>(source.defaults, source.migration);
    return output_of([&] { return S::call(flow_, given); });
  }

  /// The state is read first, so that a turn with any arguments tells whether it fits.
  template <class S, class State, class Source>
  [[nodiscard]] std::string run_method(const Source& source) {
    flow_.requests_.begin_method();
    auto state = loaded_state<State>(replay_);
    const auto given = arguments<typename S::Arguments>(source.defaults, source.migration);
    flow_.requests_.write_state_with([&] { return saved_state(replay_, state); });
    std::string output = output_of([&] { return S::call(state, flow_, given); });
    flow_.requests_.end_method();
    return output;
  }

 private:
  struct SetAside {
    std::string id;
    JsonText reply;
  };

  WorkflowCall(Context& context, const PluginSteps& steps, const JsonFields& bad_events)
      : context_(&context),
        replay_(turn_of(context.abi()), bad_events),
        flow_(context, replay_, steps) {}

  /// Throws what a step throws to give its answer.
  [[nodiscard]] stepd_outcome run(const Body& body) {
    std::string output;
    try {
      try {
        until_cancel([&] { output = body(*this); });
      } catch (...) {
        if (!replay_.is_leaving()) throw;
      }
      finish();
    } catch (...) {
      if (!replay_.has_stopped() && replay_.unchecked().empty() && !replay_.refusal_of_changes()) {
        return answer_exception();
      }
    }
    return answer(output);
  }

  template <class Code>
  [[nodiscard]] static std::string output_of(const Code& code) {
    if constexpr (std::is_void_v<decltype(code())>) {
      code();
      return json_text_of(Nothing{});
    } else {
      return json_text_of(code());
    }
  }

  /// Reads the function's arguments. An absent field keeps the default that it got first.
  template <class Arguments>
  [[nodiscard]] Arguments arguments(const Defaults& defaults, const Migration& migration) {
    stepd_context& call = context_->abi();
    const auto todays = migrated(call, migration);
    const auto json = todays ? std::string_view(*todays) : text_of(call.host->args_json(&call));
    try {
      auto value = JsonReader(rules_of_arguments(defaults)).from_text<Arguments>(json);
      if constexpr (!std::is_same_v<Arguments, Nothing> && has_part<IsStruct, Arguments>()) {
        AbsentFields(replay_.memo(), "defaults").restore(value, JsonView(json), {});
      }
      return value;
    } catch (const BadValue& error) {
      throw Refused{"bad_arguments", error.what()};
    }
  }

  [[nodiscard]] static Turn turn_of(stepd_context& call) {
    stepd_str text{};
    const auto status = call.host->workflow_turn(&call, &text);
    if (status == STEPD_NONE) {
      throw Refused{"no_turn",
                    "a workflow function cannot be called as a single step; run it in a job, or "
                    "test it with stepd::testing::WorkflowRehearsal"};
    }
    granted(status, "workflow functions");
    return JsonReader(rules_of_own_record).from_text<Turn>(text_of(text));
  }

  /// Runs code that the cancel may end.
  template <class Code>
  void until_cancel(const Code& code) {
    try {
      code();
    } catch (const Cancelled&) {
      if (!replay_.cancellation().has_begun()) throw;
    }
  }

  /// Waits for what the function has left open, and throws the error that fails it after all.
  void finish() {
    if (replay_.has_stopped()) return;
    if (flow_.cleanup_error_) std::rethrow_exception(flow_.cleanup_error_);
    until_cancel([this] {
      if (const auto failed = replay_.wait_for_forgotten()) require_success(replay_, *failed, true);
    });
    if (const Cancellation& cancellation = replay_.cancellation(); cancellation.has_begun()) {
      throw Failed{"cancelled", cancellation.cause().message};
    }
    if (replay_.successor()) flow_.requests_.commit_results();
  }

  [[nodiscard]] stepd_outcome answer(const std::string& output) {
    if (const auto refusal = replay_.refusal_of_changes()) throw Retry(*refusal);
    if (const auto& numbers = replay_.unchecked(); !numbers.empty()) {
      // The host repeats the call with the recorded arguments of these operations.
      set_answer("{\"arguments\":" + json_text_of(numbers) + "}");
      throw replay_.other_arguments(numbers.front());
    }
    if (const auto& fault = replay_.fault()) throw Retry(*fault);
    if (replay_.is_suspended()) {
      complete_answer(flow_.requests_.with_replies(replay_.suspended_answer()));
      return STEPD_SUSPENDED;
    }
    replay_.require_end_of_history("returns");
    complete_answer(
        flow_.requests_.with_replies(flow_.requests_.with_state(replay_.last_answer())));
    return succeed(context_->abi(), checked(replay_.successor().value_or(output)));
  }

  /// `json` is an object without its closing brace.
  void complete_answer(std::string json) {
    replay_.append_to(json);
    flow_.requests_.append_to(json);
    if (json != "{") set_answer(json += '}');
  }

  [[nodiscard]] JsonText checked(const std::string& output) const {
    if (flow_.requests_.contains_secret(output)) {
      throw Retry{"bad_output", "the output contains flow.secret(); pass secrets only to steps"};
    }
    try {
      return JsonText(JsonView(output));
    } catch (const BadValue& error) {
      throw Retry{"bad_output", std::string("the output cannot be recorded: ") + error.what() +
                                    "; return only UTF-8 strings"};
    }
  }

  void set_answer(const std::string& json) {
    stepd_context& call = context_->abi();
    const auto status = call.host->set_workflow_answer(&call, borrowed(json));
    if (status != STEPD_INVALID && status != STEPD_TOO_BIG) {
      granted(status, "the answer of a workflow function");
      return;
    }
    const auto names = replay_.new_names();
    throw Retry{"bad_operation",
                "the host refuses the operations" + (names.empty() ? "" : " from " + names[0]) +
                    "; keep their arguments under 64 MiB, and their names in UTF-8"};
  }

  /// Only the four errors below are permanent; anything else is a bug. Call it in a catch block.
  [[nodiscard]] stepd_outcome answer_exception() {
    try {
      throw;
    } catch (const StepFailed& error) {
      return fail(error, error.operation, STEPD_REFUSED);
    } catch (const StepInDoubt& error) {
      return fail(error, error.operation, STEPD_FAILED);
    } catch (const Refused& error) {
      return fail(error, {}, STEPD_REFUSED);
    } catch (const Failed& error) {
      return fail(error, {}, STEPD_FAILED);
    } catch (const Retry&) {
      throw;
    } catch (const MistypedEvent& error) {
      if (const auto wait = replay_.wait_that_can_spare(error.id)) {
        if (const auto refusal = replay_.refusal_of_event(*wait, error.what()))
          throw Retry(*refusal);
        throw SetAside{error.id, Replay::bad_event_reply(error.what())};
      }
      report(context_->abi(), {"exception", "the event \"" + error.id + "\" does not fit its " +
                                                "type: " + error.what() + "; correct the type " +
                                                "in the function, or catch stepd::BadValue"});
    } catch (const std::exception& error) {
      report_exception(context_->abi(), error.what());
    } catch (...) {
      report_exception(context_->abi(), "to fail a workflow function, throw stepd::Refused");
    }
    return STEPD_RETRY;
  }

  template <class Error>
  [[nodiscard]] stepd_outcome fail(const Error& error, const std::string& operation,
                                   stepd_outcome outcome) {
    replay_.require_end_of_history("fails (" + error.code + ": " + error.message + ")");
    const auto number = replay_.number_of(operation);
    complete_answer(flow_.requests_.with_committed_replies(
        "{\"discard\":" + json_text_of(replay_.open_numbers()) +
        (number ? ",\"failed\":" + std::to_string(*number) : "")));
    report(context_->abi(), {error.code, error.message, &error.details});
    return outcome;
  }

  Context* context_;
  Replay replay_;
  Flow flow_;
};

/// The arguments are read inside the turn. If a new build cannot read those of a running job, that
/// is a changed workflow and no reason to roll back.
template <auto Function, class Source>
class StepCallbacks<WorkflowStep<Function>, Source> {
 public:
  static stepd_outcome execute(void* self, stepd_context* call) noexcept {
    const auto& source = *static_cast<const Source*>(self);
    return WorkflowCall::take_turn(*call, *source.steps, [&](WorkflowCall& turn) {
      return turn.run_function<WorkflowStep<Function>>(source);
    });
  }
};

template <class State, auto Method, class Source>
class StepCallbacks<RequestStep<State, Method>, Source> {
 public:
  static stepd_outcome execute(void* self, stepd_context* call) noexcept {
    const auto& source = *static_cast<const Source*>(self);
    return WorkflowCall::take_turn(*call, *source.steps, [&](WorkflowCall& turn) {
      return turn.run_method<MethodStep<Method>, State>(source);
    });
  }
};

}  // namespace detail

template <class State>
class RequestDefinition;

/// A class of instances, to which a plugin adds the methods. Plugin::instance makes it.
template <class State>
class InstanceDefinition {
 public:
  /// Offers `Output name(stepd::Flow&, const Arguments&)` or `Output name(stepd::Flow&)` under a
  /// key. Throws std::invalid_argument unless the key is one lower-case word.
  template <auto Method>
  RequestDefinition<State> request(std::string_view key) {
    using S = detail::MethodStep<Method>;
    S::require_signature();
    if constexpr (S::has_signature && detail::is_method_of<State>(Method) &&
                  detail::has_sound_types<S>()) {
      const std::string type = name_ + '.' + std::string(key);
      if (!detail::is_dotted_name(type) || type.rfind('.') != name_.size()) {
        throw std::invalid_argument("the method \"" + type + "\" has a bad name; use lower-case " +
                                    "words, and only one for the key");
      }
      detail::StepRecord& record = plugin_->add<detail::RequestStep<State, Method>>(type);
      record.step_class = &detail::type_key<S>;
      record.abi.is_workflow = 1;
      record.settings["method"] = true;
      return {*this, StepDefinition<false>(record)};
    }
    __builtin_unreachable();
  }

 private:
  friend class Plugin;
  InstanceDefinition(Plugin& plugin, std::string_view name) : plugin_(&plugin), name_(name) {}

  Plugin* plugin_;
  std::string name_;
};

/// Goes on with the class's next `request`, or with this method's `default_value` and the like.
template <class State>
class RequestDefinition : public InstanceDefinition<State>, public StepDefinition<false> {
 public:
  /// InstanceDefinition::request makes it.
  RequestDefinition(const InstanceDefinition<State>& owner, StepDefinition<false> method)
      : InstanceDefinition<State>(owner), StepDefinition<false>(method) {}
};

template <class State>
InstanceDefinition<State> Plugin::instance(std::string_view name) {
  static_assert(detail::DescribedStruct<State> && !detail::Converted<State>,
                "stepd: the class of an instance is described with BOOST_DESCRIBE_STRUCT or "
                "BOOST_DESCRIBE_CLASS, and has no stepd::Conversion");
  if constexpr (detail::DescribedStruct<State>) static_cast<void>(detail::has_json_form<State>());
  return {*this, name};
}

template <auto Function>
StepDefinition<false> Plugin::workflow(std::string_view type) {
  using S = detail::WorkflowStep<Function>;
  S::require_signature();
  if constexpr (S::has_signature) {
    if constexpr (detail::has_sound_types<S>()) {
      detail::StepRecord& record = add<S>(type);
      record.abi.is_workflow = 1;
      return StepDefinition<false>(record);
    }
  }
  __builtin_unreachable();
}

template <class Function>
StepDefinition<false> Plugin::workflow(std::string_view type, Function) {
  static_assert(
      detail::Stateless<Function>,
      "stepd: a workflow function stands in angle brackets, plugin.workflow<order>(type), "
      "or is a lambda that captures nothing, because it may depend only on its arguments");
  if constexpr (detail::Stateless<Function>) return workflow<Function{}>(type);
  __builtin_unreachable();
}

template <auto Function>
StepDefinition<false> Plugin::instance(std::string_view name) {
  using State = detail::ArgumentsOf<Function>;
  const StepDefinition<false> definition = workflow<Function>(name);
  if constexpr (detail::DescribedStruct<State> && !detail::Converted<State>) {
    records_.back()->defaults->declare_initial<State>(detail::Members<State>());
  }
  return definition;
}

}  // namespace stepd
