#pragma once

#include <set>
#include <string>

#include "host/core/rules/job_state.hpp"
#include "storage/store.hpp"

/// Any thread. These functions throw what the reader throws, and UnreadableRecord.
namespace stepd::flow {

/// A settled job, or one of its descendants.
struct SettledWork {
  engine::JobState job{};
  std::string path{};      // It is empty for the outermost job (B1).
  bool is_undone = false;  // The job has succeeded, and was compensated later.

  [[nodiscard]] std::string path_of(engine::StepIndex step) const;
};

/// What work has done outside, with all its descendants but without its cleanups. Each string has
/// the path of one such step, or is empty.
struct WorkEffects {
  std::string standing{};  // Its effect stands, or may.
  std::string fenced{};    // It may have committed, and its key is barred from committing (C10).
  std::string left{};
  std::string undone{};
  std::string revoked{};  // It was undone, and not as part of a caught failure or a lost race.
  std::multiset<std::string> all_standing{};

  void add(const WorkEffects& other);
  /// Returns a step that could take effect twice if the work ran again with new keys.
  [[nodiscard]] const std::string& lasting() const { return standing.empty() ? fenced : standing; }
  /// The work must not run with its keys again (A11).
  [[nodiscard]] bool has_spent_keys() const {
    return !undone.empty() || !left.empty() || !fenced.empty();
  }
};

/// Places a child job of this step in its tree.
[[nodiscard]] SettledWork work_below(storage::Reader& reader, const SettledWork& parent,
                                     engine::StepIndex step, engine::JobState child);

[[nodiscard]] WorkEffects effects_in(storage::Reader& reader, const SettledWork& work);
[[nodiscard]] WorkEffects effects_in(storage::Reader& reader, const SettledWork& work,
                                     engine::StepIndex step);

/// The step has had an event, which has then returned (E12). Another job may take it, or a resume
/// gets it anew (J17, I4), so the step's result must not be kept.
[[nodiscard]] bool has_lost_event(storage::Reader& reader, const engine::JobState& job,
                                  engine::StepIndex step);

}  // namespace stepd::flow
