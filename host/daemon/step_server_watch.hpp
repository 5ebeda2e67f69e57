#pragma once

#include <condition_variable>
#include <cstddef>
#include <functional>
#include <mutex>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

#include "host/daemon/config.hpp"
#include "host/plugin/described_steps.hpp"
#include "host/runtime/host.hpp"
#include "host/runtime/step_caller.hpp"

namespace stepd::daemon {

/// The names of the tables `[plugin.remote.servers.NAME]`.
[[nodiscard]] std::vector<std::string> step_server_names(const Config& config);

/// Asks each step server for its step types once a second (J10), through the `remote` plugin. Each
/// has a thread of its own, so that a slow server delays no other. One thread starts and stops it.
class StepServerWatch {
 public:
  /// Called after every poll, from the server's thread.
  using OnDescription =
      std::function<void(const std::string& server, const plugin::ServerDescription& description)>;

  /// The host and the caller are borrowed and outlive it.
  StepServerWatch(const Config& config, const runtime::Host& host, runtime::StepCaller& caller)
      : servers_(step_server_names(config)), host_(host), caller_(caller) {}

  /// Returns when every server has been polled once, or after two seconds.
  void start(const OnDescription& on_description);
  /// No callback runs once it has returned. May be called twice, and before start().
  void stop();

 private:
  void watch(std::size_t index, const OnDescription& on_description, const std::stop_token& stop);
  [[nodiscard]] engine::Outcome poll(std::size_t index, const std::stop_token& stop);

  const std::vector<std::string> servers_;
  const runtime::Host& host_;
  runtime::StepCaller& caller_;
  std::mutex mutex_;  // guards polled_
  std::condition_variable_any changed_;
  std::size_t polled_ = 0;             // servers whose first poll is over
  std::vector<std::jthread> threads_;  // last, so that they end before the rest is destroyed
};

}  // namespace stepd::daemon
