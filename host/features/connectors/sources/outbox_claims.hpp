#pragma once

#include <chrono>
#include <map>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "host/config/current_config.hpp"
#include "host/core/runtime/step_caller.hpp"
#include "host/features/connectors/connection_check.hpp"

namespace stepd::daemon {

/// Finds the outboxes that this installation is to read, and names the installation to the calls
/// that read them (P19). It has another caller run the calls. Any thread may call it.
class OutboxClaims final : public runtime::StepCaller {
 public:
  /// The references are borrowed and outlive it.
  OutboxClaims(runtime::StepCaller& caller, const CurrentConfig& config, runtime::Host& host,
               std::string installation)
      : caller_(caller), config_(config), host_(host), installation_(std::move(installation)) {}

  /// Asks the databases whose turn it is, for up to ten seconds. Returns whether an outbox has
  /// become ours. One thread at a time calls it.
  [[nodiscard]] bool look(ConnectionCheck& connections);
  [[nodiscard]] bool is_ours(const std::string& tenant, const std::string& database) const;
  /// Reports the outboxes whose rows lie unread although they were looked at.
  [[nodiscard]] std::vector<http::Finding> findings() const;

  [[nodiscard]] engine::Outcome run(const engine::CallRequest& request, plugin::CallPorts& ports,
                                    std::stop_token stop) override;
  /// A call that reads an outbox is never sent ahead.
  [[nodiscard]] Share send_ahead(std::span<const engine::CallRequest* const> calls,
                                 engine::TimePoint now) override;
  [[nodiscard]] bool runs_here(const engine::CallRequest& request) const override {
    return caller_.runs_here(request);
  }
  void timed_out(const engine::CallRequest& request) override { caller_.timed_out(request); }

 private:
  using Clock = std::chrono::steady_clock;
  using TenantDatabase = std::pair<std::string, std::string>;
  struct Outbox {
    bool is_ours = false;
    std::string first_row{};
    Clock::time_point first_row_since{};
    Clock::time_point look_at{};
    std::string obstacle{};  // This keeps stepd from claiming rows that lie unread.
  };

  [[nodiscard]] std::vector<engine::CallRequest> due_calls();
  [[nodiscard]] bool note(const engine::CallRequest& call,
                          const std::optional<engine::Outcome>& outcome);

  runtime::StepCaller& caller_;
  const CurrentConfig& config_;
  runtime::Host& host_;
  const std::string installation_;
  mutable std::mutex mutex_;  // guards the next two
  std::shared_ptr<const Config> looked_with_;
  std::map<TenantDatabase, Outbox> outboxes_;
};

}  // namespace stepd::daemon
