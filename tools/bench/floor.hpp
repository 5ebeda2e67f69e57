#pragma once

#include <chrono>
#include <cstddef>
#include <filesystem>
#include <limits>

namespace stepd::bench {

/// What a bare SQLite does, in transactions as large as the daemon's. A job is a row when it is
/// accepted, a row for each of its `rows`, and an update at its end.
struct Floor {
  double jobs_per_second = 0;
  double cpu_microseconds_per_job = 0;
  double bytes_per_job = 0;
};
struct FloorWork {
  std::size_t jobs = 0;
  int rows = 3;
  /// Jobs that are stored before the clock starts, of which the first `jobs` are read and run. With
  /// 0, accepting the jobs is timed too.
  std::size_t queued = 0;
  /// Senders that wait for their answers limit the jobs that one transaction can accept.
  std::size_t accepted_together_max = std::numeric_limits<std::size_t>::max();
  bool sets_timer = false;  // the last update makes the job due later instead of ending it
};
/// Every function here deletes what is in `folder`.
[[nodiscard]] Floor measure_floor(const std::filesystem::path& folder, const FloorWork& work);

/// Jobs a second that can be accepted at most from senders who each wait for their answer: a synced
/// commit has one row of each, and nothing else takes any time.
struct Senders {
  std::size_t jobs = 0;
  std::size_t connections = 0;
};
[[nodiscard]] double measure_accepting(const std::filesystem::path& folder, const Senders& senders);

/// Half of all lone jobs take no longer: four synced commits, one after the other.
[[nodiscard]] std::chrono::microseconds measure_four_commits(const std::filesystem::path& folder,
                                                             std::size_t jobs);

}  // namespace stepd::bench
