#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <utility>

namespace brokers {

/// Decides how long a NATS receiver holds back the messages that it has fetched.
///
/// JetStream redelivers the messages of a crashed receiver only after `ack_wait`, and hands out
/// newer ones meanwhile. A gap in the consumer's delivery numbers shows that another connection
/// got messages. The receiver then waits until those are acknowledged or redelivered. It takes
/// nothing away from the other connection and does not change the consumer.
///
/// Every gap leaves a doubt until each of its deliveries is acknowledged or repeated. The
/// doubt is reported with the newer messages, because the older ones may go to a later connection.
class NatsOrder {
 public:
  using Time = std::chrono::steady_clock::time_point;

  /// JetStream reports this about the consumer.
  struct Consumer {
    std::uint64_t last_delivery = 0;
    std::uint64_t ack_floor = 0;  // All deliveries up to this number are acknowledged.
    std::size_t unacknowledged = 0;
    std::chrono::nanoseconds ack_wait{};
  };

  /// The receiver holds these messages above the ack floor.
  struct Held {
    std::size_t all = 0;
    std::size_t redelivered = 0;
  };

  [[nodiscard]] bool is_holding() const { return has_gap_ && !is_shared_; }

  /// While it waits, fetching would only pile up newer messages.
  [[nodiscard]] bool should_fetch(Time now) const {
    return !due_ || now >= *due_ || may_have_more_;
  }

  void note_delivery(std::uint64_t number) {
    if (number != last_delivery_ + 1) {
      // A second gap comes from a live reader. Waiting for it would slow down every batch.
      is_shared_ = is_shared_ || has_gap_;
      has_gap_ = true;
      gap_end_ = number - 1;
      is_in_doubt_ = true;
    }
    last_delivery_ = number;
  }

  /// Ends the wait if it can. `found_only_older` says that the fetch that began at `began` brought
  /// only missing messages, so that more of them may be ready.
  void review(const Consumer& consumer, Held held, bool found_only_older, Time began) {
    if (!due_) due_ = std::chrono::steady_clock::now() + consumer.ack_wait + timer_slack;
    may_have_more_ = found_only_older || consumer.last_delivery != last_delivery_;
    const bool is_overdue = began >= *due_ && !found_only_older;
    const bool is_missing = consumer.unacknowledged > held.all;
    // The count alone proves nothing, because it also falls when the stream removes a held message.
    is_in_doubt_ = is_missing || consumer.ack_floor + held.redelivered < gap_end_;
    if (!is_missing || is_overdue || consumer.ack_wait > ack_wait_max) release();
  }

  /// Returns whether to warn that the messages which are passed on now may overtake older ones.
  /// Another reader causes a gap in every batch, so warnings are at least a minute apart.
  [[nodiscard]] bool take_doubt(Time now) {
    if (!std::exchange(is_in_doubt_, false) || now < next_warning_) return false;
    next_warning_ = now + std::chrono::minutes{1};
    return true;
  }

  void release() {
    has_gap_ = false;
    due_.reset();
  }

 private:
  static constexpr std::chrono::seconds timer_slack{2};
  static constexpr std::chrono::minutes ack_wait_max{2};  // A longer wait would be an outage.

  std::uint64_t last_delivery_ = 0;
  std::uint64_t gap_end_ = 0;
  std::optional<Time> due_;  // By then, JetStream has queued the missing messages again.
  Time next_warning_ = Time::min();
  bool has_gap_ = false;
  bool is_in_doubt_ = false;
  bool is_shared_ = false;
  bool may_have_more_ = false;
};

/// Remembers which stream positions a receiver has passed on lately, in order to tell a message
/// that newer ones have overtaken from a harmless repeat. It is for one thread.
class RecentPositions {
 public:
  /// Returns whether the position is new and comes after a higher one.
  [[nodiscard]] bool note_is_late(std::uint64_t position) {
    const bool is_late = !sorted_.empty() && position <= sorted_.back();
    const auto place = is_late ? std::ranges::lower_bound(sorted_, position) : sorted_.end();
    if (is_late && *place == position) return false;
    sorted_.insert(place, position);
    if (sorted_.size() > positions_max) sorted_.pop_front();
    return is_late;
  }

 private:
  static constexpr std::size_t positions_max = 10'000;

  std::deque<std::uint64_t> sorted_;
};

}  // namespace brokers
