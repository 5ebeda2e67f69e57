#pragma once

#include <atomic>

#include "host/core/runtime/clock.hpp"

namespace stepd::runtime {

/// A clock whose wall time an application's test can move ahead (T2). Its steady time is that of
/// the other clock, because threads wait by it. Any thread may use it.
class SkippingClock final : public Clock {
 public:
  /// `local` is borrowed.
  explicit SkippingClock(const Clock& local) : local_(local) {}

  void skip(engine::Duration by) { skipped_ = skipped_.load() + by; }

  [[nodiscard]] engine::Now now() const override {
    engine::Now now = local_.now();
    now.wall += skipped_.load();
    return now;
  }
  [[nodiscard]] engine::SteadyPoint steady() const override { return local_.steady(); }

 private:
  const Clock& local_;
  std::atomic<engine::Duration> skipped_{};
};

}  // namespace stepd::runtime
