#pragma once

#include <filesystem>
#include <string>
#include <variant>

#include "host/executors/plugin_loader/deploy_plan.hpp"
#include "host/executors/plugin_loader/refusal.hpp"

namespace stepd::http {

/// Changes which builds this host runs (J14, J15). Any thread may use it.
class PluginControl {
 public:
  virtual ~PluginControl() = default;

  /// Returns the folder into which a build is copied before it is checked.
  [[nodiscard]] virtual std::filesystem::path staging_folder() const = 0;
  /// Checks all that needs none of the build's code to run, and then runs `preview`, if it is set.
  [[nodiscard]] virtual std::variant<plugin::DeployPlan, plugin::Refusal> check(
      const std::filesystem::path& staged, const plugin::Preview& preview) = 0;
  /// Loads the files that have changed. A job that is submitted afterwards sees the result.
  virtual void rescan() = 0;
  /// Reverses the plugin's automatic rollbacks here, and asks the other hosts to do so. Returns
  /// whether this host had one, or a build on trial. Throws StoreError and std::system_error.
  virtual bool reinstate(const std::string& id) = 0;
  /// Gives the plugin new processes on this host (A13). Returns why they did not start, or an empty
  /// text. After a failure, the old ones go on.
  [[nodiscard]] virtual std::string restart(const std::string& id) = 0;
};

}  // namespace stepd::http
