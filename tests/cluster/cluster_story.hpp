#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "tests/cluster/shared_record.hpp"
#include "tests/cluster/simulated_workers.hpp"

namespace stepd::cluster_tests {

struct StoryResult {
  std::string breach{};                       // empty: every rule was kept
  std::map<std::string, std::size_t> seen{};  // see Judge::seen
};

/// Two to four hosts get jobs, events, messages, edits and verbs for fifteen simulated seconds.
/// Meanwhile, in three stories of four, hosts are killed, frozen, cut off, drained and started.
[[nodiscard]] StoryResult play_story(std::uint64_t seed, StoreBug bug = StoreBug::none);

/// Three workers run single and parallel saga steps while the hosts are disturbed in the same ways.
/// Their addresses are fixed or balanced, and two of them may be cut off for longer than a lease.
[[nodiscard]] StoryResult play_worker_story(std::uint64_t seed, WorkerBug bug = WorkerBug::none);

}  // namespace stepd::cluster_tests
