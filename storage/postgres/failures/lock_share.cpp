#include "storage/postgres/failures/lock_share.hpp"

#include <algorithm>
#include <thread>
#include <utility>

namespace stepd::storage::postgres {
namespace {

constexpr std::int64_t ping_padding_bytes = 16'384;
constexpr std::chrono::milliseconds slow_latency_min{5};
constexpr std::chrono::milliseconds slow_padding_min{1};

}  // namespace

/// A write also takes time for its work and for the lock, so it says little about the link.
void LockShare::measure_link() {
  latency_ = std::min(latency_, connection_.ping(0));
  padded_latency_ = std::min(padded_latency_, connection_.ping(ping_padding_bytes));
}

/// On an equal link, no host writes in less than a round trip. The others are both faster and busy
/// if their writes have followed each other within that time plus a quarter of this one's transfer.
LockShare::Clock::duration LockShare::pause() const {
  constexpr int pause_per_hold = 4;
  const Clock::duration padding = padded_latency_ - latency_;
  const Clock::duration transfer =
      padding < slow_padding_min ? Clock::duration{} : padding * bytes_ / ping_padding_bytes;
  const Clock::duration held = std::min(duration_, (round_trips_ - 1) * latency_ + transfer);
  const Clock::duration fast_write = latency_ + transfer / 4;
  if (fast_write < slow_latency_min || rows_in_period_ * fast_write <= period_ - held) return {};
  return std::min<Clock::duration>(pause_per_hold * held, std::chrono::seconds(3));
}

/// It goes on measuring during a pause, which therefore ends if only a process had stalled.
void LockShare::before_write() {
  const bool may_have_delayed_others =
      duration_ >= 2 * slow_latency_min && (rows_in_period_ + 1) * duration_ > period_;
  if (may_have_delayed_others && ended_at_ - measured_from_ > std::chrono::seconds(5)) {
    latency_ = padded_latency_ = std::chrono::minutes(1);
    measure_link();
    measured_from_ = ended_at_;
  }
  while (may_have_delayed_others && Clock::now() < ended_at_ + pause()) {
    measure_link();
    if (pause() == Clock::duration{}) break;
    connection_.warn(
        "this host's link is slow, so it delays its writes for those of faster hosts. "
        "Move it closer to the database, or drain it");
    std::this_thread::sleep_until(
        std::min(ended_at_ + pause(), Clock::now() + std::chrono::milliseconds(500)));
  }
  began_at_ = Clock::now();
  round_trips_before_ = connection_.round_trips();
  bytes_before_ = connection_.bytes_sent();
}

void LockShare::after_write(std::int64_t rows_of_others) {
  const Clock::time_point now = Clock::now();
  duration_ = now - began_at_;
  period_ = now - std::exchange(ended_at_, now);
  rows_in_period_ = rows_of_others - std::exchange(rows_of_others_, rows_of_others);
  round_trips_ = static_cast<std::int64_t>(connection_.round_trips() - round_trips_before_);
  bytes_ = static_cast<std::int64_t>(connection_.bytes_sent() - bytes_before_);
}

}  // namespace stepd::storage::postgres
