#pragma once

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string>
#include <utility>

#include "host/core/engine/active_job.hpp"
#include "host/core/engine/call_lanes.hpp"
#include "host/core/engine/call_turnover.hpp"
#include "host/core/engine/engine.hpp"
#include "host/core/engine/stalled_plugins.hpp"
#include "host/core/engine/tenant_table.hpp"
#include "model/assertion.hpp"

namespace stepd::engine {

/// Counts the jobs and bytes in memory, and decides when to claim how many more (Q8, D13).
/// A backlog is claimed in bulk once a quarter of the window is free. Until then, tenants with few
/// jobs in memory claim beyond the window. Only the engine's thread calls it.
class JobWindow final {
 public:
  JobWindow(const EngineSettings& settings, const TenantTable& tenants, const CallLanes& lanes,
            const StalledPlugins& stalled)
      : settings_(settings), tenants_(tenants), lanes_(lanes), stalled_(stalled) {}

  void add_job() { ++jobs_; }
  /// The job must be inside the window with no bytes, and have left the tenant table.
  void remove_job(const ActiveJob& active);
  /// A job that only workers keep in memory takes no place (U3). Returns whether that is a change.
  bool set_outside(ActiveJob& active, bool is_outside);
  void set_bytes(ActiveJob& active, std::size_t bytes);
  /// A body that starts in memory keeps a place until it arrives or its batch ends.
  void reserve_body() { ++bodies_coming_; }
  void release_bodies(std::size_t count) {
    assert_that(count <= bodies_coming_, {}, "only a reserved place of a body is released");
    bodies_coming_ -= count;
  }
  /// A new job counts as load until the turn ends, because its steps do not wait for a worker yet.
  void note_accepted() { ++accepted_now_; }
  void end_turn() { accepted_now_ = 0; }
  void note_slow_call_ended(Duration took, SteadyPoint now) {
    if (settings_.shares_work) turnover_.call_ended(took, now);
  }

  [[nodiscard]] std::size_t places() const { return places_of(jobs_inside(), bytes_); }
  [[nodiscard]] std::size_t bytes() const { return bytes_; }
  [[nodiscard]] std::size_t bytes_max() const { return settings_.window * place_bytes; }
  [[nodiscard]] bool lacks_bytes() const { return bytes_ >= bytes_max(); }
  /// Says whether the window would be full if it had not grown for a stalled plugin.
  [[nodiscard]] bool fills_usual_size() const { return jobs_ - jobs_outside_ >= settings_.window; }
  [[nodiscard]] bool has_jobs_outside() const { return jobs_outside_ != 0; }
  /// The room reaches beyond the window, so that a few waiting jobs do not send a stream of new
  /// ones through the store. It shrinks where they would only queue here and keep urgent jobs out.
  [[nodiscard]] bool has_room(std::size_t more) const {
    if (lacks_bytes()) return false;
    const std::size_t half = settings_.window / 2;
    const std::size_t beyond = half - std::min(half, steps_waiting());
    return jobs_inside() + bodies_coming_ + (is_claim_pending_ ? claim_limit_ : 0) + more <=
           settings_.window + beyond;
  }
  [[nodiscard]] bool has_room_for_body(SteadyPoint now) const {
    return has_room(1) && (!settings_.shares_work || room_beside_others(now) > bodies_coming_);
  }
  /// Returns how many more jobs this host may take and still leave other hosts their part (N7).
  [[nodiscard]] std::size_t room_beside_others(SteadyPoint now) const;
  /// Returns how many jobs a tenant may have in memory even though the window is full.
  [[nodiscard]] std::size_t tenant_share() const;
  /// Prepared jobs then stay, because most are submitted within milliseconds. Beside other hosts
  /// they never do, because the submit may arrive at any host.
  [[nodiscard]] bool is_nearly_empty() const {
    return !settings_.shares_work && places() * 4 < settings_.window;
  }
  /// Idle jobs then leave memory sooner.
  [[nodiscard]] bool is_crowded() const {
    return (places() * 2 > settings_.window && store_has_more_) || lacks_bytes();
  }
  /// Says whether there are so many bytes that this tenant's jobs should return to the store.
  [[nodiscard]] bool is_overfull_for(const TenantLoad& tenant) const;
  /// More than a few jobs may be due in the store, and new jobs queue behind them.
  [[nodiscard]] bool is_behind() const { return is_behind_; }

