#pragma once

#include <boost/container/small_vector.hpp>
#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "host/core/engine/call_turnover.hpp"
#include "host/core/engine/engine.hpp"

namespace stepd::engine {

/// Counts the slots of this host's pools, and keeps the steps that wait for one in memory (U3).
///
/// Only as many steps of a type wait here as will start in the next moment. The others form the
/// type's backlog in the store, where any host with a free slot finds them. Priorities and tenants
/// go by Q8; among equals, the types take turns and the oldest job goes first.
class WorkerSlots {
 public:
  using Pools = boost::container::small_vector<ModuleHash, 2>;

  /// A tenant's use of slots. It must keep its address until it is idle.
  struct Tenant {
    std::size_t running = 0;
    std::uint64_t last_start = 0;
    std::size_t waiting = 0;
    bool is_at_quota = false;  // Only `set_at_quota` changes this.
  };

  /// What is known of a step type, or of its steps with one label (U13). It keeps its address while
  /// one of its steps waits or runs.
  struct Type {
    Pools pools{};                     // These have workers on this host that do not rest.
    std::vector<WorkerKey> resting{};  // The slots of these workers do not count (U21).
    std::size_t waiting = 0;           // These are its waiting steps whose demand `takes_room`.
    std::size_t users = 0;             // These are all its waiting steps and running calls.
    std::uint64_t last_start = 0;
    std::optional<Duration> mean{};  // This is a moving average of the durations of its calls.
    CallTurnover turnover{};
    bool is_behind = false;         // It has a backlog, which new jobs join.
    bool may_have_backlog = false;  // The store is to be asked when there is room.
    bool is_function = false;
  };

  /// What decides where and when a step may start.
  struct Demand {
    Type* type = nullptr;
    Tenant* tenant = nullptr;
    Pools pools{};
    std::vector<WorkerKey> barred{};
    bool avoids_worker = false;  // One of those is barred for a failure of this step (U20).
    std::int32_t priority = 0;
    bool compensates = false;
    bool may_go_ahead = false;
    bool is_suspect = false;  // Its calls may harm others (U10).
    bool is_often_lost = false;
    bool is_turn = false;
    bool must_stay = false;  // Its job cannot join the backlog.
    bool takes_room = true;  // It keeps one job of the backlog on disk.
    friend bool operator==(const Demand&, const Demand&) = default;
  };

 private:
  struct Line {
    Demand demand{};
    std::set<std::pair<JobId, StepIndex>> steps{};
  };

 public:
  /// A waiting step. It is valid until `withdraw`.
  struct Ticket {
    std::list<Line>::iterator line{};
    StepIndex step = 0;
  };
  /// The slot of one call. It is none if `type` is null.
  struct Slot {
    Type* type = nullptr;
    Tenant* tenant = nullptr;
    ModuleHash pool{};
    bool is_quick = false;  // The call may be sent ahead.
    bool is_suspect = false;
    bool is_for_turns = false;
    bool is_often_lost = false;
  };
  struct Offer {
    JobId job{};
    StepIndex step = 0;
    Slot slot{};
  };

  void set_catalogue(const Catalogue& catalogue);
  void set_slots(std::span<const PoolSlots> slots);
  /// No pool is known, so that the engine can skip all of this.
  [[nodiscard]] bool is_unused() const { return types_.empty(); }
  [[nodiscard]] const PoolSlots& offered(ModuleHash build) const {
    return pool(build, false).offered;
  }
  /// Takes a `backlog_key`. Returns null if no pool has that type and label.
  [[nodiscard]] Type* find(std::string_view name);

