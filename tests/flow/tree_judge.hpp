#pragma once

#include <set>
#include <string>
#include <utility>
#include <vector>

#include "host/core/rules/job_state.hpp"
#include "model/call_request.hpp"
#include "model/verb.hpp"
#include "storage/store.hpp"
#include "tests/flow/ledger.hpp"

namespace stepd::flow_tests {

/// Judges the calls that start in a tree by the verbs that were accepted before (B1). It knows
/// nothing of marks: it follows the parent links of the definitions. Every check throws Breach.
class TreeJudge {
 public:
  explicit TreeJudge(storage::Reader& reader) : reader_(reader) {}

  /// A resume or a cancel may end a pause before it is answered.
  void asked(engine::JobId job, const engine::Verb& verb);
  /// `made` is the rerun or the undo that the verb has made, if any.
  void accepted(engine::JobId job, const engine::Verb& verb, engine::JobId made);
  /// The job's rollback is on disk, whatever its cause.
  void turned_back(engine::JobId job) { turned_back_.insert(job); }
  void check_start(const engine::CallRequest& call, const std::string& name) const;
  /// A step of this job is parked, so the top of its tree must be listed as needing attention (B2).
  void check_attention(engine::JobId job) const;
  /// Compares the effects with the end of the outermost jobs, which are listed newest first.
  void check_end(const std::vector<storage::JobLine>& jobs, const Ledger& ledger) const;
  /// Once all has settled: the figures without bodies count what was asked for, and no more (B3).
  void check_counts() const;

  /// As in FlowResult::ending.
  [[nodiscard]] std::string ending_of(engine::JobId id) const;
  /// The timeout of some body has passed (G4).
  [[nodiscard]] bool has_timed_out() const;
  /// The unsettled jobs with all their bodies, settled or not, but without the undos of those.
  [[nodiscard]] std::vector<engine::JobId> unsettled_trees() const;
  /// The unsettled bodies below a job, at any depth.
  [[nodiscard]] std::vector<engine::JobState> bodies_below(engine::JobId job) const;
  /// The outermost job above this one, and the path from there to a step of this one.
  [[nodiscard]] std::pair<engine::JobId, std::string> path_to(engine::JobId job,
                                                              std::string step) const;

 private:
  [[nodiscard]] engine::JobState state_of(engine::JobId job) const;
  [[nodiscard]] bool is_below_rollback(const engine::JobState& job) const;

  storage::Reader& reader_;
  std::set<engine::JobId> reruns_;
  std::set<engine::JobId> undos_;  // those that the operator has asked for
  std::set<engine::JobId> paused_;
  std::set<engine::JobId> turned_back_;
  std::set<std::pair<engine::JobId, std::string>> skipped_;  // with the step's id
};

}  // namespace stepd::flow_tests
