#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "host/config/config.hpp"
#include "host/core/runtime/call_secrets.hpp"
#include "host/core/runtime/work_floor.hpp"
#include "host/executors/plugin_loader/plugin_registry.hpp"
#include "host/features/access/access.hpp"

/// What plugins say, and what is said of them, without the secrets that they were given.
namespace stepd::daemon {

/// With the daemon and with plugins in its process, which may speak for as long as that lives.
using SharedSecrets = std::shared_ptr<runtime::CallSecrets>;

[[nodiscard]] decltype(plugin::RegistrySettings::log) log_of_plugins(const SharedSecrets& secrets);
[[nodiscard]] decltype(runtime::WorkFloor::log) log_of_calls(const SharedSecrets& secrets);

/// Logs what has become of builds.
void log_loading(const plugin::PluginRegistry::Loading& loading, runtime::CallSecrets& secrets);

/// Of tables that no plugin answers to, and that there is none at all.
void log_what_lacks(const Config& config, const plugin::PluginRegistry& registry);

/// Tells the log what has become of builds, and the audit where that is new to it. One thread at a
/// time.
class BuildLog {
 public:
  /// Both are borrowed and outlive it.
  BuildLog(access::Access& access, runtime::CallSecrets& secrets);

  void tell(const plugin::PluginRegistry::Loading& loading);
  [[nodiscard]] std::vector<plugin::PluginLine> blotted(std::vector<plugin::PluginLine> lines);

 private:
  access::Audit& audit_;
  runtime::CallSecrets& secrets_;
  std::map<std::string, access::Deed> last_;  // in the audit, by what it is about
};

/// `fault` is empty if the new processes have started.
void log_restart(const std::string& plugin, const std::string& fault);

}  // namespace stepd::daemon
