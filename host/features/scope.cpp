#include "host/features/scope.hpp"

#include <algorithm>

namespace stepd::http {

std::optional<engine::TraceLink> trace_in(const Head& head) {
  auto trace = engine::parse_traceparent(head.field("traceparent").value_or(""));
  if (!trace) return std::nullopt;
  std::string state;  // the standard allows it in several fields
  for (const Field& field : head.fields) {
    if (!same_name(field.name, "tracestate") || field.value.empty()) continue;
    state.append(state.empty() ? "" : ",").append(field.value);
  }
  trace->state = engine::tracestate_to_keep(state);
  return trace;
}

ApiSettings settings_within(const engine::Limits& limits) {
  ApiSettings settings;
  settings.limits = limits;
  // Blanks and what else the job has come on top, and letters may be sent as escapes.
  const std::uint64_t bytes = 2 * std::uint64_t{limits.args_bytes_max};
  settings.job_bytes_max = std::max(settings.job_bytes_max, bytes);
  settings.batch_bytes_max = std::max(settings.batch_bytes_max, bytes);
  settings.document_bytes_max =
      std::max(settings.document_bytes_max, 2 * std::uint64_t{limits.inline_args_max()});
  return settings;
}

engine::Limits inline_limits(const ApiSettings& settings) {
  engine::Limits limits = settings.limits;
  limits.args_bytes_max = limits.inline_args_max();
  limits.output_bytes_max = limits.inline_output_max();
  return limits;
}

}  // namespace stepd::http
