#include "host/core/runtime/metrics/settled_jobs.hpp"

#include <algorithm>
#include <utility>
#include <vector>

namespace stepd::runtime {

void SettledJobs::add(std::span<const engine::JobSettled> jobs) {
  const std::scoped_lock lock(mutex_);
  for (const engine::JobSettled& job : jobs) {
    Count& count = count_of(job.workflow.empty() ? without_workflow : job.workflow);
    const auto bucket = std::ranges::lower_bound(bounds, job.took) - bounds.begin();
    ++count.by_state.at(static_cast<std::size_t>(job.state));
    ++count.by_duration.at(static_cast<std::size_t>(bucket));
    count.seconds += std::chrono::duration<double>(job.took).count();
  }
}

void SettledJobs::expect_workflows(storage::Reader& reader) {
  const std::uint64_t revision = reader.definitions_revision();
  if (const std::scoped_lock lock(mutex_); revision_ == revision || is_full()) return;
  std::vector<std::string> names;
  for (const auto kind : {engine::DefinitionKind::workflow, engine::DefinitionKind::function}) {
    for (engine::StoredDefinition& row : reader.definitions_of_kind(kind)) {
      names.push_back(std::move(row.key.name));
    }
  }
  const std::scoped_lock lock(mutex_);
  for (const std::string& name : names) static_cast<void>(count_of(name));
  revision_ = revision;
}

SettledJobs::Counts SettledJobs::counts() const {
  const std::scoped_lock lock(mutex_);
  return counts_;
}

void SettledJobs::add_notice(std::string_view code) {
  const std::scoped_lock lock(mutex_);
  ++notices_[std::string(code)];
}

std::uint64_t SettledJobs::notices(std::string_view code) const {
  const std::scoped_lock lock(mutex_);
  const auto found = notices_.find(code);
  return found != notices_.end() ? found->second : 0;
}

SettledJobs::Count& SettledJobs::count_of(std::string_view workflow) {
  if (const auto found = counts_.find(workflow); found != counts_.end()) return found->second;
  return is_full() ? counts_.find(others)->second : counts_[std::string(workflow)];
}

}  // namespace stepd::runtime
