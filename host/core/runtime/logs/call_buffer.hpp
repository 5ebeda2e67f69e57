#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <span>

#include "host/core/engine/engine.hpp"
#include "model/job_log.hpp"

namespace stepd::runtime {

/// Holds the unwritten log lines, or the unwritten chunks, of all calls. When it is full, a call
/// loses its oldest entries. One thread at a time may call it.
class CallBuffer {
 public:
  /// A row of the store ends with the entry that reaches this size.
  static constexpr std::size_t row_bytes = 16U << 10U;

  struct Entry {
    engine::LoggedLine line{};  // A chunk has only `text`, which is its JSON.
    std::uint64_t dropped = 0;  // So many lines are missing just before it.
    std::uint64_t index = 0;    // This is a chunk's index in its call.
    std::uint64_t serial = 0;   // This counts the chunks of all calls.

    /// This is about its encoded size.
    [[nodiscard]] std::size_t bytes() const {
      constexpr std::size_t overhead = 16;
      return line.text.size() + line.fields.size() + overhead;
    }
  };
  struct Buffered {
    engine::CallLines call{};     // Its `lines` stay empty.
    engine::JobId outermost{};    // This is the call's own job, unless that is a body.
    std::deque<Entry> entries{};  // There is at least one.
    std::size_t bytes = 0;
  };
  using Calls = std::map<engine::CallId, Buffered>;

  struct Limits {
    std::size_t call_bytes = 0;
    std::size_t bytes = 0;  // Beyond this, each call that adds keeps only one row's worth.
  };
  explicit CallBuffer(Limits limits) : limits_(limits) {}

  void add(const engine::CallRequest& request, Entry entry);
  /// Takes the calls of the changed jobs.
  [[nodiscard]] Calls take(std::span<const engine::Change> changes);
  /// Takes calls until they reach this size. The next time it goes on where it has ended.
  [[nodiscard]] Calls take_some(std::size_t bytes_max);
  /// They go before the entries that the same calls have added meanwhile.
  void put_back(Calls calls);
  /// Counts the entries of calls that were taken, and will not be put back.
  void count(const Calls& calls, bool is_written);

  [[nodiscard]] const Calls& calls() const { return calls_; }
  /// How many entries have been written since the start, and how many were dropped before that.
  struct Counts {
    std::uint64_t written = 0;
    std::uint64_t dropped = 0;
  };
  [[nodiscard]] Counts counts() const { return counts_; }

 private:
  void trim(Buffered& call);

  const Limits limits_;
  Calls calls_;
  engine::CallId take_from_{};
  std::size_t bytes_ = 0;
  Counts counts_;
};

}  // namespace stepd::runtime
