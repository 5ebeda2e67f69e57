#pragma once

#include <source_location>
#include <stdexcept>
#include <string>

#include "model/id.hpp"

/// Assertions that stay on in releases (D8). They guard against bugs of stepd; input is checked
/// where it enters, and never by an assertion.
namespace stepd::engine {

/// Thrown before the wrong decision is recorded. Only the loops of the engine and the committer
/// catch it, and they end the host.
struct FailedAssertion : std::logic_error {
  FailedAssertion(JobId about, const std::string& message)
      : std::logic_error(message), job(about) {}
  JobId job;  // zero: the belief is about no single job
};

/// Throws FailedAssertion with the belief, the job and the place in the source.
[[gnu::cold]] void fail_assertion(JobId job, const char* belief, std::source_location where);

/// `belief` is a statement of what must hold, such as "a call starts only for a ready step".
inline void assert_that(bool holds, JobId job, const char* belief,
                        std::source_location where = std::source_location::current()) {
  if (!holds) fail_assertion(job, belief, where);
}

/// A job that an assertion of an earlier process has named, and that is to be quarantined.
struct Suspect {
  JobId job{};
  std::string failure_id{};  // differs for each failure, so that each quarantines the job once
  std::string message{};
  friend bool operator==(const Suspect&, const Suspect&) = default;
};

}  // namespace stepd::engine
