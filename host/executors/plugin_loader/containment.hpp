#pragma once

#include <boost/json/object.hpp>
#include <chrono>
#include <filesystem>
#include <memory>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <variant>

#include "host/core/call/calls_ahead.hpp"
#include "host/core/call/fence.hpp"
#include "host/core/call/secrets.hpp"
#include "host/executors/plugin_loader/plugin_description.hpp"

namespace stepd::plugin {

/// A module whose code runs in a process of its own. Any thread.
class ContainedModule {
 public:
  virtual ~ContainedModule() = default;

  /// Has the plugin's init run, here and in every process that takes this one's place. Nothing: it
  /// has started; else what is wrong, to be read after the file's name.
  [[nodiscard]] virtual std::optional<std::string> start() = 0;

  /// As run_call, also when the process ends meanwhile: then that is the outcome. Throws
  /// std::exception when the host has trouble of its own.
  [[nodiscard]] virtual engine::Outcome run(const engine::CallRequest& request, CallPorts& ports,
                                            std::stop_token stop) = 0;

  /// Gives the process all of these, which are known to take next to no time, instead of one after
  /// the other. Null: they have to be run one by one. `now` is the host's clock.
  [[nodiscard]] virtual std::unique_ptr<CallsAhead> send_ahead(
      std::span<const engine::CallRequest* const> calls, engine::TimePoint now) = 0;

  /// Another build takes the new jobs. This one's processes end once they are idle, and a later
  /// call starts another.
  virtual void retire() = 0;
  /// The build takes new jobs, so all its processes are started.
  virtual void recall() = 0;

  /// No call is under way and none will come. Nothing: all is well; else what the plugin answered.
  [[nodiscard]] virtual std::optional<std::string> quiesce(std::chrono::milliseconds budget) = 0;
};

struct ContainedPlugin {
  PluginDescription description;
  std::shared_ptr<ContainedModule> module;  // owned by its step modules alike
  Fence fence{};                            // that its processes are kept behind
};

/// How modules come to processes of their own.
class Containment {
 public:
  virtual ~Containment() = default;
  /// Loads the module of the plugin of this id in a new process and has it describe itself. The
  /// configuration is that of all its processes, and the secrets that it names are read as each of
  /// them starts. Throws std::system_error when there is no process to be had.
  [[nodiscard]] virtual std::variant<ContainedPlugin, BadDescription> open(
      const std::filesystem::path& module, const std::string& plugin,
      const boost::json::object& configuration, const SecretPlaces& secrets) = 0;
  /// Does the same for a build that is only to be checked (J15). It disturbs no other build's
  /// processes, and so an exclusive plugin starts without its init.
  [[nodiscard]] virtual std::variant<ContainedPlugin, BadDescription> open_preview(
      const std::filesystem::path& module, const std::string& plugin,
      const boost::json::object& configuration, const SecretPlaces& secrets) {
    return open(module, plugin, configuration, secrets);
  }
};

}  // namespace stepd::plugin
