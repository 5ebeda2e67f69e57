#pragma once

#include "model/catalogue.hpp"
#include "model/definition.hpp"
#include "model/flow.hpp"

namespace stepd::engine {

/// What a job keeps of a step's type.
[[nodiscard]] StepTypeSnapshot snapshot_of(const StepType& type, const StepDefinition& step,
                                           const PolicyDefaults& defaults,
                                           const JobDefinition& job = {});

/// Of stepd.flow, whose bodies have been validated. It is a saga step if one of them may have
/// something to compensate.
[[nodiscard]] StepTypeSnapshot snapshot_of_flow(const StepDefinition& step);

/// The step's execute phase only reads, given these resolved arguments. A pivot never does (B7).
[[nodiscard]] bool only_reads(const StepDefinition& step, const StepTypeSnapshot& type,
                              const text::JsonText& args);

/// The step runs statements on a database, and these arguments or their template have no `undo`.
/// Its compensation only fences a call in doubt against a late commit (C10).
[[nodiscard]] bool lacks_undo(const StepDefinition& step, const text::JsonText& args);

/// Renews the snapshots of a stored job, and of its bodies, from today's step types (J2). Arguments
/// that were written for another version stay recorded with that one, so that they are migrated
/// (M20).
void renew_snapshots(JobDefinition& job, const Catalogue& catalogue,
                     const PolicyDefaults& defaults);

/// A step of the job or of its bodies is a workflow function, or of a type that is not known yet.
[[nodiscard]] bool may_run_functions(const JobDefinition& job);

}  // namespace stepd::engine
