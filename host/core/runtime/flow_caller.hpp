#pragma once

#include <utility>

#include "host/core/runtime/clock.hpp"
#include "host/core/runtime/host.hpp"
#include "host/core/runtime/plugin_turns.hpp"
#include "host/core/runtime/postings/function_submits.hpp"
#include "host/core/runtime/step_caller.hpp"
#include "host/core/values/large_values.hpp"
#include "model/flow.hpp"
#include "storage/store.hpp"

namespace stepd::runtime {

/// Runs the calls of stepd.flow, stepd.submit and stepd.send itself, and has another caller run all
/// others. It gives a plugin's workflow function its turn, and each call its large values.
class FlowCaller final : public StepCaller {
 public:
  /// The first three are borrowed and outlive it.
  FlowCaller(StepCaller& caller, values::LargeValues& large_values, const Clock& clock,
             const engine::Limits& limits, FunctionSubmits submits)
      : caller_(caller),
        large_values_(large_values),
        reader_(large_values.reader()),
        clock_(clock),
        limits_(limits),
        submits_(std::move(submits)) {}

  [[nodiscard]] engine::Outcome run(const engine::CallRequest& request, plugin::CallPorts& ports,
                                    std::stop_token stop) override;
  /// No plugin offers stepd.flow, so its calls are never sent ahead. Neither are a function's.
  [[nodiscard]] Share send_ahead(std::span<const engine::CallRequest* const> calls,
                                 engine::TimePoint now) override;
  [[nodiscard]] bool runs_here(const engine::CallRequest& request) const override {
    return request.type == engine::flow_step_type || is_submit(request) ||
           caller_.runs_here(request);
  }
  void timed_out(const engine::CallRequest& request) override { caller_.timed_out(request); }

 private:
  [[nodiscard]] static bool is_submit(const engine::CallRequest& request) {
    return request.module == engine::ModuleHash{} &&
           (request.type == engine::submit_step_type || request.type == engine::send_step_type ||
            request.type == engine::call_step_type);
  }
  /// Runs a call that is no flow's, with its parts filled in (Z5).
  [[nodiscard]] engine::Outcome run_whole(const engine::CallRequest& request,
                                          plugin::CallPorts& ports, const std::stop_token& stop);
  [[nodiscard]] engine::Outcome run_function(const engine::CallRequest& request,
                                             plugin::CallPorts& ports, const std::stop_token& stop);

  StepCaller& caller_;
  values::LargeValues& large_values_;
  storage::Reader& reader_;
  const Clock& clock_;
  const engine::Limits limits_;
  const FunctionSubmits submits_;
  PluginTurns plugin_turns_;
};

}  // namespace stepd::runtime
