#include "storage/claim_candidate.hpp"

#include <algorithm>

#include "model/record.hpp"

namespace stepd::storage {
namespace {

/// What has not been read yet is made up, as early as it can be.
std::vector<DueJob> first_jobs_of(ClaimCandidate& group, std::size_t count,
                                  const std::set<engine::JobId>& taken) {
  std::vector<DueJob> found = group.jobs;
  const std::size_t skipped =
      std::erase_if(found, [&taken](const DueJob& job) { return taken.contains(job.id); });
  if (found.size() < count) group.wanted = std::max(group.wanted, count + 2 * skipped);
  found.resize(group.has_all ? std::min(count, found.size()) : count,
               group.jobs.empty() ? group.from : group.jobs.back());
  return found;
}

/// Also reads the `count` unread groups with the earliest turn, in case the choice comes to them.
void read_ahead(std::span<ClaimCandidate> candidates, std::size_t count, std::size_t jobs_each) {
  std::vector<ClaimCandidate*> unread;
  for (ClaimCandidate& each : candidates) {
    if (each.wanted == 0) unread.push_back(&each);
  }
  const auto end = unread.begin() + static_cast<std::ptrdiff_t>(std::min(count, unread.size()));
  std::ranges::nth_element(unread, end, {}, [](const ClaimCandidate* each) {
    return engine::turn_of(each->from.due, each->priority);
  });
  std::for_each(unread.begin(), end,
                [jobs_each](ClaimCandidate* each) { each->wanted = jobs_each; });
}

}  // namespace

std::optional<DueJob> ClaimCandidate::first_apart_from(const std::set<engine::JobId>& taken) const {
  for (const DueJob& job : jobs) {
    if (!taken.contains(job.id)) return job;
  }
  if (has_all) return std::nullopt;
  return jobs.empty() ? from : jobs.back();
}

std::vector<engine::JobId> try_choice(ClaimOrder& order, std::span<ClaimCandidate> candidates,
                                      const engine::ClaimJobs& ask, std::size_t round,
                                      const std::set<engine::JobId>& taken) {
  std::vector<DueGroup> groups;
  groups.reserve(candidates.size());
  for (const ClaimCandidate& each : candidates) {
    groups.push_back({each.tenant, each.priority, each.from.due});
  }
  auto jobs = order.choose(groups, ask, [&](std::size_t group, std::size_t count) {
    return first_jobs_of(candidates[group], count, taken);
  });
  if (std::ranges::none_of(candidates, &ClaimCandidate::lacks_jobs)) return jobs;
  constexpr std::size_t jobs_ahead_max = 4096;
  const std::size_t groups_ahead = std::size_t{16} << (2 * std::min<std::size_t>(round, 4));
  read_ahead(candidates, groups_ahead, std::min(ask.limit, jobs_ahead_max) / groups.size() + 1);
  return jobs;
}

}  // namespace stepd::storage
