#include <algorithm>

#include "host/core/definition/step_snapshot.hpp"
#include "host/core/engine/engine_state.hpp"
#include "host/core/rules/label_choice.hpp"
#include "host/core/rules/label_rules.hpp"
#include "host/core/rules/pool_rules.hpp"
#include "host/core/rules/withdrawn_builds.hpp"
#include "model/worker_pool.hpp"

/// Builds that come and go (J8), and handing a job to the host that has its build (N8).
namespace stepd::engine {

namespace {

/// Workers come, go and rest without changing which builds there are.
Catalogue without_members(Catalogue catalogue) {
  for (auto& [name, type] : catalogue.types) type.workers.members.clear();
  for (auto& [name, builds] : catalogue.earlier) {
    for (EarlierBuild& build : builds) build.type.workers.members.clear();
  }
  return catalogue;
}

}  // namespace

void Engine::State::on(CatalogueChanged& event) {
  event.catalogue = absent_workers.follow(*catalogue, std::move(event.catalogue), now.steady,
                                          3 * settings.worker_lease);
  if (offered_labels(*catalogue) != offered_labels(*event.catalogue))
    types_to_offer.emplace(label_choice_need);
  const Catalogue before = without_members(*catalogue);
  const Catalogue after = without_members(*event.catalogue);
  catalogue = std::move(event.catalogue);
  for (const auto& [name, type] : after.types) {
    const StepType* known = before.find(name);
    if (!known || *known != type) offer_type(name);
  }
  for (const auto& [name, builds] : after.earlier) {
    if (!std::ranges::equal(before.earlier_builds(name), builds)) offer_type(name);
  }
  workers.set_catalogue(*catalogue);
  if (before != after) pools_expected_until = now.steady + settings.worker_lease;
  if (!std::exchange(worker_targets, {}).empty()) window.note_store_grew();
  update_foreign_targets();
  subscribe_plugins();
  for (auto& [id, active] : jobs) {
    // What leaves memory just now is made due by the offer, once it has left.
    if (!active->leaving) touch(*active);
  }
}

void Engine::State::offer_type(const std::string& name) {
  const StepType* loaded = catalogue->find(name);
  if (loaded == nullptr || !loaded->is_of_workers()) types_to_offer.insert(name);
  types_to_offer.insert(other_build_of(name));
}

std::string Engine::State::need_of(const JobState& job, StepIndex step) const {
  if (lacks_labelled_worker(job, step, *catalogue)) return backlog_key(job, step);
  const std::string& type = job.definition->steps[step].type;
  if (lacks_label_choice(job, step, *catalogue))
    return backlog_key(type, label_pattern_of(job, step));
  const StepType* loaded = catalogue->find(type);
  return loaded != nullptr && loaded->pool == PoolState::serving ? other_build_of(type) : type;
}

/// The step that has waited longest chooses the next host. Each host first calls the steps that are
/// ready for it, so every hand-over is followed by progress. A step that waits for a permit chooses
/// none: no host could call it.
void Engine::State::plan_hand_over(ActiveJob& active) {
  const JobState& job = active.state();
  IndexSet ready_here;
  std::optional<StepIndex> oldest;
  for (const StepIndex step : job.progress.active) {
    if (!std::holds_alternative<Ready>(job.steps[step].condition)) continue;
    const Obstacle found = obstacle(job, step, *catalogue);
    if (found == Obstacle::none) ready_here.insert(step);
    if (found != Obstacle::elsewhere || active.permits.waits(step)) continue;
    if (!oldest || job.steps[step].ready_since < job.steps[*oldest].ready_since) oldest = step;
  }
  if (!oldest) {
    active.hand_over = {};
    return;
  }
  if (!active.hand_over) active.hand_over = HandOver{.last_calls = std::move(ready_here)};
  const StepType& build = *build_for(job, *oldest, *catalogue);
  std::uint64_t& target = active.hand_over->target;
  target = target_of(build, !may_use_withdrawn_build(job, *oldest));
  if (!build.is_of_workers()) return;
  const PoolChoice choice = choose_pools(job, *oldest, *catalogue);
  if (!choice.barred) return;
  // Having the pool is not enough, because some of its workers are barred from the call (U20).
  target ^= choice.worker_elsewhere.value >> 1U;
  worker_targets.insert(target);
}

/// Jobs that were left to a host that has gone may be claimed now.
void Engine::State::update_foreign_targets() {
  std::vector<std::uint64_t> targets = targets_elsewhere(*catalogue);
  if (targets == foreign_targets) return;
  foreign_targets = std::move(targets);
  window.note_store_grew();
}

void Engine::State::prefer_subscriber(JobDefinition& definition,
                                      std::string_view message_type) const {
  StepDefinition& step = definition.steps.front();
  if (!definition.message || definition.message->subscriber != step.type) return;
  const StepType* loaded = catalogue->find(step.type);
  if (loaded == nullptr || loaded->subscribes_to(message_type)) return;
  for (const EarlierBuild& build : catalogue->earlier_builds(step.type)) {
    if (!build.loaded_elsewhere || !build.type.subscribes_to(message_type)) continue;
    step.snapshot = snapshot_of(build.type, step, settings.defaults, definition);
    return;
  }
}

/// The other host may know of a newer build than this one has heard of. A second later both know
/// the same catalogues, so they do not undo each other's edits.
void Engine::State::check_subscriptions() {
  if (resubscribe_at || subscribers.edits_for(*catalogue).empty()) return;
  resubscribe_at = now.steady + std::chrono::seconds(1);
}

}  // namespace stepd::engine
