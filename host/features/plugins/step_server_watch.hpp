#pragma once

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <set>
#include <stop_token>
#include <string>
#include <thread>
#include <utility>

#include "host/config/config.hpp"
#include "host/core/runtime/host.hpp"
#include "host/core/runtime/step_caller.hpp"
#include "host/executors/plugin_loader/described_steps.hpp"

namespace stepd::daemon {

/// The names of the tables `[plugin.remote.servers.NAME]`.
[[nodiscard]] std::set<std::string> step_server_names(const Config& config);

/// Asks each step server for its step types once a second (J10), through the `remote` plugin. Each
/// has a thread of its own, so that a slow server delays no other. One thread at a time calls it.
class StepServerWatch {
 public:
  /// Called after every poll, from the server's thread.
  using OnDescription =
      std::function<void(const std::string& server, const plugin::ServerDescription& description)>;

  /// The host and the caller are borrowed and outlive it.
  StepServerWatch(const runtime::Host& host, runtime::StepCaller& caller,
                  OnDescription on_description)
      : host_(host), caller_(caller), on_description_(std::move(on_description)) {}

  /// Watches these servers from now on, and no others. It returns when each new one has been polled
  /// once, or after two seconds.
  void watch_only(const std::set<std::string>& servers);
  /// No callback runs once it has returned. It may be called at any time, also twice.
  void stop();

 private:
  void watch(const std::string& name, std::int64_t number, const std::stop_token& stop);
  [[nodiscard]] engine::Outcome poll(const std::string& name, std::int64_t number,
                                     const std::stop_token& stop);

  const runtime::Host& host_;
  runtime::StepCaller& caller_;
  const OnDescription on_description_;
  std::int64_t threads_started_ = 0;
  std::mutex mutex_;  // It guards `unpolled_`.
  std::condition_variable_any changed_;
  std::set<std::string> unpolled_;               // The first poll of these servers is not over.
  std::map<std::string, std::jthread> threads_;  // They come last, so that they end first.
};

}  // namespace stepd::daemon
