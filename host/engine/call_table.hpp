#pragma once

#include <algorithm>
#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "host/engine/engine.hpp"
#include "host/engine/worker_slots.hpp"
#include "host/model/id.hpp"
#include "host/model/phase.hpp"

namespace stepd::engine {

struct TenantLoad;

struct CallTrack {
  StepIndex step = 0;
  Phase phase = Phase::execute;
  bool quick = false;
  bool over = false;
  bool in_doubt = false;  // a batch before the one that holds its start was not committed
  BatchId started_in = 0;
  TenantLoad* tenant = nullptr;              // valid until the call is over
  std::string asks{};                        // the database, about the job's transaction
  std::unique_ptr<CallReported> reported{};  // kept until its record is on disk
  WorkerSlots::Slot worker_slot{};
  bool is_detached = false;  // A worker may run it outside this host's sessions and slots (U6).
  bool is_kept = false;      // See CallsKept.
  bool is_own = false;       // Its job is one that stepd runs for itself.
  bool adds_slot = false;    // It reads a broker's source, in a slot of its own (M26).
  Duration lease{};          // This is `WorkerCall::lease`.
  SteadyPoint lost_at{};     // A detached call is lost then, unless it is adopted.

  [[nodiscard]] bool is_on_worker() const { return is_detached || worker_slot.type != nullptr; }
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

 private:
  boost::unordered_flat_map<std::int64_t, std::vector<Call>> jobs_;
};

}  // namespace stepd::engine
