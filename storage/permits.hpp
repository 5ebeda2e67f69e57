#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "model/wait.hpp"
#include "storage/semaphore.hpp"

namespace stepd::storage {

/// Those that wait at one semaphore are granted in this order (Q2).
[[nodiscard]] bool goes_before(const engine::Permit& one, const engine::Permit& other);

/// Decides who gets a permit, once for all backends (Q2 to Q7). One for each commit.
///
///   request ─▶ waiting_for_key ─▶ waiting ─▶ granted ─▶ used ─▶ released
///                    ▲─────── no longer allowed ───┘
///
/// Semaphores and new permits are written by `finish`, and before an early grant is used.
class Permits {
 public:
  /// So many permits of each level are granted in one commit at most.
  static constexpr std::int64_t grants_max = 1000;

  explicit Permits(PermitRows& rows) : rows_(rows) {}

  /// False: the change uses a permit that is not granted. It may have been requested in this very
  /// commit (Q18). One that a pause, a breaker or lower numbers no longer allow goes back to
  /// waiting, and that stands although the change does not.
  [[nodiscard]] bool allows(engine::JobId job, const engine::PermitChanges& changes);
  /// A job that is made for a stored `message` waits in the order of that number, whatever the
  /// hosts' clocks say. A rerun has none, and so goes before the waiting deliveries (M34).
  void apply(engine::JobId job, const engine::PermitChanges& changes,
             engine::EventNumber message = {});
  /// The job's head has replaced its due time: what it has not acted on is told again (E9).
  void remind(engine::JobId job, const engine::PermitChanges& changes);
  void record(const engine::PolicyEdit& edit);
  void record(const engine::AdmissionsDue& due);

  struct Result {
    std::vector<engine::Permit> news;  // new ones, and those granted, dropped or cancelled
    std::optional<engine::TimePoint> admit_at;
    engine::TimePoint now{};
    std::map<engine::SemaphoreOwner, std::uint64_t> skipped{};  // dropped firings, by schedule
  };
  /// Grants what is free and writes what is left to write.
  [[nodiscard]] Result finish();

 private:
  using Permit = engine::Permit;
  using PermitId = std::pair<engine::JobId, engine::PermitSlot>;
  struct OpenSemaphore {
    Semaphore state;
    std::optional<Semaphore> stored;
    std::vector<PermitId> new_waiters{};  // of `unwritten_`; some may wait no longer
    std::vector<Permit> passed{};  // of an overall one: stored permits that have just passed a key
    std::vector<std::int64_t> new_ranks{};  // of a key: of those that have just begun to wait there
  };

  void request(engine::PermitRequest asked);
  [[nodiscard]] bool drops(const engine::PermitRequest& asked);
  /// Whether a caught-up or backfilled firing of this schedule has yet to start (K4).
  [[nodiscard]] bool has_backlog(const SemaphoreName& schedule);
  /// Counts the jobs at a late request's key that have newer work than it has (Q16).
  [[nodiscard]] std::int64_t count_newer(const engine::PermitRequest& asked);
  void cancel_older(const Permit& newer, std::int64_t count);
  /// Returns the new permit, after it has replaced the waiting ones of its key (Q10).
  [[nodiscard]] Permit debounce(const engine::PermitRequest& asked);
  /// Returns the requests of a key, or of a queue without keys, that a debounced one replaces.
  [[nodiscard]] std::vector<Permit> replaceable(const SemaphoreName& name);
  void note_dropped(const Permit& permit);
  void update(const Permit& permit, const engine::PermitUpdate& update, engine::TimePoint now);
  /// Repairs the counts of granted and used permits from their rows (D8).
  void recount_holders(Semaphore& semaphore);
  void remove(const Permit& permit);
  /// Takes back the permit's grant, or its place at the overall semaphore.
  void send_back(const Permit& permit, std::int64_t round);
  /// Grants what is free, and writes the semaphores and the new permits.
  void grant_and_write();
  /// Grants the requests so far as if the commit ended here, if the job uses one of them (Q18).
  void grant_early(engine::JobId job, const engine::PermitChanges& changes);
  /// Lets new waiters of a full key replace those of a higher rank that have passed it (Q9).
  void displace_passed();
  /// Moves the waiters that their keys allow to the overall semaphores.
  void pass_keys();
  /// Returns the round that puts a delayed request behind those that wait at its key (I12).
  [[nodiscard]] std::int64_t last_round(const Permit& permit);
  void assign_rounds(std::vector<Permit>& passing);
  void grant_overall();
  /// Whether permits of the owner waited at its overall semaphore when the commit began.
  [[nodiscard]] bool has_line(const engine::SemaphoreOwner& owner);
  /// Returns the waiters that the semaphore allows now, at most `budget`, in their order.
  [[nodiscard]] std::vector<Permit> choose(OpenSemaphore& semaphore, std::int64_t budget);
  /// Returns a waiter of another tenant than the one that has opened the breaker alone (Q17).
  [[nodiscard]] std::optional<Permit> bystander(const Semaphore& breaker);
  /// Lets a bystander wait neither for the breaker's pause nor for that tenant's trial call.
  void spare_bystander(Semaphore& breaker);
  /// Returns the waiter that makes the trial call of an open breaker (Q5).
  [[nodiscard]] std::vector<Permit> choose_trial(const OpenSemaphore& semaphore);
  [[nodiscard]] std::vector<Permit> first_waiters(const OpenSemaphore& semaphore,
                                                  std::size_t count);
  void write(OpenSemaphore& semaphore);
  void write_new_permits();

  [[nodiscard]] std::optional<Permit> find(const PermitId& id);
  void change(const Permit& before, const Permit& after);
  void count(const Permit& permit, std::int64_t sign);
  /// Calls `visit(semaphore, level)` for that of its key, if any, and for the overall one.
  template <class Visit>
  void for_semaphores(const Permit& permit, const Visit& visit);
  OpenSemaphore& open(const SemaphoreName& name);
  const engine::SemaphorePolicy& policy(const engine::SemaphoreOwner& owner);
  const engine::SemaphoreLevel& level(const SemaphoreName& name);
  [[nodiscard]] bool is_paused(const SemaphoreName& name);
  void advance(engine::TimePoint now);

  PermitRows& rows_;
  bool is_asked_ = false;
  engine::TimePoint now_{};  // the latest that was told
  bool takes_due_ = false;
  bool has_new_requests_ = false;
  std::map<engine::SemaphoreOwner, engine::SemaphorePolicy> policies_;
  std::map<SemaphoreName, OpenSemaphore> semaphores_;
  std::map<PermitId, Permit> unwritten_;
  std::map<PermitId, Permit> news_;
  std::set<SemaphoreName> doubted_breakers_;  // These may have got a bystander.
  std::map<engine::SemaphoreOwner, std::uint64_t> skipped_;
};

}  // namespace stepd::storage
