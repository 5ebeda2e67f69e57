#pragma once

#include <atomic>
#include <chrono>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <variant>

#include "host/executors/plugin_loader/containment.hpp"
#include "host/executors/plugin_process/conversation.hpp"
#include "host/executors/plugin_process/pool/process_pool.hpp"

namespace stepd::contained {

/// Runs the calls of one build in the processes of its plugin's pool. It decides which call has
/// ended a process, and remembers the steps that must run alone (A7).
class ProcessModule final : public plugin::ContainedModule {
 public:
  /// `opened` is the process that has described the build. The settings are borrowed.
  ProcessModule(const ProcessSettings& settings, std::string plugin,
                std::shared_ptr<ProcessPool> pool, ProcessPool::SharedBuild build,
                std::shared_ptr<LiveProcess> opened);
  ~ProcessModule() override { pool_->remove(build_); }
  ProcessModule(const ProcessModule&) = delete;
  ProcessModule& operator=(const ProcessModule&) = delete;

  std::optional<std::string> start() override { return pool_->start(build_, opened_.keep()); }
  engine::Outcome run(const engine::CallRequest& request, plugin::CallPorts& ports,
                      std::stop_token stop) override;
  std::unique_ptr<plugin::CallsAhead> send_ahead(std::span<const engine::CallRequest* const> calls,
                                                 engine::TimePoint now) override;
  void retire() override { pool_->retire(build_); }
  void recall() override { pool_->recall(build_); }
  void end_if_unused() { pool_->end_if_unused(build_); }
  std::optional<std::string> quiesce(std::chrono::milliseconds budget) override {
    return pool_->quiesce(build_, budget);
  }

 private:
  class SentAhead;

  [[nodiscard]] ProcessPool::Demand demand_of(const engine::CallRequest& request);
  [[nodiscard]] std::optional<engine::Outcome> judged(std::variant<engine::Outcome, Unheard> heard,
                                                      ProcessPool::Lease& lease,
                                                      const engine::CallRequest& request,
                                                      plugin::CallPorts& ports);
  [[nodiscard]] engine::Outcome outcome_of(const Death& death, const ProcessPool::Lease& lease,
                                           const engine::CallRequest& request) const;
  void set_suspect(const engine::CallRequest& request, bool is_suspect);

  const ProcessSettings& settings_;
  const std::string plugin_;
  const std::shared_ptr<ProcessPool> pool_;  // The containment and the plugin's modules own it.
  const ProcessPool::SharedBuild build_;
  KillUnlessKept opened_;

  std::atomic<bool> has_suspects_ = false;  // It spares most calls the mutex.
  std::mutex mutex_;
  std::set<ProcessPool::StepKey> suspects_;
};

}  // namespace stepd::contained
