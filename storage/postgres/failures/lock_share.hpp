#pragma once

#include <chrono>
#include <cstdint>

#include "storage/postgres/connection.hpp"

namespace stepd::storage::postgres {

/// Keeps a distant host from setting the pace of the others (N19). The server grants the store's
/// lock in turn, and a writer holds it for whole round trips. One thread at a time.
class LockShare {
 public:
  /// The connection is borrowed.
  explicit LockShare(Connection& connection) : connection_(connection) {}

  /// It waits for up to a second if faster hosts need the lock. Throws DatabaseError.
  void before_write();
  /// `rows_of_others` counts all log rows of other hosts that this one has read so far.
  void after_write(std::int64_t rows_of_others);

 private:
  using Clock = std::chrono::steady_clock;

  /// Returns how long the lock is left alone after the last write, on a link of this latency.
  [[nodiscard]] Clock::duration pause_for(Clock::duration round_trip) const;

  Connection& connection_;
  std::uint64_t round_trips_before_ = 0;
  std::int64_t rows_of_others_ = 0;
  // These describe the last write, and the period from the end of the one before to its own.
  Clock::time_point began_at_{};
  Clock::time_point ended_at_{};
  std::int64_t round_trips_ = 0;
  Clock::duration period_{};
  std::int64_t rows_in_period_ = 0;
};

}  // namespace stepd::storage::postgres
