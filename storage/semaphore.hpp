#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "model/permit.hpp"

namespace stepd::storage {

/// A queue, limit or schedule has one overall semaphore, and one for each key in use.
struct SemaphoreName {
  engine::SemaphoreOwner owner{};
  std::optional<std::string> key{};  // absent: the overall one
  friend auto operator<=>(const SemaphoreName&, const SemaphoreName&) = default;
};

/// Of a semaphore's permits. They change in the same transaction as the permits (Q2).
struct PermitCounts {
  std::int64_t waiting = 0;
  std::int64_t waiting_first = 0;  // those among them with Permit::first
  std::int64_t granted = 0;        // by this semaphore, and not used yet
  std::int64_t used = 0;
  std::int64_t waiting_for_keys = 0;  // of an overall semaphore: those that wait at its keys
  std::int64_t contending = 0;        // all of the above that are neither patient nor cancelled
  std::int64_t vacant = 0;  // So many of `used` have left their overall places for now (Q19).
  friend bool operator==(const PermitCounts&, const PermitCounts&) = default;

  [[nodiscard]] std::int64_t running() const { return used - vacant; }
};

/// One without a row is in this default state.
struct Semaphore {
  SemaphoreName name{};
  PermitCounts counts{};
  engine::TimePoint full_at{};    // when the burst is whole again: GCRA's theoretical arrival time
  std::uint32_t failures = 0;     // in a row
  engine::TimePoint failed_at{};  // Of a queue: when its quiet period began (Q10).
  bool open = false;              // its breaker; it admits one call at failed_at + breaker_pause
  std::int64_t trial = 0;         // the ticket of that call; 0: none is admitted
  std::optional<engine::TimePoint> due{};  // when time alone lets it grant, or lets it be deleted
  std::int64_t failed_by = 0;  // This `Permit::caller` has had all `failures`; or zero (Q17).
  friend bool operator==(const Semaphore&, const Semaphore&) = default;
};

/// Whether the semaphore may hold times from before the clock was set back to `now`. A semaphore
/// that is full or has no waiter is never due, but the times of its rate and breaker still run.
[[nodiscard]] inline bool is_ahead_of(const Semaphore& semaphore, engine::TimePoint now) {
  if (semaphore.due) return *semaphore.due > now;
  return semaphore.full_at > now || semaphore.failed_at > now;
}

/// When the rate allows the next grant. Absent: only after a granted permit is used or returned.
[[nodiscard]] std::optional<engine::TimePoint> next_by_rate(const Semaphore& semaphore,
                                                            const engine::SemaphoreLevel& level);

/// `rank_of` adds this unless the permit is for a compensation or undo. No priority outweighs it.
inline constexpr std::int64_t rank_of_later = 10'000'000'000'000;

/// Waiters of a lower rank go first (Q2): compensations and undos, then higher priorities. The
/// indexes of the SQL stores repeat this expression.
[[nodiscard]] inline std::int64_t rank_of(const engine::Permit& permit) {
  return (permit.first ? 0 : rank_of_later) + (permit.turn - permit.since).count();
}

/// Asks for one end of the waiters of an owner or of one of its keys, in the order of grants.
struct LineEnd {
  SemaphoreName name{};
  engine::PermitState state = engine::PermitState::waiting;  // or `waiting_for_key`, with a key
  std::int64_t rank_min = -2 * rank_of_later;
  std::int64_t rank_max = 2 * rank_of_later;
  bool is_back = false;  // the last waiters, the very last one first; always so with a key
  std::size_t limit = 1;
};

/// Reads permits and semaphores: as committed, or within a commit as part of `PermitRows`.
class PermitReader {
 public:
  virtual ~PermitReader() = default;

  /// Absent for a deleted queue or limit, and for a schedule unless it holds a backlog (K4).
  [[nodiscard]] virtual std::optional<engine::SemaphorePolicy> policy(
      const engine::SemaphoreOwner& owner) = 0;
  [[nodiscard]] virtual std::optional<Semaphore> semaphore(const SemaphoreName& name) = 0;
  /// The owner's semaphores of keys, by key; those after `after` when given.
  [[nodiscard]] virtual std::vector<Semaphore> key_semaphores(
      const engine::SemaphoreOwner& owner, const std::optional<std::string>& after,
      std::size_t limit) = 0;
  /// Of all owners, by name.
  [[nodiscard]] virtual std::vector<Semaphore> open_breakers(std::size_t limit) = 0;
  /// Those that wait at this semaphore: by rank, round, `passed_at`, turn and ticket.
  [[nodiscard]] virtual std::vector<engine::Permit> waiters(const SemaphoreName& name,
                                                            std::size_t limit) = 0;
  /// Those that this semaphore has granted, used or not, in no particular order.
  [[nodiscard]] virtual std::vector<engine::Permit> holders(const SemaphoreName& name,
                                                            std::size_t limit) = 0;
  /// The earliest `Semaphore::due`.
  [[nodiscard]] virtual std::optional<engine::TimePoint> next_admission() = 0;
};

/// The stored policy, with the fixed concurrency of a schedule or of ordered deliveries. A deleted
/// owner limits nothing.
[[nodiscard]] engine::SemaphorePolicy policy_in_force(PermitReader& reader,
                                                      const engine::SemaphoreOwner& owner);

/// A backend's part of `Permits`: single finds and writes within one commit.
class PermitRows : public PermitReader {
 public:
  [[nodiscard]] virtual std::optional<engine::Permit> permit(engine::JobId job,
                                                             engine::PermitSlot slot) = 0;
  /// By slot.
  [[nodiscard]] virtual std::vector<engine::Permit> permits_of(engine::JobId job) = 0;
  /// Returns one answer for each of `ends`, in the same order.
  [[nodiscard]] virtual std::vector<std::vector<engine::Permit>> line_ends(
      const std::vector<LineEnd>& ends) = 0;
  /// Returns the first waiter whose `caller` is known and is not this one. It may read all waiters.
  [[nodiscard]] virtual std::optional<engine::Permit> waiter_of_another(const SemaphoreName& name,
                                                                        std::int64_t caller) = 0;
  virtual void insert(const engine::Permit& permit) = 0;
  /// Only the state, the turn, the round, `passed_at` and `cancelled` may differ.
  virtual void update(const engine::Permit& before, const engine::Permit& after) = 0;
  virtual void remove(const engine::Permit& permit) = 0;

  virtual void write(const Semaphore& semaphore) = 0;
  virtual void remove(const SemaphoreName& name) = 0;
  /// The earliest first.
  [[nodiscard]] virtual std::vector<Semaphore> due_semaphores(engine::TimePoint now,
                                                              std::size_t limit) = 0;
  /// Stores or deletes the policy, and makes its owner's overall semaphore due at `edit.at`; those
  /// of its keys too if their numbers change. If the owner loses its keys, its waiters leave their
  /// rounds.
  virtual void write(const engine::PolicyEdit& edit) = 0;
  /// The clock may have been set back: semaphores that are ahead (`is_ahead_of`) become due now,
  /// and waiters from a later time count as waiting since now, so that newer ones do not pass them.
  virtual void hurry_semaphores(engine::TimePoint now) = 0;
};

}  // namespace stepd::storage
