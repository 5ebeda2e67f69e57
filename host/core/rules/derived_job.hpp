#pragma once

#include <variant>

#include "host/core/rules/job_machine.hpp"
#include "model/definition.hpp"
#include "model/origin.hpp"
#include "model/verb.hpp"

namespace stepd::engine {

/// A job made from a settled one: a rerun or an undo (J5). The old one stays as it is.
struct DerivedJob {
  JobDefinition definition;
  Derivation derivation;
  Entries first_row;
  friend bool operator==(const DerivedJob&, const DerivedJob&) = default;
};

/// What the verb, a rerun or an undo, makes of the job, which has settled. Whether it has been
/// asked before, and whether the job or one that it kept steps of has been undone, the store knows.
///
/// A rerun from a step runs that step and all that come after it, and whatever else has neither
/// succeeded nor been skipped; all other outcomes are kept, with no effect, so that nothing of them
/// is compensated. An undo is the same job past its end, going backward.
///
/// A rerun of an undo that failed goes on with it: what that one left is compensated, what it has
/// compensated is not. All undos of a job are about the same phase of its steps, so their calls
/// have one idempotency key and see the same memos and waits (A6). Each is gone on with once.
[[nodiscard]] std::variant<DerivedJob, Refused> derive(const JobState& origin, const Verb& verb);

/// Adds the entries that give a new job the step types that this one has recorded later (J2).
void take_over_types(Entries& entries, const JobState& job, Origin::Kind kind);

/// Adds the entries that give a new job the step's choice of a branch and its arguments.
void take_over_inputs(Entries& entries, const JobState& job, StepIndex step);

/// Adds the entries with which a resumed job or body begins (J16).
void add_resumed_entries(Entries& entries, const Origin& origin);

/// Returns the job that has run the step, which is another one if this one has kept its outcome.
[[nodiscard]] JobId source_of(const JobState& job, StepIndex step);

/// A step of it that has a compensation took effect, or may have.
[[nodiscard]] bool has_anything_to_undo(const JobState& job);

}  // namespace stepd::engine
