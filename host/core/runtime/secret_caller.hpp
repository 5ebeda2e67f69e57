#pragma once

#include "host/core/runtime/call_secrets.hpp"
#include "host/core/runtime/step_caller.hpp"

namespace stepd::runtime {

/// Has another caller run the calls, with their secrets.
class SecretCaller final : public StepCaller {
 public:
  /// Both are borrowed and outlive it.
  SecretCaller(StepCaller& caller, CallSecrets& secrets) : caller_(caller), secrets_(secrets) {}

  [[nodiscard]] engine::Outcome run(const engine::CallRequest& request, plugin::CallPorts& ports,
                                    std::stop_token stop) override;
  [[nodiscard]] Share send_ahead(std::span<const engine::CallRequest* const> calls,
                                 engine::TimePoint now) override;
  [[nodiscard]] bool runs_here(const engine::CallRequest& request) const override {
    return caller_.runs_here(request);
  }
  void timed_out(const engine::CallRequest& request) override { caller_.timed_out(request); }

 private:
  StepCaller& caller_;
  CallSecrets& secrets_;
};

}  // namespace stepd::runtime
