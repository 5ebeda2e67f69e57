#pragma once

#include <exception>
#include <stepd/described.hpp>
#include <stepd/outcome.hpp>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>

namespace stepd {
struct StepFailed;
struct StepInDoubt;
}  // namespace stepd

/// Code that returns an error in a std::expected, or in one like it, has thrown that error.
namespace stepd::detail {

template <class T>
concept Expected = requires {
  typename T::value_type;
  typename T::unexpected_type;
}
&&!Converted<T>;

template <class Result>
struct OutputOfResult {
  using Type = Result;
};
template <Expected Result>
struct OutputOfResult<Result> {
  using Type = typename Result::value_type;
};
template <class Result>
using OutputIn = typename OutputOfResult<std::remove_cvref_t<Result>>::Type;

template <class Error, class... Base>
concept DerivedFromAny = (std::is_base_of_v<Base, Error> || ...);

/// An error that does not say whether it is permanent is temporary, as any exception is.
template <class Error>
[[noreturn]] void throw_error(const Error& error) {
  if constexpr (DerivedFromAny<Error, Refused, Failed, Retry, RetryAfter, EffectUnknown, Cancelled,
                               StepFailed, StepInDoubt, std::exception>) {
    throw Error(error);
  } else if constexpr (is_variant<Error>) {
    std::visit([](const auto& held) { throw_error(held); }, error);
  } else if constexpr (std::is_constructible_v<std::string, const Error&>) {
    throw Retry{"error", std::string(error)};
  } else if constexpr (requires { std::string(error.message()); }) {
    throw Retry{"error", std::string(error.message())};
  } else {
    static_assert(has_no_json_form<Error>,
                  "stepd: the error in an expected is a stepd::Refused or its like, a "
                  "std::exception, a std::error_code, a string, or a std::variant of these");
  }
  __builtin_unreachable();
}

/// Calls the code, and returns its output or throws its error.
template <class Code>
auto output_or_throw(const Code& code) -> OutputIn<decltype(code())> {
  if constexpr (Expected<std::remove_cvref_t<decltype(code())>>) {
    auto result = code();
    if (!result.has_value()) throw_error(result.error());
    if constexpr (!std::is_void_v<OutputIn<decltype(result)>>) return *std::move(result);
  } else {
    return code();
  }
}

}  // namespace stepd::detail
