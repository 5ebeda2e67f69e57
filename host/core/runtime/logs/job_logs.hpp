#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <span>

#include "host/core/engine/engine.hpp"
#include "host/core/runtime/call_secrets.hpp"
#include "host/core/runtime/clock.hpp"
#include "host/core/runtime/logs/call_buffer.hpp"
#include "host/core/runtime/logs/stream_signals.hpp"
#include "host/core/runtime/work_floor.hpp"
#include "model/job_log.hpp"
#include "storage/job_logs.hpp"

namespace stepd::runtime {

/// Buffers what calls log and stream, until the committer writes it: with the next change of the
/// job, so that a job is never seen settled before its lines and chunks, or else after a delay.
class JobLogs {
 public:
  static constexpr std::chrono::milliseconds write_after{250};
  static constexpr std::chrono::milliseconds write_chunks_after{100};
  static constexpr std::size_t text_bytes_max = 8U << 10U;  // This also bounds a line's fields.
  /// Lines and chunks each have a buffer of this size.
  static constexpr std::size_t buffered_bytes_max = 4U << 20U;

  /// A transaction of lines alone ends with the call that reaches this size (N17).
  static constexpr std::size_t write_bytes_max = 1U << 20U;

  /// These are borrowed, and outlive it.
  struct Surroundings {
    storage::JobLogWriter& writer;
    storage::JobLogReader& reader;
    CallSecrets& secrets;
    const Clock& clock;
  };
  explicit JobLogs(Surroundings surroundings) : at_(surroundings) {}

  /// Any thread, like all up to `counts`. `dropped` lines before this one never reached the host.
  void add(const CallLogLine& line, std::uint64_t dropped = 0);
  /// Returns a function that adds a line and then passes it on.
  [[nodiscard]] decltype(WorkFloor::log) adding_before(decltype(WorkFloor::log) next);
  [[nodiscard]] storage::JobLogReader& reader() const { return at_.reader; }
  /// Returns the chunk's serial number.
  std::uint64_t add_chunk(const CallChunk& chunk);
  /// All chunks with a lower serial number are on disk, or were dropped.
  [[nodiscard]] std::uint64_t oldest_unstored() const;
  [[nodiscard]] StreamSignals& signals() { return signals_; }
  using Counts = CallBuffer::Counts;
  [[nodiscard]] Counts chunk_counts() const;
  [[nodiscard]] Counts counts() const;

  /// The rest is for the committer's thread. `wake` is called when `due` gets a value, and must
  /// not block. It may be empty.
  void on_due(std::function<void()> wake);
  /// Adds a line for each notice. Call it before the turn's commit, which then stores the lines.
  void add_notices(const engine::Turn& turn);
  /// When `write` should be called.
  [[nodiscard]] std::optional<engine::SteadyPoint> due() const;
  /// Writes lines in a transaction of their own, and stays due if some are left. It throws as
  /// `commit` does.
  void write(engine::Epoch epoch);
  /// Does what `store.commit` does, and writes the lines of the changed jobs with it. If the store
  /// is full or refuses, the lines are dropped and the rest is committed without them.
  [[nodiscard]] storage::BatchResult commit(storage::Store& store, engine::Epoch epoch,
                                            std::span<const engine::NewJob> submits,
                                            std::span<const engine::Change> changes,
                                            std::span<const engine::Posting> postings);

 private:
  struct Taken {
    CallBuffer::Calls lines{};
    CallBuffer::Calls chunks{};
  };
  using Write = std::function<void(std::span<const storage::LogChunk>)>;

  [[nodiscard]] engine::LoggedLine redacted(const CallLogLine& line, engine::TimePoint at) const;
  /// `from` takes calls out of each buffer.
  [[nodiscard]] Taken take(const std::function<CallBuffer::Calls(CallBuffer&)>& from);
  /// Returns false if there was nothing to write, or if it was dropped.
  bool hand_over(Taken taken, const Write& write);
  /// It needs the lock.
  void schedule(engine::SteadyPoint due);

  const Surroundings at_;
  StreamSignals signals_;
  std::atomic<bool> is_scheduled_{false};  // While this is false, both buffers are empty.

  mutable std::mutex mutex_;  // This guards the rest.
  CallBuffer lines_{{.call_bytes = storage::log_limits::call_bytes, .bytes = buffered_bytes_max}};
  CallBuffer chunks_{{.call_bytes = write_bytes_max, .bytes = buffered_bytes_max}};
  std::uint64_t next_serial_ = 0;
  std::optional<std::uint64_t> oldest_in_write_;  // This is a chunk's serial number.
  engine::SteadyPoint due_{};
  std::function<void()> wake_;
};

}  // namespace stepd::runtime
