#include "storage/postgres/failures/lock_share.hpp"

#include <algorithm>
#include <utility>

namespace stepd::storage::postgres {

/// No host writes in less than one of its round trips. So the others are both nearer and busy if
/// they have written more than once for each round trip of this host's in which the lock was
/// theirs.
LockShare::Clock::duration LockShare::pause_for(Clock::duration round_trip) const {
  constexpr std::chrono::milliseconds slow_from{5};
  constexpr int pause_per_hold = 4;
  const Clock::duration held = (round_trips_ - 1) * round_trip;
  if (round_trip < slow_from || rows_in_period_ * round_trip <= period_ - held) return {};
  return std::min<Clock::duration>(pause_per_hold * held, std::chrono::seconds(1));
}

/// A write also takes time for its work and for the lock, so it gives only an upper bound of the
/// latency. The pause is spent on measuring, and ends as soon as the link turns out to be fast.
void LockShare::before_write() {
  constexpr int pings_until_warning = 4;
  Clock::duration round_trip = (ended_at_ - began_at_) / std::max<std::int64_t>(round_trips_, 1);
  for (int pings = 1; Clock::now() < ended_at_ + pause_for(round_trip); ++pings) {
    round_trip = std::min(round_trip, connection_.ping());
    if (pings != pings_until_warning) continue;
    connection_.warn(
        "this host's link is slow, so it delays its writes for those of faster hosts. "
        "Move it closer to the database, or drain it");
  }
  began_at_ = Clock::now();
  round_trips_before_ = connection_.round_trips();
}

void LockShare::after_write(std::int64_t rows_of_others) {
  const Clock::time_point now = Clock::now();
  period_ = now - std::exchange(ended_at_, now);
  rows_in_period_ = rows_of_others - std::exchange(rows_of_others_, rows_of_others);
  round_trips_ = static_cast<std::int64_t>(connection_.round_trips() - round_trips_before_);
}

}  // namespace stepd::storage::postgres
