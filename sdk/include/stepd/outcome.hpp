#pragma once

#include <boost/json/object.hpp>
#include <chrono>
#include <stepd/nothing.hpp>
#include <string>
#include <variant>

/// How a step says that it did not succeed: it throws one of these. None is a std::exception, so
/// that `catch (const std::exception&)` in a step does not swallow its own answer. Anything else
/// that leaves a step means: it may work later.
///
/// `code` is for programs and stays the same, `message` is for people: the thing, the fact, the
/// remedy. `details` is anything that helps to understand it.
namespace stepd {

/// Will never work, and this call took no effect.
struct Refused {
  std::string code;               // for programs
  std::string message;            // for people
  boost::json::object details{};  // anything that helps
};

/// Will never work, and may have taken effect.
struct Failed {
  std::string code;               // for programs
  std::string message;            // for people
  boost::json::object details{};  // anything that helps
};

/// Did not work, may work later: like any other exception, but with a code.
struct Retry {
  std::string code;               // for programs
  std::string message;            // for people
  boost::json::object details{};  // anything that helps
  bool no_effect = false;         // this call certainly took no effect
};

/// Did not work, and there is no point in trying again before `delay` has passed.
struct RetryAfter {
  std::chrono::milliseconds delay{};  // from now
  std::string code;                   // for programs
  std::string message;                // for people
  boost::json::object details{};      // anything that helps
  bool no_effect = false;             // this call certainly took no effect
};

/// May or may not have taken effect: nobody can tell from here. A probe may find out.
struct EffectUnknown {
  std::string code;               // for programs
  std::string message;            // for people
  boost::json::object details{};  // anything that helps
};

/// Stopped because it was asked to. Waiting functions of the context throw it.
struct Cancelled {};

/// What a probe answers: it took effect (and would have returned this), it took none, or nobody
/// knows yet.
template <class Output>
struct TookEffect {
  Valued<Output> output{};  // what execute would have returned
};
/// The call has changed nothing: it may be made again.
struct TookNoEffect {};
/// Ask again later.
struct StillUnknown {
  std::string message{};  // why nobody knows, for people
};
/// One of the three; `return stepd::TookNoEffect{};` will do.
template <class Output>
using ProbeAnswer = std::variant<TookEffect<Output>, TookNoEffect, StillUnknown>;

namespace detail {

/// The call is over for the host: leave at once, change nothing.
struct CallOver {};
/// The host knows what the step waits for: leave, to be called again.
struct Suspended {};

}  // namespace detail
}  // namespace stepd
