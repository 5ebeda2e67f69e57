#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>

#include "model/time.hpp"

namespace stepd::engine {

/// Estimates how many workers will become free in the next moment, from the short calls that ended
/// in the last one. The count halves every 100 ms.
class CallTurnover {
 public:
  void call_ended(Duration took, SteadyPoint now) {
    if (took >= short_below) return;
    count_ = count(now) + 1;
    period_ = period_of(now);
  }

  [[nodiscard]] std::size_t count(SteadyPoint now) const {
    const std::int64_t halvings = period_of(now) - period_;
    return halvings >= 0 && halvings < 32 ? count_ >> halvings : 0;
  }

 private:
  static constexpr Duration short_below = std::chrono::milliseconds(500);

  [[nodiscard]] static std::int64_t period_of(SteadyPoint now) {
    return now.time_since_epoch() / std::chrono::milliseconds(100);
  }

  std::size_t count_ = 0;
  std::int64_t period_ = 0;
};

}  // namespace stepd::engine
