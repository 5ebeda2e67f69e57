#include "host/features/egress/cluster_listeners.hpp"

#include <fstream>
#include <sstream>
#include <utility>

#include "base/system/process_identity.hpp"
#include "host/config/log.hpp"

namespace stepd::daemon {

ClusterListeners::ClusterListeners(const std::filesystem::path& state_dir)
    : file_(std::filesystem::absolute(state_dir) / "listeners") {
  std::error_code unknown;
  network_ = plugin::boot_id() + "/" +
             std::filesystem::read_symlink("/proc/self/ns/net", unknown).string();
}

std::string ClusterListeners::announcement(const TokenFreeListeners& own) const {
  std::ostringstream lines;
  for (const std::string& each : own.patterns()) lines << network_ << ' ' << each << '\n';
  for (const std::string& each : own.remote_patterns()) lines << "* " << each << '\n';
  return lines.str();
}

/// The file is not synced, because each start writes it before any call.
void ClusterListeners::follow(const storage::HostList& list) {
  std::string content;
  for (const storage::HostLine& host : list.hosts) {
    std::istringstream lines(host.identity.listeners);
    for (std::string scope, address;
         std::getline(lines, scope, ' ') && std::getline(lines, address);) {
      if (scope == "*" || scope == network_) content.append(address).append("\n");
    }
  }
  if (content == written_) return;
  const std::string draft = file_.string() + ".new";
  const bool is_drafted = (std::ofstream(draft) << content).flush().good();
  std::error_code error;
  if (is_drafted) std::filesystem::rename(draft, file_, error);
  const bool was_failing = std::exchange(is_failing_, !is_drafted || error);
  if (!is_failing_) {
    written_ = std::move(content);
  } else if (!was_failing) {
    log::error("steps can reach the token-free listeners of new hosts" +
               log::field("reason", file_.string() + " cannot be written: make room"));
  }
}

}  // namespace stepd::daemon
