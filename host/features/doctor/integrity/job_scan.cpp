#include "host/features/doctor/integrity/job_scan.hpp"

#include <unistd.h>

#include <algorithm>
#include <iostream>
#include <string>

namespace stepd::daemon {

std::size_t read_each_job(storage::Reader& reader, const std::function<void(engine::JobId)>& read) {
  constexpr std::size_t jobs_at_once = 1000;
  std::size_t count = 0;
  for (auto lines = reader.page({}, {}, jobs_at_once); !lines.empty();
       lines = reader.page({}, lines.back().id, jobs_at_once)) {
    count += reader.read_each(lines.size(), [&](std::size_t at) { read(lines[at].id); });
  }
  return count;
}

std::uint64_t counted_jobs(storage::Reader& reader) {
  std::uint64_t jobs = 0;
  for (const storage::Count& count : reader.counts()) jobs += count.jobs;
  return jobs;
}

ProgressBar::ProgressBar(std::uint64_t total)
    : total_(total), is_shown_(total != 0 && ::isatty(STDERR_FILENO) != 0) {}

ProgressBar::~ProgressBar() {
  if (is_shown_) std::cerr << "\r\x1b[K";
}

void ProgressBar::advance() {
  constexpr std::uint64_t width = 30;
  constexpr std::uint64_t jobs_per_update = 1000;
  const std::uint64_t done = std::min(done_++, total_);
  if (!is_shown_ || done % jobs_per_update != 0) return;
  std::string bar(done * width / total_, '#');
  bar.resize(width, '.');
  std::cerr << "\r[" + bar + "] " + std::to_string(done) + " of " + std::to_string(total_) +
                   " jobs";
}

}  // namespace stepd::daemon
