#pragma once

#include <stepd/plugin.h>

#include <stepd/outcome.hpp>
#include <stepd/separate_compilation.hpp>
#include <string>

/// Turns the status that a host function returns into the step's answer.
namespace stepd::detail {

[[noreturn]] void throw_host_refusal(stepd_status status, const char* what);

/// True: done. False: what was asked for is not there. Otherwise throws what the step answers.
inline bool granted(stepd_status status, const char* what) {
  if (status < 0) throw_host_refusal(status, what);
  return status != STEPD_NONE;
}

#if STEPD_DEFINITIONS

STEPD_INLINE void throw_host_refusal(stepd_status status, const char* what) {
  const std::string thing(what);
  switch (status) {
    case STEPD_FENCED:
      throw CallOver{};
    case STEPD_STOPPED:
      throw Cancelled{};
    case STEPD_UNAVAILABLE:
      throw Retry{"host_unavailable", thing + " is not possible now; the host asks to try later"};
    case STEPD_TOO_BIG:
      throw Failed{"too_big", thing + " is over the host's limit"};
    case STEPD_INVALID:
      throw Failed{"host_refused", "the host does not take " + thing +
                                       " with what it was given: it is too large, too small or "
                                       "malformed, or this phase has none"};
    default:
      throw Failed{"host_refused",
                   "the host refused " + thing + " with status " + std::to_string(status)};
  }
}

#endif

}  // namespace stepd::detail
