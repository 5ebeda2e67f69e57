#pragma once

#include <cstdint>
#include <optional>
#include <variant>
#include <vector>

#include "host/core/flow/resume/resume_plan.hpp"
#include "host/features/scope.hpp"
#include "model/verb.hpp"

namespace stepd::http {

/// The replay of a dead letter resumes a resumed job, and refuses a fenced step (A11). Only
/// a request for one job resumes a cancelled instance (I4).
enum class RerunOf : std::uint8_t { job, filter, dead_letter };

/// Works as `Host::act_on_each`, and gives a rerun what it needs from each job's descendants.
[[nodiscard]] std::vector<engine::Verdict> act_prepared(const Scope& scope,
                                                        const std::vector<engine::JobId>& jobs,
                                                        const engine::Verb& verb,
                                                        RerunOf subject = RerunOf::job);

/// Says whether a whole rerun of the job may have its keys (A11), or refuses the replay.
[[nodiscard]] std::variant<engine::PreparedRerun, engine::Refused> prepare_replay(
    storage::Reader& reader, engine::JobState job, RerunOf subject);

/// Returns what the job's own record has against the rerun.
[[nodiscard]] std::optional<engine::Refused> objection_to_rerun(const engine::JobState& job,
                                                                const engine::Verb& verb);

/// This does not look for earlier reruns, because the commit does that (J16).
[[nodiscard]] std::variant<flow::ResumePlan, engine::Refused> resume_plan_of(
    const Scope& scope, const engine::LoadedJob& loaded, engine::JobState job,
    const engine::JobDefinition* latest = nullptr);

/// Says whether `why` advises a resume. The bodies of a large job are not examined.
[[nodiscard]] bool is_resumable(const Scope& scope, const engine::LoadedJob& loaded,
                                const engine::JobState& job);
/// The job's workflow, or one that it runs, has a later version with which it can be resumed (J18).
[[nodiscard]] bool is_resumable_with_latest(const Scope& scope, const engine::LoadedJob& loaded,
                                            const engine::JobState& job);

/// Says whether an undo would be accepted, and may find something to compensate.
[[nodiscard]] bool is_undoable(storage::Reader& reader, const engine::LoadedJob& loaded,
                               const engine::JobState& job);

}  // namespace stepd::http
