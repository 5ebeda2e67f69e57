#include "storage/postgres/sharing/batch_access.hpp"

#include <algorithm>
#include <variant>

namespace stepd::storage::postgres {
namespace {

// A shared write takes an advisory lock for each key. This is the default of the server's setting
// `max_locks_per_transaction`.
constexpr std::size_t keys_max = 64;

/// Lists the jobs whose rows a change may read or write, apart from those that it only wakes.
std::vector<JobId> jobs_of(const Change& change) {
  std::vector<JobId> jobs{change.job};
  const auto add_steps = [&jobs](const std::vector<engine::Ancestor>& steps) {
    for (const engine::Ancestor& step : steps) jobs.push_back(step.job);
  };
  for (const NewJob& child : change.children) {
    jobs.push_back(child.id);
    add_steps(child.ancestors);
  }
  if (change.for_parent) {
    jobs.push_back(change.for_parent->parent.job);
    add_steps(change.for_parent->ancestors);
  }
  if (change.assumed) {
    if (const auto& parent = change.assumed->wanted_as) jobs.push_back(parent->job);
    add_steps(change.assumed->unmarked);
  }
  if (change.raised_tags) jobs.push_back(change.raised_tags->job);
  return jobs;
}

/// Tells the access of each item of one batch, in their order. The answers rise from `jobs` over
/// `permits` to `store`, so an item needs the greatest one of its parts.
class ItemAccess {
 public:
  explicit ItemAccess(const std::unordered_set<std::int64_t>& held) : held_(held) {}

  Access of(const NewJob& job) {
    created_.insert(job.id.value);
    if (job.failure || job.derivation || (job.key && ++keys_ > keys_max)) return Access::store;
    return job.permits ? Access::permits : Access::jobs;
  }

  Access of(const Change& change) {
    const bool is_own = held_.contains(change.job.value) || created_.contains(change.job.value);
    if (!is_own || change.hears_letters || !change.given_up.empty() || change.observed ||
        change.instance_end || change.remove || change.replacement ||
        !change.cancelled_children.empty() || !change.discarded.empty()) {
      return Access::store;
    }
    const auto waits_for_event = [](const engine::StepWait& wait) { return !wait.key.empty(); };
    const bool has_events = !change.taken.empty() || !change.returned.empty() ||
                            std::ranges::any_of(change.waits, waits_for_event);
    Access access = has_events || change.permits || change.state ? Access::permits : Access::jobs;
    for (const NewJob& child : change.children) access = std::max(access, of(child));
    for (const SentMessage& message : change.messages) access = std::max(access, of(message));
    return access;
  }

  Access of(const SentMessage& message) {
    for (const engine::Delivery& to : message.deliveries) {
      const bool is_for_instance = to.to_function || (to.to_method && to.job && !to.child);
      if (!is_for_instance || to.once || (to.job && of(*to.job) == Access::store)) {
        return Access::store;
      }
    }
    return Access::permits;
  }

  Access of(const Posting& posting) {
    if (const auto* message = std::get_if<SentMessage>(&posting)) return of(*message);
    const bool is_shareable = std::holds_alternative<SentEvent>(posting) ||
                              std::holds_alternative<engine::StateWrite>(posting) ||
                              std::holds_alternative<engine::AdmissionsDue>(posting);
    return is_shareable ? Access::permits : Access::store;
  }

 private:
  const std::unordered_set<std::int64_t>& held_;
  std::unordered_set<std::int64_t> created_;
  std::size_t keys_ = 0;
};

}  // namespace

AccessPlan plan_access(const BatchItems& items, const std::unordered_set<std::int64_t>& held) {
  ItemAccess access(held);
  Access widest = Access::jobs;
  std::vector<bool> early;
  std::unordered_set<std::int64_t> late_jobs;
  const auto is_late = [&late_jobs](JobId job) { return late_jobs.contains(job.value); };
  for (const NewJob& job : items.submits) {
    const Access needed = access.of(job);
    widest = std::max(widest, needed);
    early.push_back(needed == Access::jobs);
    if (!early.back()) late_jobs.insert(job.id.value);
  }
  for (const Change& change : items.changes) {
    const Access needed = access.of(change);
    widest = std::max(widest, needed);
    early.push_back(needed == Access::jobs &&
                    (late_jobs.empty() || std::ranges::none_of(jobs_of(change), is_late)));
    if (early.back()) continue;
    for (const JobId job : jobs_of(change)) late_jobs.insert(job.value);
  }
  for (const Posting& posting : items.postings) widest = std::max(widest, access.of(posting));
  if (widest != Access::permits || std::ranges::count(early, true) == 0) return {.first = widest};
  return {.first = Access::jobs, .early = std::move(early)};
}

}  // namespace stepd::storage::postgres
