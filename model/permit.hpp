#pragma once

#include <compare>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <vector>

#include "model/admission.hpp"
#include "model/id.hpp"
#include "model/stored_definition.hpp"
#include "model/time.hpp"

/// Permits of queues, limits and schedules, as the engine and the store exchange them (L1, Q1–Q7).
namespace stepd::engine {

/// The queue, limit, schedule or target of subscriptions that a permit belongs to. The tenant of a
/// limit is empty.
struct SemaphoreOwner {
  std::string tenant{};
  DefinitionKind kind = DefinitionKind::queue;
  std::string name{};
  friend auto operator<=>(const SemaphoreOwner&, const SemaphoreOwner&) = default;
};

/// The numbers of one semaphore. Zero means no concurrency limit, no rate and no breaker.
struct SemaphoreLevel {
  std::uint32_t concurrency = 0;
  Duration interval{};      // between two permits at the full rate
  std::uint32_t burst = 0;  // at least 1 with an interval; burst × interval is under 100 years
  std::uint32_t breaker_failures = 0;
  Duration breaker_pause{};  // A queue has no breaker, and keeps its quiet period here (Q10).
  friend bool operator==(const SemaphoreLevel&, const SemaphoreLevel&) = default;
};

struct SemaphorePolicy {
  SemaphoreLevel overall{};
  SemaphoreLevel per_key{};
  bool paused = false;
  friend bool operator==(const SemaphorePolicy&, const SemaphorePolicy&) = default;
};

struct PolicyEdit {
  SemaphoreOwner owner{};
  std::optional<SemaphorePolicy> policy{};  // absent: deleted, which frees all waiters (Q7)
  TimePoint at{};
};

/// What a job needs a permit for: the next call of the step with this index, or one of these.
using PermitSlot = std::uint32_t;
inline constexpr PermitSlot queue_slot = std::numeric_limits<PermitSlot>::max();
inline constexpr PermitSlot schedule_slot = queue_slot - 1;
/// A holder of a key has left its overall place to others, and then asks to have it back (Q19).
inline constexpr PermitSlot vacancy_slot = queue_slot - 2;
inline constexpr PermitSlot return_slot = queue_slot - 3;
/// The job handles a message after the earlier ones of its correlation id (M34).
inline constexpr PermitSlot order_slot = queue_slot - 4;
/// Each further limit of a call adds this to the slot (L1).
inline constexpr PermitSlot next_limit_slot = PermitSlot{1} << 24U;

[[nodiscard]] constexpr bool is_of_call(PermitSlot slot) { return slot < order_slot; }
[[nodiscard]] constexpr std::uint32_t step_of_slot(PermitSlot slot) {
  return slot % next_limit_slot;
}

/// The order is recorded: append only.
enum class PermitState : std::uint8_t {
  waiting_for_key,
  waiting,  // for the overall semaphore; it holds that of its key, if it has one
  granted,
  used,    // the call or the job has begun
  dropped  // by an overlap policy; it holds nothing
};
[[nodiscard]] constexpr bool is_waiting(PermitState state) { return state <= PermitState::waiting; }

/// A request for a permit, and later the permit.
struct Permit {
  JobId job{};
  PermitSlot slot = 0;
  std::int64_t ticket = 0;  // grows with each request, and tells two requests for one slot apart
  SemaphoreOwner owner{};
  std::optional<std::string> key{};  // absent: the owner has no `per_key`
  PermitState state = PermitState::waiting;
  TimePoint since{};     // a grant makes the job due from then on (Q3)
  TimePoint turn{};      // `turn_of(since, priority)`, so the two times also record the priority
  bool first = false;    // for a compensation or undo: it goes first, and ignores rates and overlap
  bool patient = false;  // it ignores overlap and does not count for that of others (K4)
  bool cancelled = false;  // it is used, and a newer job asks its holder to cancel (Q6)
  /// The round in which its key has a turn at the overall semaphore (Q9). The store sets it. It is
  /// 0 without a key and before the key is passed, and -1 after a grant was taken back (Q7).
  /// A delivery waits at its key in the round of its message's number (M34).
  std::int64_t round = 0;
  TimePoint passed_at{};       // when it joined that round; the earliest goes first within it
  std::uint32_t attempts = 0;  // the attempts that its step has been charged so far (Q5)
  JobId place{};  // In a queue, the job counts as old as this id; zero means its own (Q16).
  std::int64_t caller = 0;  // At a limit, this is a digest of the tenant; zero is unknown (Q17).
  friend bool operator==(const Permit&, const Permit&) = default;
};

/// The store sets the permit's state. It replaces any other permit of the same job and slot.
struct PermitRequest {
  Permit permit{};
  Overlap overlap = Overlap::queue_all;
  /// If the key is made from a number, the first of these keys that is in use replaces it.
  std::vector<std::string> spellings{};
  /// With `debounce`: how long after the first of a series of jobs the last may start (Q10).
  std::optional<Duration> debounce_max{};
  bool is_late = false;  // The work was committed earlier, and newer jobs may have asked since.
};

/// What the end of a call tells a circuit breaker (Q5). One that was not made costs no rate (L1).
enum class CallHealth : std::uint8_t { unknown, healthy, failing, not_made };

/// It is ignored if the slot has another ticket, except that a `use` is then a conflict.
struct PermitUpdate {
  enum class Kind : std::uint8_t { use, release, reorder };
  Kind kind = Kind::use;
  PermitSlot slot = 0;
  std::int64_t ticket = 0;
  CallHealth health = CallHealth::unknown;  // of a release
  std::int32_t priority = 0;                // of a reorder
  bool is_forced = false;  // a release that first repairs the semaphore's counts (D8)
  // These two name the permit's semaphores, so that a store can read ahead. They decide nothing.
  SemaphoreOwner owner{};
  std::optional<std::string> key{};
};

/// What one turn does to the permits of one job. The updates come before the requests.
struct PermitChanges {
  TimePoint now{};
  std::vector<PermitUpdate> updates{};
  std::vector<PermitRequest> requests{};
  bool knows_cancellation = false;  // see Permit::cancelled
  bool awaits_quota = false;  // The grant of its queue or schedule does not make it due (Q12).
  /// The job is a firing of this schedule, and is dropped by its queue or by a pause (K8).
  std::optional<SemaphoreOwner> skipped{};
};

/// Names the overall circuit breaker of a limit, or that of one of its keys.
struct BreakerName {
  std::string limit{};
  std::optional<std::string> key{};
};

/// Asks the store to grant what rates and breakers allow by now, and what earlier batches left.
struct AdmissionsDue {
  TimePoint now{};
  bool clock_set_back = false;  // possibly: no semaphore's due time can be trusted (T1)
  /// An operator ends the pause of these breakers, so that each admits its trial call now (Q5).
  std::vector<BreakerName> breakers{};
};

}  // namespace stepd::engine
