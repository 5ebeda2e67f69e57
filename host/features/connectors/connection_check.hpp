#pragma once

#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <future>
#include <list>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "host/config/config.hpp"
#include "host/core/runtime/host.hpp"
#include "host/core/runtime/step_caller.hpp"
#include "host/features/doctor/upkeep.hpp"

namespace stepd::daemon {

/// The doctor's check of the configured databases and brokers. It calls their plugins' `inspect`
/// and `check` steps directly, so it records no job and also works on a full disk (X39). Any
/// thread.
class ConnectionCheck {
 public:
  /// The references are borrowed and outlive it. `client` is the store's name for brokers (M37).
  ConnectionCheck(runtime::Host& host, runtime::StepCaller& caller, std::string client)
      : host_(host), caller_(caller), client_(std::move(client)) {}

  /// Returns within ten seconds. A call that takes longer is left to its own time-outs, because
  /// stopping it by force would interrupt the other calls in its plugin's process.
  [[nodiscard]] std::vector<http::Finding> findings(const Config& config);
  /// One outcome for each request that could be started; none where the call has not returned.
  [[nodiscard]] std::vector<std::optional<engine::Outcome>> call_all(
      std::vector<engine::CallRequest> requests);

  /// Starts no more calls, and asks those under way to stop.
  void stop();
  /// False if calls are still under way after this time. The destructor would wait for them.
  [[nodiscard]] bool wait_until_idle(engine::Duration longest);

 private:
  using Deadline = std::chrono::steady_clock::time_point;

  [[nodiscard]] engine::Outcome call(const engine::CallRequest& request, Deadline deadline);

  runtime::Host& host_;
  runtime::StepCaller& caller_;
  const std::string client_;
  std::stop_source stop_;
  std::mutex mutex_;  // guards what is below
  std::condition_variable_any call_ended_;
  std::size_t running_ = 0;
  std::uint64_t started_ = 0;
  std::list<std::future<void>> calls_;  // last, so that they end before the rest is destroyed
};

}  // namespace stepd::daemon
