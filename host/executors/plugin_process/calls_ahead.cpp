#include <algorithm>
#include <atomic>
#include <limits>
#include <optional>
#include <utility>

#include "host/executors/plugin_process/process_module.hpp"

namespace stepd::contained {

class ProcessModule::SentAhead final : public plugin::CallsAhead {
 public:
  SentAhead(ProcessModule& module, ProcessPool::Lease lease)
      : module_(module),
        lease_(std::move(lease)),
        printed_(lease_.seat().process().prints_for(nullptr)) {}

  std::optional<engine::Outcome> next(const engine::CallRequest& request, plugin::CallPorts& ports,
                                      std::stop_token stop) override {
    const auto since_sent = [this] {
      return std::chrono::floor<engine::Duration>(std::chrono::steady_clock::now() - sent_at_);
    };
    auto heard =
        hear_call(lease_.seat(), request, ports, std::move(stop), module_.settings_.limits);
    auto outcome = module_.judged(std::move(heard), lease_, request, ports);
    if (outcome && outcome->used.ran) {
      outcome->used.ran = std::clamp(*outcome->used.ran, engine::Duration::zero(), since_sent());
    }
    has_ended_ = !outcome;
    lease_.seat().turn_to_next();
    return outcome;
  }

  std::size_t take_back() override {
    return has_ended_ ? std::numeric_limits<std::size_t>::max() : lease_.seat().take_back();
  }

 private:
  ProcessModule& module_;
  ProcessPool::Lease lease_;
  const PrintOwners::Call printed_;
  std::atomic<bool> has_ended_ = false;  // the process, before it began with all of them
  const std::chrono::steady_clock::time_point sent_at_ = std::chrono::steady_clock::now();
};

std::unique_ptr<plugin::CallsAhead> ProcessModule::send_ahead(
    std::span<const engine::CallRequest* const> calls, engine::TimePoint now) {
  // A suspect runs alone, and what starts a process is left to the calls themselves.
  const auto runs_alone = [this](const auto* call) { return demand_of(*call).suspect.has_value(); };
  if (std::ranges::any_of(calls, runs_alone)) return nullptr;
  auto lease = pool_->try_acquire(build_, calls.size());
  if (!lease || !send_calls(lease->seat(), now, calls)) return nullptr;
  return std::make_unique<SentAhead>(*this, *std::move(lease));
}

}  // namespace stepd::contained
