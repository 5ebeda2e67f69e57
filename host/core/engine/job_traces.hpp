#pragma once

#include <optional>

#include "host/core/engine/active_job.hpp"
#include "host/core/engine/host_context.hpp"

/// Spans are effects, so only what is on disk is reported (X29).
namespace stepd::engine {

/// Returns nothing if traces are off.
[[nodiscard]] std::optional<JobTrace> trace_of(const JobState& job, const HostContext& host);

/// Adds the spans of the calls that end by these entries. Call it before they are written.
void add_spans(ActiveJob& active, const Entries& entries, const HostContext& host);

/// Adds the span of a job that settles.
void add_span_of_job(ActiveJob& active, const HostContext& host);

}  // namespace stepd::engine
