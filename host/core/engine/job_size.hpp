#pragma once

#include <algorithm>
#include <cstddef>

#include "host/core/rules/job_state.hpp"

namespace stepd::engine {

/// The window has this many bytes for each job that it can hold (D13).
inline constexpr std::size_t place_bytes = std::size_t{64} << 10U;

/// Returns how many places of the window so many jobs with so many bytes take.
[[nodiscard]] constexpr std::size_t places_of(std::size_t jobs, std::size_t bytes) {
  return std::max(jobs, bytes / place_bytes);
}

/// Estimates the memory that one job takes. It adds up the job's journal rows, and measures the
/// state only now and then, because rows also replace what earlier ones have brought.
class JobSize {
 public:
  JobSize() = default;
  JobSize(const JobDefinition& job, std::size_t definition_bytes)
      : structure_(job.steps.size() * (sizeof(StepDefinition) + sizeof(StepState))),
        definition_(definition_bytes) {}
  JobSize(const JobState& job, const LoadedJob& record);

  /// The job's state already includes these rows.
  void add_rows(const JobState& job, std::size_t bytes) {
    unmeasured_ += bytes;
    if (unmeasured_ > place_bytes / 4 + structure_ / 64) measure(job);
  }

  [[nodiscard]] std::size_t bytes() const { return structure_ + data(); }
  /// Such a job's calls are never sent ahead.
  [[nodiscard]] bool is_large() const { return data() > 4 * place_bytes; }

 private:
  [[nodiscard]] std::size_t data() const { return definition_ + measured_ + unmeasured_; }
  void measure(const JobState& job);

  std::size_t structure_ = 0;
  std::size_t definition_ = 0;
  std::size_t measured_ = 0;
  std::size_t unmeasured_ = 0;
};

}  // namespace stepd::engine
