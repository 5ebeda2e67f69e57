#include "storage/postgres/failures/lock_share.hpp"

#include <algorithm>
#include <thread>
#include <utility>

namespace stepd::storage::postgres {
namespace {

constexpr std::int64_t ping_padding_bytes = 16'384;
constexpr std::chrono::milliseconds slow_latency_min{5};
constexpr std::chrono::milliseconds slow_padding_min{1};
// A process that has stalled once looks like a slow link for one write.
constexpr int pauses_until_warning = 3;

}  // namespace

/// A write also takes time for its work and for the lock, so it says little about the link.
void LockShare::measure_link() {
  latency_ = std::min(latency_, connection_.ping(0));
  padded_latency_ = std::min(padded_latency_, connection_.ping(ping_padding_bytes));
}

/// On an equal link, a host's writes are at least two round trips apart. Another host is both
/// faster and busy if its writes have followed each other within one and a half times the sum of a
/// round trip and a quarter of this one's transfer.
LockShare::Clock::duration LockShare::pause() const {
  constexpr int pause_per_hold = 4;
  const Clock::duration padding = padded_latency_ - latency_;
  const Clock::duration transfer =
      padding < slow_padding_min ? Clock::duration{} : padding * bytes_ / ping_padding_bytes;
  const Clock::duration held = std::min(duration_, (round_trips_ - 1) * latency_ + transfer);
  const Clock::duration fast_write = latency_ + transfer / 4;
  const bool is_outpaced = (rows_in_period_ - 1) * fast_write * 3 / 2 > period_ - held;
  if (fast_write < slow_latency_min || !is_outpaced) return {};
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
  // One short write does not end a row, because a record follows the pieces of a large value.
  if (++writes_since_pause_ > 2) pauses_in_a_row_ = writes_since_pause_ = 0;
  const int pauses_before = pauses_in_a_row_;
  while (may_have_delayed_others && Clock::now() < ended_at_ + pause()) {
    measure_link();
    if (pause() == Clock::duration{}) break;
    writes_since_pause_ = 0;
    pauses_in_a_row_ = std::min(pauses_before + 1, pauses_until_warning);
    if (pauses_in_a_row_ == pauses_until_warning) {
      connection_.warn(
          "this host's link is slow, so it delays its writes for those of faster hosts. "
          "Move it closer to the database, or drain it");
    }
    std::this_thread::sleep_until(
        std::min(ended_at_ + pause(), Clock::now() + std::chrono::milliseconds(500)));
  }
  began_at_ = Clock::now();
  round_trips_before_ = connection_.round_trips();
  bytes_before_ = connection_.bytes_sent();
}

void LockShare::after_write(Access access) {
  const Clock::time_point now = Clock::now();
  duration_ = now - began_at_;
  ended_at_ = now;
  period_ = now - std::exchange(open_since_, access == Access::store ? now : began_at_);
  rows_in_period_ = 0;
  for (const auto& [writer, rows] : std::exchange(rows_of_others_, {})) {
    rows_in_period_ = std::max(rows_in_period_, rows);
  }
  round_trips_ = static_cast<std::int64_t>(connection_.round_trips() - round_trips_before_);
  bytes_ = static_cast<std::int64_t>(connection_.bytes_sent() - bytes_before_);
}

}  // namespace stepd::storage::postgres
