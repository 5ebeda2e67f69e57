#pragma once

#include <algorithm>
#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <variant>
#include <vector>

#include "host/core/engine/call_lanes.hpp"
#include "host/core/engine/engine.hpp"
#include "host/core/engine/worker_slots.hpp"
#include "model/id.hpp"
#include "model/phase.hpp"

namespace stepd::engine {

struct TenantLoad;

/// The call has a slot of this host or of one of its workers.
struct AttachedCall {
  bool is_kept = false;  // See CallsKept.
};
/// The call may be running outside this host's sessions and slots (N6, U6).
struct DetachedCall {
  /// It is lost then, unless it is adopted. Absent: only the next host can count its lease.
  std::optional<SteadyPoint> until{};
  SteadyPoint since{};
  bool is_of_host = false;  // It ran in a host that has ended, and not on a worker.
};
struct FinishedCall {};

/// How a call's start relates to its record (H16).
enum class CallStart : std::uint8_t {
  after_commit,
  early,      // It does not wait for the commit of its record.
  unrecorded  // It was early, and that commit has failed. Its answer will be dropped.
};

struct CallTrack {
  std::variant<AttachedCall, DetachedCall, FinishedCall> state{};
  StepIndex step = 0;
  Phase phase = Phase::execute;
  bool quick = false;
  bool in_doubt = false;  // a batch before the one that holds its start was not committed
  BatchId started_in = 0;
  TenantLoad* tenant = nullptr;              // valid until the call is over
  std::string asks{};                        // the database, about the job's transaction
  std::unique_ptr<CallReported> reported{};  // kept until its record is on disk
  WorkerSlots::Slot worker_slot{};
  bool is_own = false;                  // Its job is one that stepd runs for itself.
  bool adds_slot = false;               // It reads a broker's source, in a slot of its own (M26).
  Duration lease{};                     // This is `WorkerCall::lease`.
  CallLanes::Plugin* plugin = nullptr;  // The call is counted there, unless this is null.
  CallStart start = CallStart::after_commit;
  std::size_t large_bytes = 0;        // The call has taken these from LargeCalls.
  CoreShares::Type* cores = nullptr;  // The call is counted there, unless this is null.

  [[nodiscard]] bool is_over() const { return std::holds_alternative<FinishedCall>(state); }
  [[nodiscard]] const DetachedCall* detached() const { return std::get_if<DetachedCall>(&state); }
  [[nodiscard]] bool is_on_worker() const {
    return detached() != nullptr || worker_slot.type != nullptr;
  }
  /// The end of this host does not stop it.
  [[nodiscard]] bool outlasts_host() const {
    const auto* attached = std::get_if<AttachedCall>(&state);
    return attached != nullptr ? attached->is_kept : !is_over();
  }
};

/// Calls under way, or reported and not yet on disk, by job: they outlive the job's stay in memory.
class CallTable {
 public:
  struct Call {
    std::uint64_t number = 0;
    CallTrack track{};
  };

  /// Pointers and spans hold until a call of the same job is added or erased.
  [[nodiscard]] CallTrack* find(const CallId& id) {
    for (Call& call : of(id.job)) {
      if (call.number == id.number) return &call.track;
    }
    return nullptr;
  }
  /// In the order in which they began.
  [[nodiscard]] std::span<Call> of(JobId job) {
    const auto found = jobs_.find(job.value);
    if (found == jobs_.end()) return {};
    return found->second;
  }
  [[nodiscard]] std::span<const Call> of(JobId job) const {
    const auto found = jobs_.find(job.value);
    if (found == jobs_.end()) return {};
    return found->second;
  }
  [[nodiscard]] bool has_alive(JobId job) const {
    return std::ranges::any_of(of(job), [](const Call& call) {
      return !call.track.is_over() && call.track.start != CallStart::unrecorded;
    });
  }
  [[nodiscard]] bool has_detached(JobId job) const {
    return std::ranges::any_of(of(job), [](const Call& call) { return call.track.detached(); });
  }
  [[nodiscard]] bool has_unrecorded(JobId job) const {
    return std::ranges::any_of(
        of(job), [](const Call& call) { return call.track.start == CallStart::unrecorded; });
  }
  /// Returns when the last of the job's calls is lost, if each is detached until a time.
  [[nodiscard]] std::optional<SteadyPoint> last_lease_end(JobId job) const {
    std::optional<SteadyPoint> last;
    for (const Call& call : of(job)) {
      if (call.track.is_over()) continue;
      const DetachedCall* detached = call.track.detached();
      if (detached == nullptr || !detached->until) return std::nullopt;
      last = std::max(last, detached->until);
    }
    return last;
  }
  [[nodiscard]] const auto& by_job() const { return jobs_; }
  void add(const CallId& id, CallTrack track) {
    jobs_[id.job.value].push_back({id.number, std::move(track)});
  }
  void erase(const CallId& id) {
    erase_if(id.job, [&](const Call& call) { return call.number == id.number; });
  }
  template <typename Condition>
  void erase_if(JobId job, const Condition& condition) {
    const auto found = jobs_.find(job.value);
    if (found == jobs_.end()) return;
    std::erase_if(found->second, condition);
    if (found->second.empty()) jobs_.erase(found);
  }

  /// The job is parked beside a call that goes on, and nothing else of it runs meanwhile (A8).
  void hold(JobId job) { held_.insert(job); }
  [[nodiscard]] bool is_held(JobId job) const { return held_.contains(job); }
  void end_hold_if_over(JobId job) {
    if (is_held(job) && !has_alive(job)) held_.erase(job);
  }

 private:
  boost::unordered_flat_map<std::int64_t, std::vector<Call>> jobs_;
  std::set<JobId> held_;
};

}  // namespace stepd::engine
