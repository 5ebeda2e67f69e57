#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <span>
#include <vector>

#include "host/engine/engine.hpp"
#include "host/model/job_log.hpp"
#include "host/runtime/call_secrets.hpp"
#include "host/runtime/clock.hpp"
#include "host/runtime/work_floor.hpp"
#include "storage/job_logs.hpp"

namespace stepd::runtime {

/// Buffers what calls log, until the committer writes it: with the next change of the job, so that
/// a job is never seen settled before its lines, or else after a short delay. When the buffer is
/// full, a call loses its oldest lines.
class JobLogs {
 public:
  static constexpr std::chrono::milliseconds write_after{250};
  static constexpr std::size_t text_bytes_max = 8U << 10U;  // This also bounds a line's fields.
  static constexpr std::size_t chunk_bytes = 16U << 10U;
  /// Beyond this, each call that logs keeps only one chunk's worth of lines.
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

  /// Any thread, like the next three. `dropped` lines before this one never reached the host.
  void add(const CallLogLine& line, std::uint64_t dropped = 0);
  /// Returns a function that adds a line and then passes it on.
  [[nodiscard]] decltype(WorkFloor::log) adding_before(decltype(WorkFloor::log) next);
  [[nodiscard]] storage::JobLogReader& reader() const { return at_.reader; }
  /// How many lines have been written since the start, and how many were dropped before that.
  struct Counts {
    std::uint64_t written = 0;
    std::uint64_t dropped = 0;
  };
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
  struct Entry {
    engine::LoggedLine line{};
    std::uint64_t dropped = 0;  // So many lines are missing just before it.
  };
  struct Buffered {
    engine::CallLines call{};  // Its `lines` stay empty.
    std::deque<Entry> lines{};
    std::size_t bytes = 0;
  };
  using Calls = std::map<engine::CallId, Buffered>;
  using Write = std::function<void(std::span<const storage::LogChunk>)>;

  [[nodiscard]] engine::LoggedLine redacted(const CallLogLine& line, engine::TimePoint at) const;
  [[nodiscard]] static std::vector<storage::LogChunk> chunks_of(const Calls& calls);
  [[nodiscard]] Calls take(std::span<const engine::Change> changes);
  /// Returns false if the lines were dropped.
  bool hand_over(Calls calls, const Write& write);
  void put_back(Calls calls);
  // The next two need the lock.
  void trim(Buffered& call);
  void schedule(engine::SteadyPoint now);

  const Surroundings at_;
  std::atomic<bool> is_scheduled_{false};  // While this is false, there are no lines.

  mutable std::mutex mutex_;  // This guards the rest.
  Calls calls_;
  engine::CallId write_from_{};
  std::size_t bytes_ = 0;
  engine::SteadyPoint due_{};
  std::function<void()> wake_;
  Counts counts_;
};

}  // namespace stepd::runtime
