#pragma once

#include <atomic>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <thread>
#include <vector>

#include "host/config/config.hpp"
#include "host/core/rules/trace_span.hpp"
#include "storage/store.hpp"

namespace stepd::daemon {

/// Sends spans to a collector, on a thread of its own, 512 at a time or once a second. While that
/// is away they wait; beyond 32,768 they are dropped and counted, so no job ever waits (X29). At
/// its end it tries for a moment to send what is left. Any thread.
class SpanExport {
 public:
  /// Without an endpoint there is no thread. The reader gives the journals of jobs with bodies.
  SpanExport(TracesConfig config, storage::Reader& reader);

  void add(std::vector<engine::TraceSpan> spans);
  [[nodiscard]] std::uint64_t dropped() const { return dropped_; }
  /// Why the last ones were not taken; empty: they were.
  [[nodiscard]] std::string trouble();

 private:
  void run(const std::stop_token& stop);
  [[nodiscard]] std::vector<engine::TraceSpan> next_batch(const std::stop_token& stop);
  [[nodiscard]] std::vector<engine::TraceSpan> with_flow_steps(
      std::vector<engine::TraceSpan> batch);
  [[nodiscard]] std::vector<engine::TraceSpan> flow_steps_of(engine::JobId job,
                                                             const engine::JobTrace& trace);
  void note(const std::string& trouble);

  const TracesConfig config_;
  storage::Reader& reader_;
  std::atomic<std::uint64_t> dropped_ = 0;
  std::mutex mutex_;  // guards waiting_ and trouble_
  std::condition_variable_any more_;
  std::deque<engine::TraceSpan> waiting_;
  std::string trouble_;
  std::jthread thread_;
};

}  // namespace stepd::daemon
