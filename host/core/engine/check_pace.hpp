#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <unordered_set>

#include "model/id.hpp"
#include "model/time.hpp"

namespace stepd::engine {

/// When databases are asked about transactions that nobody has submitted: where very many are due,
/// one after the other, so that they neither fill the memory nor the slots of others. Those that
/// did not answer last have half of the places at most (P4, P7).
class CheckPace {
 public:
  explicit CheckPace(std::size_t calls_max)
      : open_max_(std::clamp<std::size_t>(calls_max / 3, 1, 24)) {}

  /// When a job that is prepared at this moment is to be asked about first: after that span, and in
  /// turn where very many are left prepared.
  [[nodiscard]] Duration first_wait(Duration check_after, SteadyPoint now) {
    all_asked_ = std::max(now, all_asked_) + interval;
    const Duration turn = all_asked_ - now;
    return turn <= at_once ? check_after : together(check_after + turn, now);
  }
  /// One was submitted and need not be asked about.
  void spare_one() { all_asked_ -= interval; }

  /// The host has its hands full with other jobs: for a moment check-backs go slower.
  void give_way(SteadyPoint now) { slow_until_ = now + std::chrono::seconds(1); }

  /// How long the job is to wait for its turn; nothing: it has it. One that has waited has a place.
  /// Zero: nobody knows, for its database is slow to answer.
  [[nodiscard]] std::optional<Duration> wait_of(JobId job, const std::string& database,
                                                SteadyPoint now) {
    const bool is_free = has_room_for(database);
    if (is_free && placed_.erase(job.value) != 0) return std::nullopt;
    if (!is_free) {
      placed_.insert(job.value);
      return Duration::zero();
    }
    const int slower = now < slow_until_ ? 4 : 1;
    last_ = std::max(now, last_ + interval * slower);
    const Duration wait = last_ - now;
    if (wait <= at_once) return std::nullopt;
    placed_.insert(job.value);
    return std::max(together(wait, now, slower), at_once);
  }
  /// Its transaction is decided.
  void forget(JobId job) { placed_.erase(job.value); }

  void begun(const std::string& database) {
    ++open_;
    ++databases_[database].open;
  }
  void over(const std::string& database, bool has_answered) {
    --open_;
    const auto asked = databases_.find(database);
    --asked->second.open;
    asked->second.is_silent = !has_answered;
    if (asked->second.open == 0 && has_answered) databases_.erase(asked);
  }

 private:
  static constexpr Duration interval = std::chrono::milliseconds(6);
  static constexpr Duration at_once = std::chrono::milliseconds(100);
  struct Asked {
    std::size_t open = 0;
    bool is_silent = false;
  };

  /// With its neighbours: a database writes many answers as fast as one.
  [[nodiscard]] static Duration together(Duration wait, SteadyPoint now, int slower = 1) {
    return wait - (now + wait).time_since_epoch() % (at_once * slower);
  }

  [[nodiscard]] bool has_room_for(const std::string& database) const {
    if (open_ >= open_max_) return false;
    const auto asked = databases_.find(database);
    if (asked == databases_.end() || !asked->second.is_silent) return true;
    const auto others = std::ranges::count_if(databases_, [](const auto& other) {
      return other.second.is_silent && other.second.open != 0;
    });
    return asked->second.open == 0 &&
           static_cast<std::size_t>(others) < std::max<std::size_t>(1, open_max_ / 2);
  }

  std::size_t open_max_;
  std::size_t open_ = 0;
  std::map<std::string, Asked> databases_;  // that are asked, or were silent
  SteadyPoint last_{};
  SteadyPoint slow_until_{};
  SteadyPoint all_asked_{};  // about jobs prepared so far, if none is submitted and all are due
  std::unordered_set<std::int64_t> placed_;  // jobs
};

}  // namespace stepd::engine
