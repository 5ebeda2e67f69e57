#include "host/core/engine/job_traces.hpp"

namespace stepd::engine {

std::optional<JobTrace> trace_of(const JobState& job, const HostContext& host) {
  if (!host.settings.trace_ratio) return std::nullopt;
  const double ratio = *host.settings.trace_ratio;
  std::optional<TraceLink> caller = job.definition->trace;
  const std::optional<ParentLink>& parent = job.definition->parent;
  // The call of stepd.flow that started a body has no span, so the body hangs on the step's (B4).
  if (caller && parent && runs_for_step(*job.definition)) {
    const JobTrace above(parent->job, name_at(host.settings.eras, parent->job), caller, ratio);
    caller = span_above_body(above, *parent);
  }
  return JobTrace(job.id, name_at(host.settings.eras, job.id), caller, ratio);
}

void add_spans(ActiveJob& active, const Entries& entries, const HostContext& host) {
  const auto trace = trace_of(active.state(), host);
  if (!trace || !trace->caller().sampled) return;
  for (const Entry& entry : entries) {
    const auto* end = std::get_if<CallEnded>(&entry);
    if (end == nullptr || is_run_by_host(active.state(), end->step)) continue;
    // The step's own span covers the turns of a function, apart from those that hit a bug.
    if (is_function(active.state(), end->step) && end->outcome != OutcomeKind::retry) continue;
    auto span =
        std::make_unique<TraceSpan>(span_of_call(active.state(), *trace, *end, host.now.wall));
    active.draft().effects.emplace_back(TellSpan{std::move(span)});
  }
}

void add_span_of_job(ActiveJob& active, const HostContext& host) {
  const auto trace = trace_of(active.state(), host);
  if (!trace || !trace->caller().sampled) return;
  auto span = std::make_unique<TraceSpan>(span_of_job(active.state(), *trace));
  if (!span->is_exported && !span->flow_trace) return;
  active.draft().effects.emplace_back(TellSpan{std::move(span)});
}

}  // namespace stepd::engine
