#include "host/features/jobs/figures/job_summary.hpp"

#include <algorithm>
#include <bit>
#include <chrono>

namespace stepd::http {
namespace {

std::uint32_t minute_of(engine::TimePoint time) {
  const auto minute = std::chrono::floor<std::chrono::minutes>(time.time_since_epoch()).count();
  return static_cast<std::uint32_t>(std::clamp<std::int64_t>(minute, 0, JobGroup::never - 1));
}

bool are_of_one_kind(const storage::JobFacts& one, const storage::JobFacts& other) {
  return one.word == other.word && one.attention == other.attention &&
         one.is_child == other.is_child && one.is_body == other.is_body &&
         one.is_successful_undo == other.is_successful_undo && one.tenant == other.tenant &&
         one.failure_tags == other.failure_tags;
}

/// Adds the last group to the one before it, if they differ only in their number of jobs.
void merge_last(std::vector<JobGroup>& groups) {
  if (groups.size() < 2) return;
  JobGroup& previous = groups[groups.size() - 2];
  JobGroup last = groups.back();
  last.jobs = previous.jobs;
  if (last != previous) return;
  previous.jobs += groups.back().jobs;
  groups.pop_back();
}

}  // namespace

std::uint8_t latency_class_of(engine::Duration latency) {
  const auto length = static_cast<std::uint64_t>(
      std::max<std::int64_t>(std::chrono::ceil<std::chrono::milliseconds>(latency).count(), 0));
  if (length < 8) return static_cast<std::uint8_t>(length);
  const auto shift = static_cast<std::uint64_t>(std::bit_width(length)) - 3;
  return static_cast<std::uint8_t>(4 * shift + ((length - 1) >> shift) + 1);
}

std::uint64_t milliseconds_of(std::size_t latency_class) {
  return latency_class < 8 ? latency_class : (latency_class % 4 + 4) << (latency_class / 4 - 1);
}

std::uint32_t JobSummary::index_of_kind(const storage::JobFacts& job, bool has_rerun) {
  JobKind kind{job.tenant,       job.word,    job.attention,
               job.is_child,     job.is_body, job.is_successful_undo,
               job.failure_tags, has_rerun};
  std::ranges::sort(kind.failure_tags);
  const auto next = static_cast<std::uint32_t>(kinds_.size());
  return kinds_.try_emplace(std::move(kind), next).first->second;
}

void JobSummary::add(std::span<const storage::JobFacts> jobs,
                     const std::set<engine::JobId>& with_rerun) {
  if (jobs.empty()) return;
  std::vector<JobGroup> runs;
  const storage::JobFacts* previous = nullptr;
  for (const storage::JobFacts& job : jobs) {
    const engine::TimePoint created = engine::created_at(job.id);
    const bool has_rerun = with_rerun.contains(job.id);
    const bool is_alike = previous != nullptr && are_of_one_kind(job, *previous) &&
                          has_rerun == with_rerun.contains(previous->id);
    JobGroup group{.kind = is_alike ? runs.back().kind : index_of_kind(job, has_rerun),
                   .submitted = minute_of(created),
                   .jobs = 1};
    if (job.settled_at) group.settled = minute_of(*job.settled_at);
    if (job.settled_at && job.word == engine::JobWord::succeeded) {
      group.latency_class = latency_class_of(*job.settled_at - created);
    }
    runs.push_back(group);
    merge_last(runs);
    previous = &job;
  }
  std::ranges::sort(runs);
  Block block{.ids = {jobs.back().id, {jobs.front().id.value + 1}}, .groups = {}};
  for (const JobGroup& run : runs) {
    block.groups.push_back(run);
    merge_last(block.groups);
  }
  block.groups.shrink_to_fit();
  blocks_.push_back(std::move(block));
}

IdRange JobSummary::visit(IdRange range, const GroupVisitor& visitor) const {
  std::vector<const JobKind*> selected(kinds_.size());
  for (const auto& [kind, index] : kinds_) {
    if (visitor.selects(kind)) selected[index] = &kind;
  }
  IdRange visited{range.from, range.from};
  for (const Block& block : blocks_) {
    if (block.ids.before > range.before) continue;
    if (block.ids.from < range.from) break;
    visited = {block.ids.from, std::max(visited.before, block.ids.before)};
    for (const JobGroup& group : block.groups) {
      if (const JobKind* kind = selected[group.kind]) visitor.visit(*kind, group);
    }
  }
  return visited;
}

}  // namespace stepd::http
