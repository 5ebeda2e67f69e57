#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>

#include "host/engine/engine.hpp"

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
    return held_.empty() ? position_ : std::min(position_, held_.front().message - 1);
  }

 private:
  struct Result {
    std::uint64_t message = 0;
    engine::CallId call{};
  };

  std::deque<Result> held_;
  std::uint64_t received_ = 0;
  std::uint64_t position_ = 0;  // The present connection has got to this message.
  std::uint64_t checked_ = 0;
};

}  // namespace stepd::workers
