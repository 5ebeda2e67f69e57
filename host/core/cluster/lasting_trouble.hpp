#pragma once

#include <chrono>
#include <optional>
#include <string>

#include "model/time.hpp"

namespace stepd::cluster {

/// A host reports a failure of its connections once it has lasted so long (N16).
inline constexpr engine::Duration trouble_after = std::chrono::seconds(3);

/// Tells a lasting failure from a passing one. It reads no clock. One thread at a time.
class LastingTrouble {
 public:
  /// Takes the present failure, or an empty text if there is none. It returns that failure if all
  /// samples since `trouble_after` ago were failures, and otherwise an empty text.
  [[nodiscard]] std::string sample(const std::string& failure, engine::SteadyPoint now) {
    if (failure.empty()) {
      since_.reset();
      return {};
    }
    if (!since_) since_ = now;
    return now - *since_ >= trouble_after ? failure : std::string();
  }

 private:
  std::optional<engine::SteadyPoint> since_;
};

}  // namespace stepd::cluster
