#pragma once

#include <filesystem>
#include <optional>
#include <string>

#include "host/features/egress/token_free_listeners.hpp"
#include "storage/hosts.hpp"

namespace stepd::daemon {

/// Tells this host's plugins the token-free listeners of all hosts (X55), through a file in the
/// state folder. One thread at a time.
class ClusterListeners final {
 public:
  explicit ClusterListeners(const std::filesystem::path& state_dir);

  [[nodiscard]] const std::filesystem::path& file() const { return file_; }
  /// Returns `HostIdentity::listeners`. Each line has a network, or "*" for any, and an address.
  [[nodiscard]] std::string announcement(const TokenFreeListeners& own) const;
  /// Rewrites the file if it is out of date. A failure is logged, and the next call tries again.
  void follow(const storage::HostList& list);

 private:
  std::filesystem::path file_;
  std::string network_;  // Hosts that agree in this share their loopback addresses.
  std::optional<std::string> written_;
  bool is_failing_ = false;
};

}  // namespace stepd::daemon
