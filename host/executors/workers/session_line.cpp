#include "host/executors/workers/session_line.hpp"

#include "host/executors/workers/call_table.hpp"

namespace stepd::workers {
namespace {

constexpr std::size_t listed_calls_max = 100;

WorkerState state_of(const Session& session) {
  if (!session.is_reachable()) return WorkerState::disconnected;
  return session.takes_calls() ? WorkerState::connected : WorkerState::draining;
}

}  // namespace

WorkerLine line_of(const Session& session, const Pool& pool, engine::Now now) {
  WorkerLine line{.name = session.hello.name,
                  .build_label = session.hello.build_label,
                  .pool = session.hello.pool,
                  .actor = session.grant.actor,
                  .address = session.grant.address,
                  .state = state_of(session),
                  .connected_at = session.connected_at,
                  .slots = session.hello.slots,
                  .calls = session.calls.size(),
                  .warnings = session.hello.warnings,
                  .capacity = session.steps.capacity,
                  .turn_slots = session.hello.turn_slots,
                  .suspect_calls = session.suspect_calls,
                  .labels = session.hello.labels,
                  .is_drained = session.is_drained,
                  .plugin = session.hello.plugin,
                  .refusals = session.refusals,
                  .failures = session.health->failures(),
                  .failing_types = session.health->failing_types(),
                  .started_at = session.connected_at - session.hello.age};
  for (const engine::StepType& type : pool.types) line.step_types.push_back(type.name);
  for (const auto& [number, call] : session.calls) {
    if (line.running.size() == listed_calls_max) break;
    const engine::CallRequest& request = *call->request;
    line.running.push_back({request.id, request.tenant, request.step, request.type,
                            now.wall - (now.steady - call->sent_at)});
  }
  return line;
}

}  // namespace stepd::workers