  [[nodiscard]] Ticket wait(const Demand& demand, JobId job, StepIndex step);
  void withdraw(JobId job, const Ticket& ticket);
  /// Returns the next step for which a slot is free. The step waits until it is withdrawn.
  [[nodiscard]] std::optional<Offer> next() const;
  /// Returns the slot of a call that runs already, even if no such slot is known yet (U12).
  [[nodiscard]] Slot slot_of_adopted(const CallRequest& call, Tenant& tenant, bool is_suspect);
  /// Also notes in the request which kind of slot it has.
  void take(const Slot& slot, CallRequest& request);
  /// Learns from a call's report. It comes before `give_back`.
  void measure(const Slot& slot, const CallReported& report, SteadyPoint now);
  void give_back(const Slot& slot);
  /// The steps of a tenant that is at its quota get no slot and take no room (Q12).
  void set_at_quota(Tenant& tenant, bool is_at_quota);
  [[nodiscard]] std::size_t running() const { return running_; }
  [[nodiscard]] bool has_waiting() const { return !lines_.empty(); }
  /// So many steps wait that each further one must take room, or a place in the window.
  [[nodiscard]] bool is_crowded() const { return waiting_ >= 10'000 || lacks_bytes(); }
  /// Counts the bytes of the jobs that wait here or are sent ahead. A decrease wraps around.
  void add_bytes(std::size_t bytes) { bytes_ += bytes; }

  /// Says whether one more step may wait in memory. A job that has begun passes the backlog.
  [[nodiscard]] bool has_room(const Type& type, bool has_begun, SteadyPoint now) const;
  /// Returns the jobs that wait for types whose calls no longer end as fast as they did. If no
  /// other host could run them, one step for each slot may stay.
  [[nodiscard]] std::set<JobId> stalled_jobs(bool shares_work, SteadyPoint now) const;

  /// Returns the waiting steps whose demand `avoids_worker`.
  [[nodiscard]] std::vector<std::pair<JobId, StepIndex>> avoiding_steps() const;
  /// So few of those wait that one more need not take room.
  [[nodiscard]] bool has_few_avoiding() const { return avoiding_ < 64; }

  /// A job has joined the backlog of this type.
  void note_backlog(std::string_view name);
  /// Another host may have added to any backlog.
  void doubt_backlogs();
  /// Returns what is worth claiming now. Nothing is, until `claimed` has answered the last claim.
  [[nodiscard]] std::vector<BacklogRoom> plan_claim(SteadyPoint now);
  [[nodiscard]] bool is_claiming() const { return !pending_claim_.empty(); }
  void claimed(const JobsClaimed& answer);

 private:
  /// A pool's slots for steps, or those for turns (U11).
  struct Pool {
    PoolSlots offered{};
    std::size_t calls = 0;  // The quick ones are not among them.
    std::size_t quick_calls = 0;
    std::size_t suspects = 0;  // Those of turns are counted with the steps.
    std::size_t often_lost = 0;
    bool is_stalled = false;  // Its quick calls have turned out to occupy slots.
    CallTurnover turnover{};

    [[nodiscard]] std::size_t free_slots(bool is_quick, std::span<const WorkerKey> barred) const;
  };

  /// Jobs then come into memory only for free slots, and one more of each type (D13).
  [[nodiscard]] bool lacks_bytes() const { return bytes_ >= std::size_t{64} << 20U; }
  /// A turn uses the slots for steps if the pool has none for turns.
  [[nodiscard]] const Pool& pool(ModuleHash build, bool is_turn) const;
  [[nodiscard]] std::optional<Slot> free_slot(const Demand& demand) const;
  [[nodiscard]] std::size_t free_slots(const Type& type) const;
  /// Returns `Type::waiting` without the steps that wait for their tenant's quota.
  [[nodiscard]] std::size_t waiting_for_slots(const Type& type) const;
  /// So many steps may wait beyond the free slots, so that no slot idles during a claim.
  [[nodiscard]] std::size_t reserve(const Type& type, SteadyPoint now) const;

  std::map<std::string, Type, std::less<>> types_;
  std::map<std::pair<ModuleHash, bool>, Pool> pools_;  // The flag is `is_for_turns`.
  std::list<Line> lines_;                              // None is empty.
  std::vector<BacklogRoom> pending_claim_;
  std::size_t waiting_ = 0;
  std::size_t avoiding_ = 0;
  std::size_t bytes_ = 0;
  std::size_t running_ = 0;
  std::uint64_t starts_ = 0;
  std::size_t tenants_at_quota_ = 0;
};

}  // namespace stepd::engine
