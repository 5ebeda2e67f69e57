#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "model/entry.hpp"
#include "model/trace.hpp"

namespace stepd::engine {

struct JobState;
struct LoadedJob;

/// A job that has settled, a call that has ended, or one phase of a step with bodies. It holds
/// names and codes, and nothing of arguments, outputs or messages (X31).
struct TraceSpan {
  TraceLink own{};
  TraceLink parent{};
  std::string name{};  // of the job, or of the step's type
  TimePoint began{};
  TimePoint ended{};
  JobId job{};
  std::string tenant{};
  std::string_view outcome{};
  bool failed = false;
  std::string error_code{};
  std::uint64_t call = 0;  // 0: it is no call's, and has no attempt
  std::string step{};      // empty: it is the job's, and has no phase
  Phase phase = Phase::execute;
  std::uint32_t attempt = 0;
  std::optional<std::uint32_t> iteration{};  // that its job runs
  /// Set in the span of a job with control flow. Only the journal knows when a step with bodies
  /// began, so the exporter reads it and calls `spans_of_flow_steps`.
  std::optional<JobTrace> flow_trace{};
  bool is_exported = true;  // false: it only carries `flow_trace`
};

/// The job runs a body, a handler or the undo of one for a step of its parent.
[[nodiscard]] bool runs_for_step(const JobDefinition& job);
/// The parent span of such a job. `parent` is the trace of the job that has the step.
[[nodiscard]] TraceLink span_above_body(const JobTrace& parent, const ParentLink& link);

/// Of the call that is under way in the step, before its end is applied to the job.
[[nodiscard]] TraceSpan span_of_call(const JobState& job, const JobTrace& trace,
                                     const CallEnded& end, TimePoint now);
/// Of a job that has settled.
[[nodiscard]] TraceSpan span_of_job(const JobState& job, const JobTrace& trace);
/// One for each step with bodies and each phase in which it ran (B4). Throws UnreadableRecord.
[[nodiscard]] std::vector<TraceSpan> spans_of_flow_steps(const LoadedJob& loaded,
                                                         const JobTrace& trace);

}  // namespace stepd::engine
