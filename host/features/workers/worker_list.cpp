#include <ranges>

#include "host/features/jobs/render.hpp"
#include "host/features/routes.hpp"
#include "host/features/workers/worker_figures.hpp"

namespace stepd::http {
namespace {

api::WorkersWorkerRefusal listed_refusal(const workers::RefusedFile& refused) {
  return {.file = refused.file, .sha256 = refused.sha256, .reason = refused.reason};
}

api::WorkersWorkerRunning listed_call(const workers::RunningCall& call) {
  return {.job = to_text(call.id.job),
          .tenant = call.tenant,
          .step = call.step,
          .type = call.type,
          .started_at = to_text(call.started_at)};
}

api::WorkersWorkerFailure listed_failure(const workers::CallFailure& failure) {
  return {.job = to_text(failure.job),
          .tenant = failure.tenant,
          .step = failure.step,
          .type = failure.type,
          .code = failure.code,
          .at = to_text(failure.at)};
}

std::optional<api::WorkersWorkerPlugin> served_plugin(const workers::PluginBuild& plugin) {
  if (plugin.file.empty()) return std::nullopt;
  return api::WorkersWorkerPlugin{
      .file = plugin.file, .name = plugin.name, .version = plugin.version, .sha256 = plugin.sha256};
}

api::WorkersWorker listed_worker(const workers::WorkerLine& worker,
                                 const engine::Catalogue& catalogue) {
  return {.name = worker.name,
          .state = std::string(worker_state_name(worker.state)),
          .slots = worker.slots,
          .calls = worker.calls,
          .capacity = worker.capacity,
          .turn_slots = worker.turn_slots,
          .suspect_calls = worker.suspect_calls,
          .pool = to_text(worker.pool),
          .build = unless_empty(worker.build_label),
          .host = unless_empty(worker.host),
          .actor = worker.actor,
          .address = worker.address,
          .connected_at = to_text(worker.connected_at),
          .step_types = worker.step_types,
          .warnings = worker.warnings,
          .labels = worker.labels,
          .drained = worker.is_drained,
          .resting = resting_types(catalogue, worker),
          .plugin = served_plugin(worker.plugin),
          .refusals = list_of(worker.refusals, listed_refusal),
          .running = list_of(worker.running, listed_call),
          .failures = list_of(worker.failures, listed_failure)};
}

api::WorkersAwaited listed_awaited(const AwaitedWorker& worker) {
  return {.name = worker.name,
          .calls = worker.calls,
          .since = to_text(worker.since),
          .until = to_text(worker.until)};
}

api::WorkersPool listed_pool(const PoolFigures& pool) {
  return {.pool = to_text(pool.pool),
          .build = unless_empty(pool.build_label),
          .state = pool.is_serving ? "serving" : "vacant",
          .workers = pool.workers,
          .slots = pool.slots,
          .calls = pool.calls,
          .since = to_text(pool.since),
          .step_types = pool.step_types,
          .labels = pool.labels};
}

api::WorkersBacklog listed_backlog(const BacklogFigures& backlog) {
  return {.type = backlog.type,
          .label = unless_empty(backlog.label),
          .waits_for = std::string(backlog.waits_for),
          .jobs = backlog.jobs,
          .oldest_created_at = maybe_text(backlog.oldest_created_at)};
}

}  // namespace

api::Workers list_workers(const Scope& scope, const api::ListWorkersRequest&) {
  constexpr std::size_t backlogs_max = 1000;
  const std::vector<workers::WorkerLine> lines = listed_workers(scope);
  const std::vector<BacklogFigures> backlogs =
      of_step_types(backlog_figures(scope, scope.host.step_loads()));
  const auto catalogue = scope.host.catalogue();
  const auto drained = scope.host.reader().definitions_of_kind(engine::DefinitionKind::worker);
  return {
      .workers = list_of(lines, [&](const auto& line) { return listed_worker(line, *catalogue); }),
      .drained = list_of(drained, [](const auto& row) { return row.key.name; }),
      .awaited = list_of(awaited_workers(silent_calls(scope)), listed_awaited),
      .pools = list_of(pool_figures(*catalogue, lines), listed_pool),
      .backlogs = list_of(backlogs | std::views::take(backlogs_max), listed_backlog)};
}

}  // namespace stepd::http
