#include "base/system/usable_cores.hpp"

#include <sched.h>

#include <algorithm>
#include <cstdint>
#include <fstream>
#include <string>

namespace stepd::plugin {
namespace {

/// Reads the files of cgroups v2 and v1. Without a quota they hold "max" and -1.
std::int64_t within_quota(std::int64_t cores, const std::filesystem::path& group) {
  std::int64_t quota = 0;
  std::int64_t period = 0;
  std::ifstream(group / "cpu.max") >> quota >> period;
  std::ifstream(group / "cpu.cfs_quota_us") >> quota;
  std::ifstream(group / "cpu.cfs_period_us") >> period;
  return quota > 0 && period > 0 ? std::min(cores, (quota + period - 1) / period) : cores;
}

}  // namespace

std::size_t usable_cores(const std::filesystem::path& root) {
  cpu_set_t allowed;
  // The call fails only on a machine that has more cores than the set can hold.
  std::int64_t cores =
      ::sched_getaffinity(0, sizeof allowed, &allowed) == 0 ? CPU_COUNT(&allowed) : CPU_SETSIZE;
  std::ifstream groups(root / "proc/self/cgroup");
  // A line is "number:controllers:path", and the controllers name the mount; see cgroups(7).
  for (std::string number, controllers, path; std::getline(groups, number, ':') &&
                                              std::getline(groups, controllers, ':') &&
                                              std::getline(groups, path);) {
    std::filesystem::path group = root / "sys/fs/cgroup" / controllers;
    cores = within_quota(cores, group);
    for (const auto& name : std::filesystem::path(path).relative_path()) {
      cores = within_quota(cores, group /= name);
    }
  }
  return static_cast<std::size_t>(cores);
}

}  // namespace stepd::plugin
