#include "host/core/engine/core_shares.hpp"

#include <algorithm>
#include <utility>

#include "model/shared_catalogue.hpp"

namespace stepd::engine {
namespace {

using std::chrono::milliseconds;

/// These bound how long a few expensive calls can slow down the cheap ones of their type.
constexpr Duration cost_max = 4 * CoreShares::whole_core;
constexpr Duration cost_after_sleep_max = std::chrono::seconds(5);

/// A single look may catch a computing call at a lock or a page fault.
constexpr std::size_t looks_until_asleep = 2;

constexpr int patience_factor = 4;

void set_weights(CoreShares::Call& call, Duration weight, Duration reserved) {
  weight = std::min(weight, CoreShares::whole_core);
  reserved = std::min(reserved, CoreShares::whole_core);
  const Duration added = weight - std::exchange(call.weight, weight);
  call.type->load += added;
  call.type->plugin->load += added;
  call.type->reserved += reserved - std::exchange(call.reserved, reserved);
}

/// Returns the CPU time that the call has been seen to use in one stretch.
Duration note_look(CoreShares::Call& call, const CallsObserved::Thread& thread) {
  const Duration used = thread.cpu - call.thread_cpu.value_or(thread.cpu);
  call.looks_asleep = thread.is_runnable ? 0 : call.looks_asleep + 1;
  if (!call.thread_cpu || call.looks_asleep >= looks_until_asleep) call.thread_cpu = thread.cpu;
  return std::max(used, Duration::zero());
}

void observe_plugin(CoreShares::Plugin& plugin, const CallsObserved& seen, SteadyPoint now) {
  std::map<CoreShares::Type*, Duration> used_by_new_sleepers;
  std::map<CoreShares::Type*, Duration> overdue_at;
  for (CoreShares::Call& call : plugin.calls) {
    const auto thread = seen.threads.find(call.id);
    if (thread == seen.threads.end()) continue;
    CoreShares::Type& type = *call.type;
    const Duration used = note_look(call, thread->second);
    const Duration age = now - call.began;
    const bool is_asleep = call.looks_asleep >= looks_until_asleep;
    if (is_asleep && !call.used_before_sleep) {
      call.used_before_sleep = used;
      used_by_new_sleepers[&type] = std::max(used_by_new_sleepers[&type], used);
    }
    if (!is_asleep && !call.has_timeout && age >= type.patience &&
        !std::exchange(call.is_overdue, true)) {
      overdue_at[&type] = type.patience;
    }
    set_weights(call, is_asleep || call.is_overdue ? Duration::zero() : std::max(type.cost, used),
                age < type.cost_after_sleep ? call.reserved : Duration::zero());
  }
  // A type whose calls only sleep doubles its calls in each round, also if none of them ends.
  for (const auto& [type, used] : used_by_new_sleepers) {
    type->cost = std::min(std::max({used, type->cost_after_sleep, type->cost / 2}), cost_max);
  }
  for (const auto& [type, patience] : overdue_at) type->patience = patience * patience_factor;
}

bool lacks_room(const CoreShares::Plugin& plugin) {
  return std::ranges::any_of(plugin.types,
                             [](const auto& each) { return !each.second.has_room(); });
}

}  // namespace

bool CoreShares::Type::has_room() const {
  return (load < whole_core || plugin->load < plugin->capacity) && reserved < plugin->capacity;
}

CoreShares::Type* CoreShares::type(std::string_view name, const Catalogue& catalogue) {
  const StepType* loaded = settings_.cores_of ? catalogue.find(name) : nullptr;
  if (loaded == nullptr || loaded->is_function || loaded->is_of_workers()) return nullptr;
  const std::string_view id = plugin_id_of(*loaded);
  auto found = plugins_.find(id);
  if (found == plugins_.end()) {
    found = plugins_.emplace(id, Plugin{.capacity = whole_core * settings_.cores_of(id)}).first;
  }
  Plugin& plugin = found->second;
  if (plugin.capacity == Duration::zero()) return nullptr;
  if (const auto known = plugin.types.find(name); known != plugin.types.end()) {
    return &known->second;
  }
  const Type unknown{.plugin = &plugin, .patience = settings_.worker_lease};
  return &plugin.types.emplace(name, unknown).first->second;
}

CoreShares::Type* CoreShares::begin(const CallRequest& request, const HostContext& host) {
  Type* const own = type(request.type, *host.catalogue);
  if (own == nullptr) return nullptr;
  own->plugin->calls.push_back({.id = request.id,
                                .type = own,
                                .began = host.now.steady,
                                .has_timeout = request.timeout != Duration::zero()});
  set_weights(own->plugin->calls.back(), own->cost, own->cost_after_sleep);
  return own;
}

void CoreShares::end(Type& type, const CallId& id) {
  const auto call = std::ranges::find(type.plugin->calls, id, &Call::id);
  if (call == type.plugin->calls.end()) return;
  set_weights(*call, {}, {});
  type.plugin->calls.erase(call);
}

/// The cost rises at once and falls slowly. It takes two calls in a row to raise the cost after
/// sleep, because that holds back calls which may only wait.
void CoreShares::measure(Type& type, const CallReported& report) const {
  const auto call = std::ranges::find(type.plugin->calls, report.call, &Call::id);
  const std::optional<Duration> measured = report.outcome.used.cpu;
  if (!measured) return;
  const Duration cpu = *measured;
  if (call == type.plugin->calls.end()) return;
  type.cost = std::clamp(cpu, type.cost * 7 / 8, cost_max);
  type.patience =
      std::max({settings_.worker_lease, report.took * patience_factor, type.patience * 7 / 8});
  Duration late = std::min(cpu, type.cost_after_sleep);
  if (const auto early = call->used_before_sleep) {
    late = std::max(cpu - *early, Duration::zero());
    // Calls that would not use half of the cores even in all slots need no pacing.
    const auto cores = type.plugin->capacity / whole_core;
    if (2 * late * settings_.calls_max < report.took * cores) late = {};
    const Duration before = std::exchange(type.last_cost_after_sleep, late);
    late = std::min({late, before, cost_after_sleep_max});
  }
  type.cost_after_sleep = late;
}

/// Looks become rarer as the calls age, and as there are more of them to pay for.
void CoreShares::plan_look(bool do_steps_wait, SteadyPoint now) {
  if (!do_steps_wait) return look_at_.reset();
  Duration pause = whole_core;
  for (const auto& [id, plugin] : plugins_) {
    if (plugin.calls.empty() || !lacks_room(plugin)) continue;
    const Duration least = milliseconds(4 + plugin.calls.size());
    pause = std::min(pause, std::max(least, (now - plugin.calls.back().began) / 8));
  }
  look_at_ = std::min(look_at_.value_or(SteadyPoint::max()), now + pause);
}

std::vector<CallId> CoreShares::calls_to_observe() const {
  std::vector<CallId> ids;
  for (const auto& [id, plugin] : plugins_) {
    if (!lacks_room(plugin)) continue;
    for (const Call& call : plugin.calls) ids.push_back(call.id);
  }
  return ids;
}

void CoreShares::observe(const CallsObserved& seen, SteadyPoint now) {
  look_at_.reset();
  for (auto& [id, plugin] : plugins_) observe_plugin(plugin, seen, now);
}

}  // namespace stepd::engine
