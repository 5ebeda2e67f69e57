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

#include <stdexcept>
#include <stepd/plugin.hpp>
#include <stepd/workflow/flow.hpp>
#include <stepd/workflow/method.hpp>
#include <stepd/workflow/operation.hpp>
#include <stepd/workflow/workflow_call.hpp>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>

namespace stepd {
namespace detail {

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
