#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>

#include "storage/store.hpp"

namespace stepd::daemon {

/// Calls `read` for every job of the store, under the terms of `Reader::read_each`. Returns the
/// number of jobs.
std::size_t read_each_job(storage::Reader& reader, const std::function<void(engine::JobId)>& read);

/// Returns the number of jobs by the store's counters.
[[nodiscard]] std::uint64_t counted_jobs(storage::Reader& reader);

/// Shows on stderr how many jobs a command has read, if that is a terminal. The line is cleared
/// when the bar is destroyed. One thread uses it.
class ProgressBar final {
 public:
  explicit ProgressBar(std::uint64_t total);
  ~ProgressBar();
  ProgressBar(const ProgressBar&) = delete;
  ProgressBar& operator=(const ProgressBar&) = delete;

  void advance();

 private:
  const std::uint64_t total_;
  const bool is_shown_;
  std::uint64_t done_ = 0;
};

}  // namespace stepd::daemon
