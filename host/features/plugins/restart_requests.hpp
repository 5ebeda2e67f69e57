#pragma once

#include <mutex>
#include <set>
#include <string>
#include <utility>

namespace stepd::daemon {

/// Passes the ids of plugins that are to be restarted from a thread that must not block to one that
/// may. Any thread may call it.
class RestartRequests final {
 public:
  void add(const std::string& plugin) {
    const std::scoped_lock lock(mutex_);
    plugins_.insert(plugin);
  }
  [[nodiscard]] std::set<std::string> take() {
    const std::scoped_lock lock(mutex_);
    return std::exchange(plugins_, {});
  }

 private:
  std::mutex mutex_;
  std::set<std::string> plugins_;
};

}  // namespace stepd::daemon
