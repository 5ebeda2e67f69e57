#pragma once

#include <memory>
#include <mutex>
#include <utility>

#include "host/config/config.hpp"

namespace stepd::daemon {

/// The configuration in effect: that of the start, with what reloads have changed. Any thread.
class CurrentConfig {
 public:
  explicit CurrentConfig(Config config) { replace(std::move(config)); }

  /// The caller shares the snapshot, which a reload does not change.
  [[nodiscard]] std::shared_ptr<const Config> snapshot() const {
    const std::scoped_lock lock(mutex_);
    return config_;
  }

  void replace(Config config) {
    auto next = std::make_shared<const Config>(std::move(config));
    const std::scoped_lock lock(mutex_);
    config_ = std::move(next);
  }

 private:
  mutable std::mutex mutex_;  // It guards `config_`.
  std::shared_ptr<const Config> config_;
};

}  // namespace stepd::daemon
