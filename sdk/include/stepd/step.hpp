#pragma once

#include <concepts>
#include <optional>
#include <stepd/context.hpp>
#include <stepd/expected.hpp>
#include <stepd/nothing.hpp>
#include <stepd/outcome.hpp>
#include <stepd/signature.hpp>
#include <string_view>
#include <type_traits>

namespace stepd {

/// A step type as a class: derive and write
///
///     Output execute(stepd::Context&, const Arguments&);
///
/// and, where it can be found out whether an earlier call took effect,
///
///     stepd::ProbeAnswer<Output> probe(stepd::Context&, const Arguments&);
///
/// Every call gets an object of its own, so members need no lock and forget everything.
template <class ArgumentsType, class OutputType = void>
class Step {
 public:
  /// What execute is given.
  using Arguments = Valued<ArgumentsType>;
  /// What execute returns, perhaps inside a std::expected.
  using Output = detail::OutputIn<OutputType>;
  /// Whether it can be undone.
  static constexpr bool is_saga_step = false;
};

/// A step type that can be undone: as Step, and
///
///     void compensate(stepd::Context&, const Arguments&, const std::optional<Output>&);
///
/// The output is nothing when it is not known whether, or how, execute took effect; undoing what
/// never happened must then do nothing and succeed. A void Output is a stepd::Nothing here.
template <class ArgumentsType, class OutputType = void>
class SagaStep {
 public:
  /// What execute is given.
  using Arguments = Valued<ArgumentsType>;
  /// What execute returns, perhaps inside a std::expected.
  using Output = detail::OutputIn<OutputType>;
  /// Whether it can be undone.
  static constexpr bool is_saga_step = true;
};

namespace detail {

template <class S>
concept StepClass = requires {
  typename S::Arguments;
  typename S::Output;
  { S::is_saga_step } -> std::convertible_to<bool>;
};

template <class Result, class Output>
concept Yields = std::convertible_to<OutputIn<Result>, Output>;

template <class S>
concept OffersExecute = requires(S& step, Context& context,
                                 const typename S::Arguments& arguments) {
  { step.execute(context, arguments) } -> Yields<typename S::Output>;
};

template <class S>
concept OffersCompensate = requires(S& step, Context& context,
                                    const typename S::Arguments& arguments,
                                    const std::optional<Valued<typename S::Output>>& output) {
  { step.compensate(context, arguments, output) } -> Yields<void>;
};

template <class S>
concept HasProbe = requires {
  &S::probe;
};

template <class S>
concept OffersProbe = requires(S& step, Context& context, const typename S::Arguments& arguments) {
  { step.probe(context, arguments) } -> std::convertible_to<ProbeAnswer<typename S::Output>>;
};

/// A step class whose arguments are the body of a message.
template <class S>
concept HearsMessage = requires {
  { S::heard_type } -> std::convertible_to<std::string_view>;
};

template <class S>
consteval bool has_sound_types() {
  return has_json_form<typename S::Arguments>() && has_json_form<Valued<typename S::Output>>();
}

/// Says in a sentence what is wrong with a step class, before the compiler says it in a hundred.
template <class S>
consteval bool is_sound_step() {
  static_assert(StepClass<S>,
                "stepd: a step class derives from stepd::Step<Arguments, Output> or "
                "stepd::SagaStep<Arguments, Output>, publicly");
  if constexpr (StepClass<S>) {
    static_assert(OffersExecute<S>,
                  "stepd: a step class needs a public member function "
                  "Output execute(stepd::Context&, const Arguments&)");
    static_assert(!HasProbe<S> || OffersProbe<S>,
                  "stepd: a probe is a public member function "
                  "stepd::ProbeAnswer<Output> probe(stepd::Context&, const Arguments&)");
    return OffersExecute<S> && (!HasProbe<S> || OffersProbe<S>)&&has_sound_types<S>();
  }
  return false;
}

template <class S>
consteval bool is_sound_saga_step() {
  static_assert(OffersCompensate<S> || !S::is_saga_step,
                "stepd: a saga step needs a public member function void compensate("
                "stepd::Context&, const Arguments&, const std::optional<Output>&); "
                "a step that cannot be undone is a plain stepd::Step");
  return OffersCompensate<S>;
}

template <class S, class... Parts>
consteval bool is_made_of() {
  constexpr bool is_made = std::is_constructible_v<S, const Parts&...>;
  static_assert(is_made,
                "stepd: no public constructor of the step class takes what is handed to "
                "plugin.step<...>(type, parts...) or plugin.saga<...>(type, parts...); each call "
                "makes an object of its own from copies of these");
  return is_made;
}

/// A function or a lambda as a step class. Each call has a copy of the lambda.
template <class Function>
class CallableStep
    : public Step<typename Signature<Function>::Arguments, typename Signature<Function>::Result> {
 public:
  static constexpr bool has_signature = FunctionOf<Function, Context>;

  static void require_signature() {
    constexpr bool takes_flow = FunctionOf<Function, Flow>;
    static_assert(!takes_flow,
                  "stepd: this is a workflow function and no step; offer it with plugin.workflow, "
                  "and run it with flow.workflow or flow.start_workflow");
    static_assert(has_signature || takes_flow,
                  "stepd: a step function is Output name(stepd::Context&, const Arguments&) or "
                  "Output name(stepd::Context&); it may take the arguments by value");
  }

  explicit CallableStep(const Function& function) : function_(function) {}

  typename Signature<Function>::Result execute(
      Context& context, [[maybe_unused]] const typename CallableStep::Arguments& arguments) {
    if constexpr (Takes<Function, Context>) {
      return function_(context);
    } else {
      return function_(context, arguments);
    }
  }

 private:
  Function function_;
};

template <auto Function>
struct FunctionStep : CallableStep<std::remove_const_t<decltype(Function)>> {
  FunctionStep() : FunctionStep::CallableStep(Function) {}
};

template <auto Function>
struct ClassOfFunction {
  using Type = FunctionStep<Function>;
};

}  // namespace detail
}  // namespace stepd