  /// The store has more to claim than is known, of any tenant.
  void note_store_grew() {
    store_has_more_ = true;
    store_grew_ = store_grew_ || is_claim_pending_;
    may_lack_share_ = true;
  }
  /// A new job of this tenant is left to the store, due at once.
  void note_backlog(const std::string& tenant);
  void note_due(std::optional<TimePoint> due, Now now);
  void note_clock_leap(Duration leap) {
    if (due_at_ && leap < Duration::zero()) *due_at_ += leap;
  }
  /// Returns when the next job in the store becomes due, which `fire_timer` then notices.
  [[nodiscard]] std::optional<SteadyPoint> wake_at() const {
    return due_at_ ? std::optional(look_at_) : std::nullopt;
  }
  void fire_timer(Now now);

  /// Returns the limits of a claim if one is worth making. The caller must send it to the store.
  [[nodiscard]] std::optional<ClaimJobs> next_claim(SteadyPoint now);
  /// Ends the oldest pending claim, and passes each of its jobs to `take`.
  template <typename Take>
  void claimed(JobsClaimed& answer, Now now, const Take& take) {
    const bool is_full = end_claim(answer);
    for (LoadedJob& job : answer.jobs) take(std::move(job));
    may_lack_share_ = may_lack_share_ || (is_full && tenants_.with_jobs() > 1);
    note_due(answer.next_due, now);
  }

 private:
  /// What is in memory when a plugin stalls must not keep other jobs out, so the window grows (Q8).
  [[nodiscard]] std::size_t jobs_inside() const {
    const std::size_t jobs = jobs_ - jobs_outside_;
    return stalled_.empty() ? jobs : jobs - std::min(jobs, settings_.window + settings_.window / 2);
  }
  [[nodiscard]] std::size_t steps_waiting() const {
    const std::size_t steps = lanes_.waiting_for_slow_calls();
    return steps - std::min(steps, stalled_.waiting());
  }
  [[nodiscard]] std::size_t steps_ahead(SteadyPoint now) const;
  [[nodiscard]] std::optional<ClaimJobs> claim_beside_others(SteadyPoint now);
  [[nodiscard]] ClaimJobs claim_within(std::size_t limit);
  [[nodiscard]] std::optional<ClaimJobs> claim_beyond();
  /// Returns whether the claim may have left due jobs in the store.
  [[nodiscard]] bool end_claim(const JobsClaimed& answer);

  const EngineSettings& settings_;
  const TenantTable& tenants_;
  const CallLanes& lanes_;
  const StalledPlugins& stalled_;

  std::size_t jobs_ = 0;
  std::size_t jobs_outside_ = 0;  // These are among `jobs_`.
  std::size_t bytes_ = 0;
  std::size_t bodies_coming_ = 0;
  std::size_t accepted_now_ = 0;
  CallTurnover turnover_;

  bool store_has_more_ = true;
  bool is_behind_ = true;
  bool store_grew_ = false;      // It has grown since the pending claim was sent.
  bool may_lack_share_ = false;  // A tenant below its share may have due jobs in the store.
  bool is_claim_pending_ = false;
  std::size_t claim_limit_ = 0;
  std::size_t beyond_limit_ = 0;  // It is zero unless a claim beyond the window is pending.
  std::size_t claim_factor_ = 1;  // Beside other hosts, it doubles while claims leave workers idle.
  std::optional<TimePoint> due_at_;
  SteadyPoint look_at_{};
};

}  // namespace stepd::engine
