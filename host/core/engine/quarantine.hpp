#pragma once

#include <map>
#include <optional>
#include <set>
#include <string_view>

#include "host/core/engine/call_table.hpp"
#include "host/core/engine/host_context.hpp"
#include "host/core/engine/job_loads.hpp"
#include "host/core/engine/turn_output.hpp"

namespace stepd::engine {

/// Replaces the loaded record by that of a job that is written off, if the verb asks for that
/// (D10).
[[nodiscard]] std::optional<ReplacementRecord> write_off_record(LoadedJob& loaded,
                                                                const VerbRequested& asked);

/// Keeps jobs out of memory so that they cannot stop the others: those whose record cannot be read
/// or stored, and those that a failed assertion has named (D8).
class Quarantine final {
 public:
  Quarantine(const HostContext& host, const CallTable& calls, JobLoads& loads, TurnOutput& output)
      : host_(host), calls_(calls), loads_(loads), output_(output) {}

  void set_unreadable_aside(const LoadedJob& loaded);
  /// Returns false if the job is not quarantined, or a verb that waits for it ends the quarantine.
  [[nodiscard]] bool keep(const LoadedJob& loaded, JobState& job);

  /// The store has refused the job's record (D1).
  void note_refused(JobId id) {
    refused_.insert(id);
    ++refusals_[id];
  }
  [[nodiscard]] bool has_refusals() const { return !refusals_.empty(); }
  void note_stored(JobId id) { refusals_.erase(id); }
  /// Returns whether the job has been loaded because of a refusal, and forgets that.
  [[nodiscard]] bool take_refusal(JobId id) { return refused_.erase(id) != 0; }
  [[nodiscard]] bool gives_up_recording(const LoadedJob& loaded);

 private:
  [[nodiscard]] bool is_released_by_verb(const JobState& job) const;
  void refuse_deferred_verbs(const JobState& job);
  /// Logs the job once the turn's last change is on disk.
  void report_parking(const LoadedJob& loaded, std::string_view reason, Error error);

  const HostContext& host_;
  const CallTable& calls_;
  JobLoads& loads_;
  TurnOutput& output_;

  std::set<JobId> refused_;
  std::map<JobId, int> refusals_;  // The store has refused the job's record so often in a row.
};

}  // namespace stepd::engine
