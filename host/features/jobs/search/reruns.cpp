#include "host/features/jobs/search/reruns.hpp"

#include <algorithm>
#include <set>
#include <utility>

namespace stepd::http {
namespace {

using engine::JobId;
using storage::RerunLine;

bool may_succeed(const RerunLine& rerun) {
  return !rerun.word || *rerun.word == engine::JobWord::succeeded ||
         !engine::is_settled(*rerun.word);
}

}  // namespace

Reruns::Reruns(storage::Survey& survey, const std::vector<JobId>& jobs,
               std::string_view not_made_by) {
  constexpr std::size_t origins_per_read = 1000;
  std::set<JobId> seen(jobs.begin(), jobs.end());
  std::vector<JobId> unread(seen.begin(), seen.end());
  while (!unread.empty()) {
    const auto count = static_cast<std::ptrdiff_t>(std::min(origins_per_read, unread.size()));
    const std::vector<JobId> origins(unread.end() - count, unread.end());
    unread.erase(unread.end() - count, unread.end());
    for (const RerunLine& rerun : survey.reruns(origins)) {
      if (!not_made_by.empty() && rerun.request_id == not_made_by) continue;
      if (seen.insert(rerun.job).second) unread.push_back(rerun.job);
      by_origin_.emplace(rerun.origin, rerun);
    }
  }
}

std::vector<const RerunLine*> Reruns::descendants(JobId job) const {
  std::vector<const RerunLine*> found;
  for (std::size_t visited = 0; visited <= found.size(); ++visited) {
    const auto [first, end] = by_origin_.equal_range(visited == 0 ? job : found[visited - 1]->job);
    for (auto each = first; each != end; ++each) found.push_back(&each->second);
  }
  return found;
}

std::optional<RerunLine> Reruns::replacing(JobId job) const {
  std::optional<RerunLine> newest;
  for (const RerunLine* rerun : descendants(job)) {
    if (may_succeed(*rerun) && (!newest || newest->job < rerun->job)) newest = *rerun;
  }
  return newest;
}

JobId Reruns::newest() const {
  JobId found;
  for (const auto& [origin, rerun] : by_origin_) found = std::max(found, rerun.job);
  return found;
}

std::vector<JobId> Reruns::without_replaced(std::vector<JobId> jobs) const {
  const std::set<JobId> selected(jobs.begin(), jobs.end());
  std::set<JobId> replaced;
  for (const JobId job : selected) {
    const std::vector<const RerunLine*> runs = descendants(job);
    JobId latest;
    for (const RerunLine* run : runs) {
      if (may_succeed(*run) || selected.contains(run->job)) latest = std::max(latest, run->job);
    }
    if (latest == JobId{}) continue;
    replaced.insert(job);
    // A failed rerun is also replaced by a later rerun of its origin.
    for (const RerunLine* run : runs) {
      if (run->job < latest || may_succeed(*run)) replaced.insert(run->job);
    }
  }
  std::erase_if(jobs, [&replaced](JobId job) { return replaced.contains(job); });
  return jobs;
}

}  // namespace stepd::http
