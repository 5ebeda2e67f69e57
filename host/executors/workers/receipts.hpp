#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>

#include "host/core/engine/engine.hpp"

namespace stepd::workers {

/// Counts a worker's messages. The worker keeps those that are not acknowledged, so a result that
/// is held back until it is on disk reaches the next host too (U16). One thread at a time may call
/// it.
class Receipts {
 public:
  /// Counts a message. Returns false if an earlier connection has brought it already.
  [[nodiscard]] bool take() {
    if (++position_ <= received_) return false;
    received_ = position_;
    return true;
  }
  /// Holds back the acknowledgement of the last message, which is this call's result.
  void hold(const engine::CallId& call) { held_.push_back({received_, call}); }
  /// Does the same for a chunk of a stream. The worker keeps only so many bytes for that.
  void hold_chunk(std::uint64_t serial, std::size_t bytes) {
    constexpr std::uint64_t held_bytes_max = 4U << 20U;
    constexpr std::size_t overhead = 64;
    chunk_bytes_ += bytes + overhead;
    chunks_.push_back({received_, serial, chunk_bytes_});
    while (chunk_bytes_ - chunks_.front().bytes_so_far > held_bytes_max) chunks_.pop_front();
  }
  [[nodiscard]] bool holds_chunks() const { return !chunks_.empty(); }
  /// Releases the chunks whose serial numbers are lower.
  void release_chunks(std::uint64_t serial) {
    while (!chunks_.empty() && chunks_.front().serial < serial) chunks_.pop_front();
  }
  /// The worker resumes, and sends all that is not acknowledged again.
  void rewind() { position_ = acknowledged(); }

  /// The engine is about to be asked. Its answer says nothing about later results.
  void begin_check() { checked_ = received_; }
  /// Releases the results that are on disk, and says whether there were any.
  bool end_check(const engine::OpenWorkerCalls& open) {
    const auto is_recorded = [&](const Result& each) {
      return each.message <= checked_ && !open.contains(each.call);
    };
    return std::erase_if(held_, is_recorded) != 0;
  }

  [[nodiscard]] bool holds_results() const { return !held_.empty(); }
  [[nodiscard]] std::uint64_t acknowledged() const {
    const auto before_first = [this](const auto& held) {
      return held.empty() ? position_ : std::min(position_, held.front().message - 1);
    };
    return std::min(before_first(held_), before_first(chunks_));
  }

 private:
  struct Result {
    std::uint64_t message = 0;
    engine::CallId call{};
  };
  struct Chunk {
    std::uint64_t message = 0;
    std::uint64_t serial = 0;
    std::uint64_t bytes_so_far = 0;
  };

  std::deque<Result> held_;
  std::deque<Chunk> chunks_;
  std::uint64_t chunk_bytes_ = 0;
  std::uint64_t received_ = 0;
  std::uint64_t position_ = 0;  // The present connection has got to this message.
  std::uint64_t checked_ = 0;
};

}  // namespace stepd::workers
