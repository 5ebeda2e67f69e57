#include <algorithm>

#include "base/http/text.hpp"
#include "base/json/json_writer.hpp"
#include "host/features/monitoring/recent_calls.hpp"
#include "host/features/routes.hpp"
#include "model/names.hpp"

namespace stepd::http {
namespace {

using engine::OutcomeKind;

void write_outcomes(JsonWriter& json, const runtime::StepCount& count) {
  json.key("ended");
  json.begin_object();
  for (std::size_t kind = 0; kind < count.ended.size(); ++kind) {
    if (count.ended[kind] == 0) continue;
    json.member(engine::name_of(static_cast<OutcomeKind>(kind)), count.ended[kind]);
  }
  json.end_object();
}

void write_spans(JsonWriter& json, std::string_view name, const runtime::SpanHistogram& spans) {
  json.key(name);
  json.begin_array();
  for (const auto& [below_us, count] : spans.classes()) {
    json.begin_object();
    json.member("below_us", below_us);
    json.member("calls", count);
    json.end_object();
  }
  json.end_array();
}

void write_load(JsonWriter& json, const runtime::StepLoad& load) {
  const runtime::StepCount& count = load.count;
  const auto [over, failed] = calls_over(load);
  const std::uint64_t running = count.begun - over;
  const std::uint64_t not_begun = load.in_calls - std::min<std::uint64_t>(load.in_calls, running);
  json.begin_object();
  json.member("type", load.type);
  json.member("running", running);
  json.member("waiting", load.ready + not_begun);
  json.member("calls", over);
  json.member("failed", failed);
  write_outcomes(json, count);
  json.member("cpu_us", static_cast<std::uint64_t>(count.cpu.count()));
  json.member("cpu_unknown", count.cpu_unknown);
  write_spans(json, "ran", count.ran);
  write_spans(json, "waited", count.waited);
  if (count.memory_kib != 0) {
    json.member("memory_bytes", count.memory_kib * 1024);
  } else {
    json.member("memory_bytes", nullptr);
  }
  json.end_object();
}

}  // namespace

Answer show_step_usage(const Scope& scope, Request&) {
  const auto loads = scope.host.step_loads();
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.member("at", to_text(scope.host.now().wall));
  json.member("since", to_text(scope.host.health().started_at));
  json.key("step_types");
  json.begin_array();
  for (const runtime::StepLoad& load : loads) write_load(json, load);
  json.end_array();
  json.end_object();
  return reply;
}

Answer show_recent_calls(const Scope& scope, Request&) {
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.key("minutes");
  json.begin_array();
  for (const RecentCalls::Minute& minute : scope.settings.recent_calls()) {
    json.begin_object();
    json.member("end", to_text(minute.end));
    json.key("step_types");
    json.begin_array();
    for (const auto& [type, count] : minute.types) {
      json.begin_object();
      json.member("type", type);
      json.member("calls", count.calls);
      json.member("failed", count.failed);
      json.end_object();
    }
    json.end_array();
    json.end_object();
  }
  json.end_array();
  json.end_object();
  return reply;
}

}  // namespace stepd::http
