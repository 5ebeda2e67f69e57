#include <algorithm>

#include "base/http/text.hpp"
#include "host/features/monitoring/recent_calls.hpp"
#include "host/features/routes.hpp"
#include "model/names.hpp"

namespace stepd::http {
namespace {

api::Span span_class(const runtime::SpanHistogram::Class& spans) {
  const auto& [below_us, calls] = spans;
  return {.below_us = below_us, .calls = calls};
}

api::StepUsageStepType usage_of_type(const runtime::StepLoad& load) {
  const runtime::StepCount& count = load.count;
  const auto [over, failed] = calls_over(load);
  const std::uint64_t running = count.begun - over;
  const std::uint64_t not_begun = load.in_calls - std::min<std::uint64_t>(load.in_calls, running);
  api::StepUsageStepType usage{.type = load.type,
                               .running = running,
                               .waiting = load.ready + not_begun,
                               .calls = over,
                               .failed = failed,
                               .cpu_us = count.cpu.count(),
                               .cpu_unknown = count.cpu_unknown,
                               .ran = list_of(count.ran.classes(), span_class),
                               .waited = list_of(count.waited.classes(), span_class)};
  for (std::size_t kind = 0; kind < count.ended.size(); ++kind) {
    if (count.ended[kind] == 0) continue;
    usage.ended.emplace_back(engine::name_of(static_cast<engine::OutcomeKind>(kind)),
                             count.ended[kind]);
  }
  if (count.memory_kib != 0) usage.memory_bytes = count.memory_kib * 1024;
  return usage;
}

api::RecentCallsMinute calls_of_minute(const RecentCalls::Minute& minute) {
  api::RecentCallsMinute calls{.end = to_text(minute.end)};
  for (const auto& [type, count] : minute.types) {
    calls.step_types.push_back({.type = type, .calls = count.calls, .failed = count.failed});
  }
  return calls;
}

}  // namespace

api::StepUsage show_step_usage(const Scope& scope, const api::ShowStepUsageRequest&) {
  const auto loads = scope.host.step_loads();
  return {.at = to_text(scope.host.now().wall),
          .since = to_text(scope.host.health().started_at),
          .step_types = list_of(loads, usage_of_type)};
}

api::RecentCalls show_recent_calls(const Scope& scope, const api::ShowRecentCallsRequest&) {
  return {list_of(scope.settings.recent_calls(), calls_of_minute)};
}

}  // namespace stepd::http
