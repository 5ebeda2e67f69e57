#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <tuple>

#include "base/http/reply.hpp"
#include "host/core/runtime/logs/job_logs.hpp"
#include "model/job_log.hpp"
#include "storage/job_streams.hpp"

namespace stepd::http {

/// Turns the stored stream of a job into the events for one follower (R11, R12). It holds a few
/// rows at most, so a slow follower costs nothing. One thread at a time may call it.
class StreamReader {
 public:
  struct Start {
    engine::JobId job{};
    engine::JobId outermost{};  // It keeps the stream. A body's follower gets only the body's part.
    std::uint64_t position = 0;  // The follower has seen so many chunks of that stream.
  };
  /// `logs` is borrowed.
  StreamReader(runtime::JobLogs& logs, Start start)
      : logs_(logs), start_(start), position_(start.position) {}

  struct Event {
    std::string_view type;  // This is `chunk`, `gap` or `restart`.
    const engine::CallChunks& of;
    std::uint64_t call = 0;
    std::uint64_t index = 0;  // This is the index of the chunk, or else of the next one.
    std::string_view json{};  // Only a chunk has this.
  };
  using Send = std::function<void(const Event&)>;

  /// Calls `wake` from now on when there may be new chunks.
  void subscribe(Waker wake);
  /// The store may have chunks that no signal has announced.
  void read_again() { may_have_more_ = true; }
  /// Sends the events of the next row, which may have none. Returns false if there is no row.
  bool advance(const Send& send);
  /// While an event is sent, this is the position behind it.
  [[nodiscard]] std::uint64_t position() const { return position_; }

 private:
  /// The latest call of a step.
  struct Progress {
    std::uint64_t call = 0;
    std::uint64_t next_index = 0;
  };

  void send_row(const storage::StreamRow& row, const engine::CallChunks& part, const Send& send);

  runtime::JobLogs& logs_;
  const Start start_;
  std::uint64_t position_;
  std::int64_t last_row_ = 0;
  std::deque<storage::StreamRow> rows_;
  std::map<std::tuple<engine::JobId, std::string, engine::Phase>, Progress> steps_;
  bool knows_all_calls_ = true;  // `steps_` has every call of which the follower has seen a chunk.
  bool has_lost_rows_ = false;   // The next event is a gap.
  std::atomic<bool> may_have_more_ = true;
  std::shared_ptr<void> subscription_;  // It comes last, because it uses the flag above.
};

}  // namespace stepd::http
