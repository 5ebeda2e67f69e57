#pragma once

#include <chrono>
#include <cstdint>
#include <map>

#include "storage/postgres/connection.hpp"
#include "storage/postgres/sharing/access.hpp"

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
  void after_write(Access access);
  /// This host has read a log row of another one.
  void note_row_of(Epoch writer) { ++rows_of_others_[writer]; }

 private:
  using Clock = std::chrono::steady_clock;

  void measure_link();
  /// Returns how long the lock is left alone after the last write.
  [[nodiscard]] Clock::duration pause() const;

  Connection& connection_;
  std::uint64_t round_trips_before_ = 0;
  std::uint64_t bytes_before_ = 0;
  std::map<Epoch, std::int64_t> rows_of_others_;  // They were read since the last write.
  int pauses_in_a_row_ = 0;
  int writes_since_pause_ = 0;
  Clock::time_point began_at_{};
  Clock::time_point open_since_{};  // Other hosts have been free to write since then.
  // These describe the last write, and the period from the `open_since_` before it to its end.
  Clock::time_point ended_at_{};
  Clock::duration duration_{};
  std::int64_t round_trips_ = 0;
  std::int64_t bytes_ = 0;
  Clock::duration period_{};
  std::int64_t rows_in_period_ = 0;  // This counts those of the busiest other host.
  // These are the shortest round trips since `measured_from_`, without and with padding.
  Clock::time_point measured_from_{};
  Clock::duration latency_{};
  Clock::duration padded_latency_{};
};

}  // namespace stepd::storage::postgres
