#pragma once

#include <algorithm>
#include <chrono>

#include "model/time.hpp"

namespace stepd::daemon {

/// How long work that can wait rests, so that jobs keep their speed: not at all in a daemon that
/// does nothing else, and up to `rest_max` times as long as it has worked in one that keeps a
/// processor busy. A low priority does not do: disk, memory and the client are shared, too.
class ModestPace {
 public:
  static constexpr int rest_max = 15;

  struct Clocks {
    engine::Duration steady{};
    engine::Duration own_cpu{};
    engine::Duration daemon_cpu{};  // the own included
  };
  explicit ModestPace(Clocks now) : last_(now) {}

  [[nodiscard]] engine::Duration rest(Clocks now) {
    const engine::Duration worked = now.own_cpu - last_.own_cpu;
    if (worked < at_a_time) return {};
    const engine::Duration passed = std::max(now.steady - last_.steady, worked);
    const engine::Duration others = now.daemon_cpu - last_.daemon_cpu - worked;
    last_ = now;
    const engine::Duration busy = std::clamp(others, engine::Duration::zero(), passed);
    return std::min(worked * rest_max, longest) * busy.count() / passed.count();
  }

 private:
  static constexpr engine::Duration at_a_time = std::chrono::milliseconds(4);
  static constexpr engine::Duration longest = std::chrono::milliseconds(250);

  Clocks last_;
};

}  // namespace stepd::daemon
