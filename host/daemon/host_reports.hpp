#pragma once

#include <chrono>
#include <mutex>
#include <string_view>
#include <vector>

#include "host/core/cluster/member.hpp"
#include "host/core/cluster/periodic_thread.hpp"
#include "host/core/runtime/live_host.hpp"
#include "host/core/runtime/logs/stream_signals.hpp"
#include "host/daemon/plugin_service.hpp"
#include "host/features/webhooks/webhooks.hpp"
#include "host/features/workers/worker_service.hpp"

namespace stepd::daemon {

/// Exchanges with the other hosts what each keeps only in memory: the progress of calls, the
/// latest POST to each webhook (N7), which streams have grown, and WorkerReports. On a store that
/// is not shared, it does nothing. One thread calls it.
class HostReports {
 public:
  /// All are borrowed and outlive it.
  struct Parts {
    cluster::Member* member;
    runtime::LiveHost& host;
    runtime::ProgressBoard& progress;
    http::Webhooks& webhooks;
    runtime::StreamSignals& streams;
    WorkerService& workers;
    PluginService& plugins;
  };
  /// The member must not have started yet.
  explicit HostReports(Parts parts);

  void start();
  /// False: its thread still waits for the database, and the destructor would wait with it.
  [[nodiscard]] bool stop();

 private:
  void receive(std::string_view report);
  void adopt_posts();
  void send_changes();

  const Parts at_;
  std::mutex mutex_;  // It guards the next.
  http::Webhooks::LastPosts received_;
  std::vector<engine::Epoch> informed_;  // These hosts have been sent everything, and `sent_`.
  http::Webhooks::LastPosts sent_;
  std::chrono::steady_clock::time_point streamed_at_{};
  cluster::PeriodicThread thread_;
};

}  // namespace stepd::daemon
