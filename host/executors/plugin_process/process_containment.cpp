#include "host/executors/plugin_process/process_containment.hpp"

#include <chrono>
#include <memory>
#include <utility>

#include "base/json/json_value.hpp"
#include "host/executors/plugin_process/confinement.hpp"
#include "host/executors/plugin_process/description.hpp"
#include "host/executors/plugin_process/process_module.hpp"

namespace stepd::contained {
namespace {

/// Each time it has gone by, for as long as the module is there.
void look_for_idleness(ProcessFloor& floor, const std::weak_ptr<ProcessModule>& module,
                       std::chrono::milliseconds span) {
  floor.supervisor.run_after(span, [&floor, module, span] {
    const auto there = module.lock();
    if (!there) return;
    there->end_if_unused();
    look_for_idleness(floor, module, span);
  });
}

}  // namespace

ProcessContainment::~ProcessContainment() {
  for (const auto& [plugin, pool] : pools_) pool->close();
}

void ProcessContainment::cancel_starts() {
  const std::scoped_lock lock(mutex_);
  for (const auto& [plugin, pool] : pools_) pool->cancel_starts();
}

engine::CallsObserved ProcessContainment::observe(const std::vector<engine::CallId>& calls) {
  engine::CallsObserved seen;
  const std::scoped_lock lock(mutex_);
  for (const auto& [plugin, pool] : pools_) {
    for (const auto& process : pool->processes_with_calls()) {
      seen.threads.merge(process->observe(calls).threads);
    }
  }
  return seen;
}

std::shared_ptr<ProcessPool> ProcessContainment::pool_of(const std::string& plugin) {
  const std::scoped_lock lock(mutex_);
  if (const auto known = pools_.find(plugin); known != pools_.end()) return known->second;
  return pools_.emplace(plugin, std::make_shared<ProcessPool>(floor_, plugin)).first->second;
}

std::variant<plugin::ContainedPlugin, plugin::BadDescription> ProcessContainment::open(
    const std::filesystem::path& module, const std::string& plugin,
    const boost::json::object& configuration, const plugin::SecretPlaces& secrets) {
  return open_in(pool_of(plugin), plugin, {module, text::text_of(configuration), secrets, {}});
}

std::variant<plugin::ContainedPlugin, plugin::BadDescription> ProcessContainment::open_preview(
    const std::filesystem::path& module, const std::string& plugin,
    const boost::json::object& configuration, const plugin::SecretPlaces& secrets) {
  return open_in(std::make_shared<ProcessPool>(floor_, plugin), plugin,
                 {.module = module,
                  .configuration = text::text_of(configuration),
                  .secrets = secrets,
                  .backoffs = {},
                  .is_retired = true,  // Such a build starts only the processes that it needs.
                  .runs_init = !floor_.settings.limits_of(plugin).is_exclusive});
}

std::variant<plugin::ContainedPlugin, plugin::BadDescription> ProcessContainment::open_in(
    std::shared_ptr<ProcessPool> pool, const std::string& plugin, ProcessPool::Build planned) {
  const ProcessLimits& limits = floor_.settings.limits_of(plugin);
  if (auto fault = fault_of(limits.fence, landlock_version())) {
    return plugin::BadDescription{std::move(fault->fact), std::move(fault->cure)};
  }
  KillUnlessKept live(LiveProcess::start(floor_, plugin, planned.module));
  auto described = live->open(planned.configuration, planned.secrets);
  if (auto* fault = std::get_if<LiveProcess::Fault>(&described)) {
    return plugin::BadDescription{std::move(fault->fact), std::move(fault->cure)};
  }
  auto checked = checked_again(std::get<Described>(described));
  if (auto* bad = std::get_if<plugin::BadDescription>(&checked)) return std::move(*bad);
  plugin::Fence in_force = live->fence();
  planned.backoffs.resize(limits.count);
  const bool is_preview = planned.is_retired;
  auto build = std::make_shared<ProcessPool::Build>(std::move(planned));
  const auto process = std::make_shared<ProcessModule>(floor_.settings, plugin, std::move(pool),
                                                       std::move(build), live.keep());
  // A replaced build's processes end even if `idle_after` is off.
  const engine::Duration idle_after = limits.idle_after.value_or(std::chrono::minutes(10));
  // A preview's pool closes with its module, which the supervisor's thread must therefore not hold.
  if (!is_preview) {
    look_for_idleness(floor_, process, std::chrono::ceil<std::chrono::milliseconds>(idle_after));
  }
  return plugin::ContainedPlugin{
      .description = std::get<plugin::PluginDescription>(std::move(checked)),
      .module = process,
      .fence = std::move(in_force)};
}

}  // namespace stepd::contained
