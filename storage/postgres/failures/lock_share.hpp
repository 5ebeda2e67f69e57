#pragma once

#include <chrono>
#include <cstdint>

#include "storage/postgres/connection.hpp"

namespace stepd::storage::postgres {

/// Keeps a host on a slow link from setting the pace of the others (N19). The server grants the
/// store's lock in turn, and a writer holds it for whole round trips and transfers. One thread at a
/// time.
class LockShare {
 public:
  /// The connection is borrowed.
  explicit LockShare(Connection& connection) : connection_(connection) {}

  /// It waits for up to 3 s if faster hosts need the lock. Throws DatabaseError.
  void before_write();
  /// `rows_of_others` counts all log rows of other hosts that this one has read so far.
  void after_write(std::int64_t rows_of_others);

 private:
  using Clock = std::chrono::steady_clock;

  void measure_link();
  /// Returns how long the lock is left alone after the last write.
  [[nodiscard]] Clock::duration pause() const;

  Connection& connection_;
  std::uint64_t round_trips_before_ = 0;
  std::uint64_t bytes_before_ = 0;
  std::int64_t rows_of_others_ = 0;
  Clock::time_point began_at_{};
  // These describe the last write, and the period from the end of the one before to its own.
  Clock::time_point ended_at_{};
  Clock::duration duration_{};
  std::int64_t round_trips_ = 0;
  std::int64_t bytes_ = 0;
  Clock::duration period_{};
  std::int64_t rows_in_period_ = 0;
  // These are the shortest round trips since `measured_from_`, without and with padding.
  Clock::time_point measured_from_{};
  Clock::duration latency_{};
  Clock::duration padded_latency_{};
};

}  // namespace stepd::storage::postgres
