#include "host/core/engine/builds.hpp"

#include <algorithm>

#include "host/core/rules/label_choice.hpp"
#include "host/core/rules/label_rules.hpp"
#include "host/core/rules/pool_rules.hpp"
#include "host/core/rules/withdrawn_builds.hpp"
#include "model/worker_pool.hpp"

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

std::shared_ptr<const Catalogue> Builds::with_absent_workers(
    std::shared_ptr<const Catalogue> offered) {
  return absent_workers_.follow(*host_.catalogue, std::move(offered), host_.now.steady,
                                3 * host_.settings.worker_lease);
}

void Builds::note_change(const Catalogue& previous) {
  if (offered_labels(previous) != offered_labels(*host_.catalogue)) offer(label_choice_need);
  const Catalogue before = without_members(previous);
  const Catalogue after = without_members(*host_.catalogue);
  for (const auto& [name, type] : after.types) {
    const StepType* known = before.find(name);
    if (!known || *known != type) offer_type(name);
  }
  for (const auto& [name, builds] : after.earlier) {
    if (!std::ranges::equal(before.earlier_builds(name), builds)) offer_type(name);
  }
  if (before != after) pools_expected_until_ = host_.now.steady + host_.settings.worker_lease;
  if (!std::exchange(worker_targets_, {}).empty()) window_.note_store_grew();
  update_foreign_targets();
}

void Builds::offer_all() {
  for (const auto& [name, type] : host_.catalogue->types) offer_type(name);
  offer(quota_need);
}

void Builds::offer_type(const std::string& name) {
  const StepType* loaded = host_.catalogue->find(name);
  if (loaded == nullptr || !loaded->is_of_workers()) types_to_offer_.insert(name);
  types_to_offer_.insert(other_build_of(name));
}

/// The step that has waited longest chooses the next host. Each host first calls the steps that are
/// ready for it, so every hand-over is followed by progress. A step that waits for a permit chooses
/// none: no host could call it.
void Builds::plan_hand_over(ActiveJob& active) {
  const JobState& job = active.state();
  IndexSet ready_here;
  std::optional<StepIndex> oldest;
  for (const StepIndex step : job.progress.active) {
    if (!std::holds_alternative<Ready>(job.steps[step].condition)) continue;
    const Obstacle found = obstacle(job, step, *host_.catalogue);
    if (found == Obstacle::none) ready_here.insert(step);
    if (found != Obstacle::elsewhere || active.permits.waits(step)) continue;
    if (!oldest || job.steps[step].ready_since < job.steps[*oldest].ready_since) oldest = step;
  }
  if (!oldest) {
    active.hand_over = {};
    return;
  }
  if (!active.hand_over) active.hand_over = HandOver{.last_calls = std::move(ready_here)};
  const StepType& build = *build_for(job, *oldest, *host_.catalogue);
  std::uint64_t& target = active.hand_over->target;
  target = target_of(build, !may_use_withdrawn_build(job, *oldest));
  if (!build.is_of_workers()) return;
  const PoolChoice choice = choose_pools(job, *oldest, *host_.catalogue);
  if (!choice.barred) return;
  // Having the pool is not enough, because some of its workers are barred from the call (U20).
  target ^= choice.worker_elsewhere.value >> 1U;
  worker_targets_.insert(target);
}

/// Jobs that were left to a host that has gone may be claimed now.
void Builds::update_foreign_targets() {
  std::vector<std::uint64_t> targets = targets_elsewhere(*host_.catalogue);
  if (targets == foreign_targets_) return;
  foreign_targets_ = std::move(targets);
  window_.note_store_grew();
}

}  // namespace stepd::engine
