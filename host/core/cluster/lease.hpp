#pragma once

#include <algorithm>
#include <chrono>

#include "model/time.hpp"

namespace stepd::cluster {

inline constexpr engine::Duration heartbeat_interval = std::chrono::milliseconds(500);

/// Until when a host may run calls (N4). It reads no clock: all times are of one clock that goes on
/// while the machine sleeps.
///
///   last answered beat sent          stop_at        kill_at              others may bury
///   |------------- calls run ----------|--- 2 s ------|------- 3 s ---------|
class Lease {
 public:
  static constexpr engine::Duration stop_before_end = std::chrono::seconds(5);
  static constexpr engine::Duration kill_before_end = std::chrono::seconds(3);

  explicit Lease(engine::Duration length) : length_(length) {}

  /// A heartbeat that was sent at this time has been answered.
  void renew(engine::SteadyPoint sent_at) { ends_at_ = std::max(ends_at_, sent_at + length_); }

  /// False before the first renewal.
  [[nodiscard]] bool allows_calls(engine::SteadyPoint now) const { return now < stop_at(); }
  /// From here on no call starts, and running calls are asked to stop.
  [[nodiscard]] engine::SteadyPoint stop_at() const { return ends_at_ - stop_before_end; }
  /// The process must die by then if a call still runs.
  [[nodiscard]] engine::SteadyPoint kill_at() const { return ends_at_ - kill_before_end; }

 private:
  engine::Duration length_;
  engine::SteadyPoint ends_at_{};
};

}  // namespace stepd::cluster
