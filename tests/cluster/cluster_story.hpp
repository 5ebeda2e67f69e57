#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "tests/cluster/shared_record.hpp"

namespace stepd::cluster_tests {

struct StoryResult {
  std::string breach{};                       // empty: every rule was kept
  std::map<std::string, std::size_t> seen{};  // see Judge::seen
};

/// Two to four hosts get jobs, events, messages, edits and verbs for fifteen simulated seconds.
/// Meanwhile, in three stories of four, hosts are killed, frozen, cut off, drained and started.
[[nodiscard]] StoryResult play_story(std::uint64_t seed, StoreBug bug = StoreBug::none);

}  // namespace stepd::cluster_tests
