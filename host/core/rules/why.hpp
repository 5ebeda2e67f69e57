#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "host/core/rules/job_state.hpp"
#include "model/catalogue.hpp"
#include "model/hint.hpp"
#include "model/permit.hpp"

namespace stepd::engine {

/// One reason why a job is where it is: what it waits for, and what happens next, and when (O2).
struct Reason {
  std::string step{};  // empty: the job as a whole
  std::string code{};  // "waiting_for_type", "retrying", "running", …
  std::string message{};
  std::optional<TimePoint> until{};
  Hints hints{};
  std::optional<JobId> child{};  // the job below the step that the reason is about
  std::string path{};  // of the step in that job, if a verb on this job reaches it by that (B1)
  Phase phase = Phase::execute;            // of that step
  bool accepts_arguments = false;          // Its hint is a retry with `accept_arguments` (H3).
  std::optional<TimePoint> gives_up_at{};  // A step that keeps failing is abandoned then (O2).
  friend bool operator==(const Reason&, const Reason&) = default;
};

/// Never empty: a settled job says so. A total function of the state. `children` are the store's
/// counts: the state knows of those alone that the job was told of. `permits` are the job's,
/// by slot.
[[nodiscard]] std::vector<Reason> why(const JobState& job, const Catalogue& catalogue,
                                      std::span<const ChildCounts> children = {},
                                      std::span<const Permit> permits = {});

/// The request that keeps this ready step from starting, for a permit of the job or of the step's
/// next call; null if there is none.
[[nodiscard]] const Permit* awaited_permit(const JobState& job, StepIndex step,
                                           std::span<const Permit> permits);

/// A ready step that only some hosts can call (N8, N15).
struct AwaitedHosts {
  std::vector<std::size_t> hosts{};  // positions in the list of catalogues; not empty
  std::string message{};             // for the reason `waiting_for_host`
};
/// `hosts` are the catalogues of the hosts that take jobs, each with its own builds alone. Absent:
/// the step is not ready, or all or none of them can call it.
[[nodiscard]] std::optional<AwaitedHosts> awaited_hosts(const JobState& job, StepIndex step,
                                                        std::span<const Catalogue> hosts);

/// An error in one line, nothing said twice; empty when there is nothing to say.
[[nodiscard]] std::string in_words(const Error& error);
/// Why the job turned back, or is to: "step in was abandoned: account_closed: B-7 is closed".
[[nodiscard]] std::string in_words(const JobState& job, const Cause& cause);

/// The one derived word for a job.
[[nodiscard]] JobWord word_of(const JobState& job);
/// The same, and `waiting` for one that lacks a plugin or a limit's permit: that
/// stands in the head alone.
[[nodiscard]] JobWord word_of(const JobState& job, const JobHead& head);

}  // namespace stepd::engine
