#pragma once

#include "host/core/runtime/step_caller.hpp"
#include "host/executors/plugin_loader/plugin_registry.hpp"
#include "model/definition.hpp"

namespace stepd::runtime {

/// Runs the code that the loaded plugins offer.
class ModuleCaller final : public StepCaller {
 public:
  /// The registry is borrowed and outlives it.
  ModuleCaller(const plugin::PluginRegistry& plugins, const engine::Limits& limits)
      : plugins_(plugins), limits_(limits) {}

  [[nodiscard]] engine::Outcome run(const engine::CallRequest& request, plugin::CallPorts& ports,
                                    std::stop_token stop) override;
  [[nodiscard]] Share send_ahead(std::span<const engine::CallRequest* const> calls,
                                 engine::TimePoint now) override;
  [[nodiscard]] bool runs_here(const engine::CallRequest& request) const override;
  void timed_out(const engine::CallRequest& request) override;

 private:
  const plugin::PluginRegistry& plugins_;
  const engine::Limits limits_;
};

}  // namespace stepd::runtime
