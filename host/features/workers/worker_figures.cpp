#include "host/features/workers/worker_figures.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "host/features/quotas/tenant_quotas.hpp"
#include "model/worker_label.hpp"
#include "model/worker_pool.hpp"
#include "storage/survey.hpp"

namespace stepd::http {
namespace {

std::string_view backlog_reason(const engine::Catalogue& catalogue, std::string_view needs) {
  if (needs.starts_with(engine::quota_need)) return "quota";
  const engine::StepType* type = catalogue.find(engine::needed_type(needs));
  if (const std::string_view label = engine::needed_label(needs); !label.empty()) {
    return engine::has_worker(catalogue, engine::needed_type(needs), label) ? "slot" : "worker";
  }
  if (type == nullptr) return "type";
  if (type->pool == engine::PoolState::vacant) return "worker";
  return type->is_of_workers() && needs == type->name ? "slot" : "build";
}

std::set<std::string> tenants_at_quota_of_calls(const Scope& scope) {
  std::set<std::string> names;
  const TenantQuotas* const quotas = scope.settings.quotas;
  if (quotas == nullptr || !quotas->is_used()) return names;
  for (const auto& [name, calls] : scope.host.calls_by_tenant()) {
    const std::size_t max = quotas->of(name).calls_max;
    if (max != 0 && calls.running >= max) names.insert(name);
  }
  return names;
}

template <typename Key, typename Figures, typename Measure>
std::vector<Figures> largest_first(std::map<Key, Figures> by_key, Measure measure) {
  std::vector<Figures> all;
  all.reserve(by_key.size());
  for (auto& [key, figures] : by_key) all.push_back(std::move(figures));
  std::ranges::stable_sort(all, std::greater{}, measure);
  return all;
}

}  // namespace

std::string_view worker_state_name(workers::WorkerState state) {
  if (state == workers::WorkerState::connected) return "connected";
  return state == workers::WorkerState::draining ? "draining" : "disconnected";
}

std::vector<workers::WorkerLine> listed_workers(const Scope& scope) {
  if (scope.settings.workers == nullptr) return {};
  std::vector<workers::WorkerLine> lines = scope.settings.workers->list();
  std::ranges::stable_sort(lines, {}, &workers::WorkerLine::name);
  return lines;
}

workers::SilentCalls silent_calls(const Scope& scope) {
  workers::Workers* const all = scope.settings.workers;
  return all != nullptr ? all->silent_calls() : workers::SilentCalls{};
}

std::vector<AwaitedWorker> awaited_workers(const workers::SilentCalls& calls) {
  std::map<std::string_view, AwaitedWorker> by_name;
  for (const auto& [id, call] : calls) {
    if (call.worker.empty()) continue;
    AwaitedWorker& worker = by_name[call.worker];
    worker = {call.worker, worker.calls + 1, std::min(worker.since, call.since),
              std::max(worker.until, call.until)};
  }
  std::vector<AwaitedWorker> workers;
  workers.reserve(by_name.size());
  for (auto& [name, worker] : by_name) workers.push_back(std::move(worker));
  return workers;
}

std::vector<std::string> resting_types(const engine::Catalogue& catalogue,
                                       const workers::WorkerLine& line) {
  if (line.state != workers::WorkerState::connected) return {};
  std::vector<std::string> types = line.failing_types;
  std::erase_if(types, [&catalogue](const std::string& type) {
    return !engine::spares_failing(engine::serving_pools(catalogue, type, {}));
  });
  return types;
}

std::vector<PoolFigures> pool_figures(const engine::Catalogue& catalogue,
                                      const std::vector<workers::WorkerLine>& lines) {
  std::map<std::uint64_t, PoolFigures> pools;
  const auto add = [&pools](const engine::StepType& type) {
    if (!type.is_of_workers()) return;
    PoolFigures& pool = pools[type.module.value];
    pool.pool = type.module;
    pool.is_serving = pool.is_serving || type.pool == engine::PoolState::serving;
    pool.labels = type.workers.labels;
    pool.since = type.workers.since;
    pool.step_types.push_back(type.name);
  };
  for (const auto& [name, type] : catalogue.types) {
    add(type);
    for (const engine::EarlierBuild& build : catalogue.earlier_builds(name)) add(build.type);
  }
  for (const workers::WorkerLine& line : lines) {
    const auto found = pools.find(line.pool.value);
    if (found == pools.end()) continue;
    PoolFigures& pool = found->second;
    pool.build_label = line.build_label;
    pool.calls += line.calls;
    if (line.state != workers::WorkerState::connected) continue;
    ++pool.workers;
    pool.slots += line.slots;
  }
  return largest_first(std::move(pools), &PoolFigures::since);
}

std::vector<BacklogFigures> backlog_figures(const Scope& scope,
                                            const std::vector<runtime::StepLoad>& loads) {
  if (scope.settings.survey == nullptr) return {};
  const auto catalogue = scope.host.catalogue();
  std::map<std::pair<std::string, std::string_view>, BacklogFigures> backlogs;
  const auto backlog_of = [&](std::string_view needs) -> BacklogFigures& {
    const BacklogFigures empty{.type = std::string(engine::needed_type(needs)),
                               .label = std::string(engine::needed_label(needs)),
                               .waits_for = backlog_reason(*catalogue, needs)};
    return backlogs
        .try_emplace({engine::backlog_key(empty.type, empty.label), empty.waits_for}, empty)
        .first->second;
  };
  const std::set<std::string> at_quota = tenants_at_quota_of_calls(scope);
  for (const storage::BacklogLine& line : scope.settings.survey->backlogs()) {
    if (line.type == engine::label_choice_need) continue;
    const bool is_held =
        at_quota.contains(line.tenant) && backlog_reason(*catalogue, line.type) == "slot";
    BacklogFigures& backlog = backlog_of(is_held ? engine::quota_need : line.type);
    const engine::TimePoint created = engine::created_at(line.oldest);
    backlog.jobs += line.jobs;
    backlog.oldest_created_at = std::min(created, backlog.oldest_created_at.value_or(created));
    backlog.oldest_job = std::min(line.oldest, backlog.oldest_job.value_or(line.oldest));
  }
  for (const runtime::StepLoad& load : loads) {
    const engine::StepType* type = catalogue->find(load.type);
    if (load.ready == load.over_quota || type == nullptr || !type->is_of_workers()) continue;
    backlog_of(load.type).jobs += load.ready - load.over_quota;
  }
  return largest_first(std::move(backlogs), &BacklogFigures::jobs);
}

std::vector<BacklogFigures> of_step_types(std::vector<BacklogFigures> backlogs) {
  std::erase_if(backlogs, [](const BacklogFigures& each) { return each.type.empty(); });
  return backlogs;
}

}  // namespace stepd::http
