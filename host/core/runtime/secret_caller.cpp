#include "host/core/runtime/secret_caller.hpp"

#include <utility>

namespace stepd::runtime {
namespace {

class BlottedAhead final : public plugin::CallsAhead {
 public:
  BlottedAhead(std::unique_ptr<plugin::CallsAhead> calls, CallSecrets& secrets)
      : calls_(std::move(calls)), secrets_(secrets) {}

  std::optional<engine::Outcome> next(const engine::CallRequest& request, plugin::CallPorts& ports,
                                      std::stop_token stop) override {
    auto outcome = calls_->next(request, ports, std::move(stop));
    if (outcome) secrets_.blot(request, *outcome);
    return outcome;
  }
  std::size_t take_back() override { return calls_->take_back(); }

 private:
  const std::unique_ptr<plugin::CallsAhead> calls_;
  CallSecrets& secrets_;
};

}  // namespace

engine::Outcome SecretCaller::run(const engine::CallRequest& request, plugin::CallPorts& ports,
                                  std::stop_token stop) {
  const auto call = [&](const engine::CallRequest& whole, plugin::CallPorts& own) {
    return caller_.run(whole, own, std::move(stop));
  };
  engine::Outcome outcome =
      request.secrets.empty() ? call(request, ports) : secrets_.run(request, ports, call);
  secrets_.blot(request, outcome);
  return outcome;
}

StepCaller::Share SecretCaller::send_ahead(std::span<const engine::CallRequest* const> calls,
                                           engine::TimePoint now) {
  Share share = caller_.send_ahead(calls, now);
  if (share.ahead) share.ahead = std::make_unique<BlottedAhead>(std::move(share.ahead), secrets_);
  return share;
}

}  // namespace stepd::runtime
