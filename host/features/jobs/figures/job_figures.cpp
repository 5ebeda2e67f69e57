#include "host/features/jobs/figures/job_figures.hpp"

#include <algorithm>
#include <chrono>
#include <limits>

namespace stepd::http {
namespace {

constexpr std::size_t jobs_read_at_once = 10'000;
// A range of ids cuts at most two blocks, and their jobs are read again.
constexpr std::size_t jobs_per_block = 1000;

std::set<engine::JobId> failures_with_rerun(storage::Survey& survey,
                                            std::span<const storage::JobFacts> jobs) {
  std::vector<engine::JobId> failures;
  for (const storage::JobFacts& job : jobs) {
    if (job.settled_at && !job.failure_tags.empty()) failures.push_back(job.id);
  }
  std::set<engine::JobId> origins;
  if (failures.empty()) return origins;
  for (const storage::RerunLine& rerun : survey.reruns(failures)) origins.insert(rerun.origin);
  return origins;
}

void visit_jobs(storage::Survey& survey, std::span<const storage::JobFacts> jobs,
                const storage::JobRange& range, const GroupVisitor& visitor) {
  JobSummary summary;
  summary.add(jobs, failures_with_rerun(survey, jobs));
  summary.visit({range.from, range.before}, visitor);
}

/// Without the blocks that the range cuts.
std::uint64_t count_summarized(const JobSummary& summary, const storage::JobRange& range) {
  std::uint64_t jobs = 0;
  const auto selects = [&range](const JobKind& kind) {
    return range.tenant.empty() || kind.tenant == range.tenant;
  };
  summary.visit({range.from, range.before},
                {selects, [&jobs](const JobKind&, const JobGroup& group) { jobs += group.jobs; }});
  return jobs;
}

}  // namespace

void JobFigures::visit_all(storage::JobRange range, const GroupVisitor& visitor) {
  while (range.from < range.before) {
    const auto jobs = survey_.job_facts(range, jobs_read_at_once);
    visit_jobs(survey_, jobs, range, visitor);
    if (jobs.size() < jobs_read_at_once) return;
    range.before = jobs.back().id;
  }
}

Coverage JobFigures::visit_quickly(storage::JobRange range, const GroupVisitor& visitor) {
  const auto snapshot = last_snapshot();
  const bool is_large = snapshot && count_summarized(snapshot->summary, range) > jobs_read_at_once;
  if (!is_large) {
    const auto jobs = survey_.job_facts(range, jobs_read_at_once + 1);
    const bool has_more = jobs.size() > jobs_read_at_once;
    if (!has_more || !snapshot || snapshot->summary.end() <= range.from) {
      if (has_more) request_renewal();
      visit_jobs(survey_, jobs, range, visitor);
      return {.complete = !has_more};
    }
  }
  request_renewal();

  // A part of the jobs that came after the summary would show as a dip in a chart.
  storage::JobRange later = range;
  later.from = snapshot->summary.end();
  const auto newest = survey_.job_facts(later, jobs_read_at_once + 1);
  if (newest.size() <= jobs_read_at_once) visit_jobs(survey_, newest, later, visitor);
  range.before = std::min(range.before, later.from);

  // The newest block is left to be read again, since its jobs are the most likely to have changed.
  const IdRange summarized =
      snapshot->summary.visit({range.from, {range.before.value - 1}}, visitor);
  Coverage coverage{.counted_at = snapshot->begun_at};
  for (const IdRange edge :
       {IdRange{range.from, summarized.from}, IdRange{summarized.before, range.before}}) {
    const storage::JobRange part{range.tenant, edge.from, edge.before, range.with_failure_tags};
    const auto jobs = survey_.job_facts(part, jobs_read_at_once);
    visit_jobs(survey_, jobs, part, visitor);
    if (jobs.size() == jobs_read_at_once) coverage.complete = false;
  }
  return coverage;
}

std::shared_ptr<const JobFigures::Snapshot> JobFigures::last_snapshot() {
  const std::scoped_lock lock(mutex_);
  return snapshot_;
}

void JobFigures::request_renewal() {
  const std::scoped_lock lock(mutex_);
  is_requested_ = true;
  requested_.notify_one();
  if (!thread_.joinable()) {
    thread_ = std::jthread([this](const std::stop_token& stop) { run(stop); });
  }
}

void JobFigures::run(const std::stop_token& stop) {
  constexpr std::chrono::minutes kept_unused{10};
  constexpr engine::Duration rest_min = std::chrono::seconds(1);
  constexpr int rest_per_work = 19;
  std::unique_lock lock(mutex_);
  while (!stop.stop_requested()) {
    if (!requested_.wait_for(lock, stop, kept_unused, [this] { return is_requested_; })) {
      snapshot_.reset();
      continue;
    }
    is_requested_ = false;
    lock.unlock();
    const engine::SteadyPoint begun = clock_.steady();
    auto renewed = summarize(stop);
    const engine::Duration rest = std::max(rest_min, (clock_.steady() - begun) * rest_per_work);
    lock.lock();
    if (renewed) snapshot_ = std::move(renewed);
    requested_.wait_for(lock, stop, rest, [] { return false; });
  }
}

std::shared_ptr<const JobFigures::Snapshot> JobFigures::summarize(const std::stop_token& stop) try {
  auto snapshot = std::make_shared<Snapshot>();
  snapshot->begun_at = clock_.now().wall;
  storage::JobRange range{.before = {std::numeric_limits<std::int64_t>::max()},
                          .with_failure_tags = true};
  while (!stop.stop_requested()) {
    const auto jobs = survey_.job_facts(range, jobs_per_block);
    snapshot->summary.add(jobs, failures_with_rerun(survey_, jobs));
    if (jobs.size() < jobs_per_block) return snapshot;
    range.before = jobs.back().id;
  }
  return nullptr;
} catch (const std::exception& error) {
  on_failure_(error.what());
  return nullptr;
}

}  // namespace stepd::http
