#include "host/engine/engine_state.hpp"

/// Spans are effects: only what is on disk is told (X29).
namespace stepd::engine {

std::optional<JobTrace> Engine::State::trace_of(const JobState& job) const {
  if (!settings.trace_ratio) return std::nullopt;
  return JobTrace(job.id, name_at(settings.eras, job.id), job.definition->trace,
                  *settings.trace_ratio);
}

void Engine::State::add_spans(ActiveJob& active, const Entries& entries) const {
  const auto trace = trace_of(active.state());
  if (!trace || !trace->caller().sampled) return;
  for (const Entry& entry : entries) {
    const auto* end = std::get_if<CallEnded>(&entry);
    if (end == nullptr) continue;
    auto span = std::make_unique<TraceSpan>(span_of_call(active.state(), *trace, *end, now.wall));
    active.draft().effects.emplace_back(TellSpan{std::move(span)});
  }
}

void Engine::State::add_span_of_job(ActiveJob& active) const {
  const auto trace = trace_of(active.state());
  if (!trace || !trace->caller().sampled) return;
  auto span = std::make_unique<TraceSpan>(span_of_job(active.state(), *trace));
  active.draft().effects.emplace_back(TellSpan{std::move(span)});
}

}  // namespace stepd::engine
