#pragma once

#include <stepd/nothing.hpp>
#include <type_traits>

namespace stepd {
class Context;
class Flow;
}  // namespace stepd

/// Reads the types of a step, a workflow function or a method from its signature.
namespace stepd::detail {

/// The arguments are the last parameter. That also holds for a wrong signature, so that its uses
/// compile, and the SDK's sentence about it is the only error.
template <class... Parameter>
struct ArgumentsIn {
  using Type = Nothing;
};
template <class First, class... Rest>
struct ArgumentsIn<First, Rest...> : ArgumentsIn<Rest...> {};
template <class Last>
requires(!std::is_same_v<Last, Context> && !std::is_same_v<Last, Flow>) struct ArgumentsIn<Last> {
  using Type = Last;
};

template <bool never_throws, class Returned, class... Parameter>
struct KnownSignature {
  static constexpr bool is_noexcept = never_throws;
  using Arguments = typename ArgumentsIn<std::remove_cvref_t<Parameter>...>::Type;
  using Result = std::remove_cvref_t<Returned>;
  using Type = Returned(Parameter...);
};

/// This one is for what has no single signature, such as a lambda with `auto` parameters.
template <class Function>
struct Signature : KnownSignature<false, void> {};
template <class R, class... P, bool never_throws>
struct Signature<R (*)(P...) noexcept(never_throws)> : KnownSignature<never_throws, R, P...> {};
template <class C, class R, class... P, bool never_throws>
struct Signature<R (C::*)(P...) noexcept(never_throws)> : KnownSignature<never_throws, R, P...> {};
template <class C, class R, class... P, bool never_throws>
struct Signature<R (C::*)(P...) const noexcept(never_throws)>
    : KnownSignature<never_throws, R, P...> {};
template <class Function>
requires requires { &Function::operator(); }
struct Signature<Function> : Signature<decltype(&Function::operator())> {};

template <auto Function>
using ArgumentsOf = typename Signature<decltype(Function)>::Arguments;
template <auto Function>
using ResultOf = typename Signature<decltype(Function)>::Result;

template <class Function, class... Given>
concept Takes = requires(typename Signature<Function>::Type* function, Given&... given) {
  function(given...);
};

/// The function takes a Context or a Flow, and perhaps arguments by value or constant reference.
template <class Function, class First>
concept BeginsWith =
    Takes<Function, First> || Takes<Function, First, const typename Signature<Function>::Arguments>;

template <class Function, class First>
concept FunctionOf = BeginsWith<Function, First> && !std::is_member_pointer_v<Function>;

/// A lambda without captures has no state, so it can stand in angle brackets.
template <class Function>
concept Stateless = std::is_empty_v<Function> && requires {
  typename ArgumentsOf<Function{}>;
};

/// Converts what a caller passes to the arguments of a step, or says that it is the wrong type.
template <class Wanted, class Given>
[[nodiscard]] auto as_arguments([[maybe_unused]] const Given& given)
    -> std::conditional_t<std::is_convertible_v<const Given*, const Wanted*>, const Wanted&,
                          Wanted> {
  constexpr bool fits = std::is_convertible_v<const Given&, Wanted>;
  static_assert(fits,
                "stepd: these arguments are not of the type that the step, function or key takes; "
                "pass that type, or {.member = value}");
  if constexpr (fits) return given;
  __builtin_unreachable();
}

}  // namespace stepd::detail
