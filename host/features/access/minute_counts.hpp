#pragma once

#include <chrono>
#include <map>
#include <mutex>
#include <string>

#include "model/time.hpp"

namespace stepd::access {

/// How often each of some things has happened in the present minute. Any thread.
class MinuteCounts {
 public:
  /// With this time. Beyond ten thousand things all further ones count as one.
  [[nodiscard]] std::size_t add(const std::string& thing, engine::SteadyPoint now) {
    constexpr std::size_t things_max = 10'000;
    const std::scoped_lock lock(mutex_);
    if (now >= until_) {
      counts_.clear();
      until_ = now + std::chrono::minutes(1);
    }
    return ++counts_[counts_.size() < things_max || counts_.contains(thing) ? thing : ""];
  }

 private:
  std::mutex mutex_;  // guards all
  engine::SteadyPoint until_{};
  std::map<std::string, std::size_t> counts_;
};

}  // namespace stepd::access
