#include "host/core/runtime/verbs/permit_loan.hpp"

#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "host/core/flow/states.hpp"
#include "host/core/rules/admission_rules.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"

namespace stepd::runtime {
namespace {

using engine::JobId;
using engine::JobState;

std::optional<JobState> unsettled_job(storage::Reader& reader, std::optional<JobId> id) {
  const auto loaded = id ? reader.find(*id) : std::nullopt;
  if (!loaded || engine::is_settled(loaded->head.word)) return std::nullopt;
  return engine::fold(*loaded);
}

std::optional<JobId> parent_of(storage::Reader& reader, JobId id) {
  const auto loaded = engine::unless_damaged(reader.find(id));
  const auto link = loaded ? engine::decode_definition(loaded->definition).parent : std::nullopt;
  return link ? std::optional(link->job) : std::nullopt;
}

bool has_permit(const JobState& job) { return !job.gate && engine::queue_held_by(job); }

/// The children of `origin` whose undos the step of its undo may be waiting for.
std::vector<JobId> being_undone(storage::Reader& reader, JobId origin, const JobState& undo,
                                engine::StepIndex step) {
  std::vector<JobId> children;
  if (engine::has_bodies(undo, step)) {
    const engine::Branch& branch = engine::branch_in(undo, step);
    const auto rollback = flow::stored_state<flow::RollbackState>(reader, {undo.id, step});
    if (!rollback) return children;
    for (const auto& open : rollback->open) {
      for (const auto& key :
           {flow::key_to_undo(reader, {.job = origin, .step = step}, branch, open.first),
            handler_key(branch, open.first)}) {
        if (const auto line = reader.child(origin, {step, key})) children.push_back(line->job);
      }
    }
    return children;
  }
  constexpr std::size_t page = 32;  // Each child comes with its output.
  for (std::uint32_t after = 0;;) {
    const auto lines = reader.settled_children(origin, step, after, page);
    if (lines.empty()) return children;
    after = lines.back().number;
    for (const storage::ChildLine& line : lines) children.push_back(line.job);
  }
}

/// An undo without a queue may wait for undos that have one. An undo with a permit lends it itself.
std::vector<JobId> undos_at_gate(storage::Reader& reader, JobId child) {
  std::vector<JobId> waiting;
  for (std::vector<JobId> origins{child}; !origins.empty();) {
    const JobId origin = origins.back();
    origins.pop_back();
    const auto undo = unsettled_job(reader, reader.undo_of(origin));
    if (!undo || has_permit(*undo)) continue;
    if (undo->gate == engine::Gate::queue) {
      waiting.push_back(undo->id);
      continue;
    }
    for (const engine::StepIndex step : undo->progress.active) {
      for (const JobId below : being_undone(reader, origin, *undo, step)) origins.push_back(below);
    }
  }
  return waiting;
}

using Verbs = std::vector<engine::VerbRequested>;

Verbs verbs_that_lend(storage::Reader& reader, JobId holder, JobId child) {
  const auto job = unsettled_job(reader, holder);
  if (!job || !job->backward || !has_permit(*job)) return {};
  const std::string id = engine::to_text(holder);
  const engine::Verb retry{.kind = engine::Verb::Kind::retry,
                           .reason = "it shares the permit of job " + id + ", which waits for it",
                           .request_id = "permit/" + id,
                           .actor = "stepd",
                           .lends_permit = true};
  Verbs verbs;
  for (const JobId undo : undos_at_gate(reader, child)) {
    verbs.push_back({.job = undo, .verb = retry});
  }
  return verbs;
}

/// An undo below a job that cannot be read borrows nothing.
Verbs verbs_that_borrow(storage::Reader& reader, JobId undo) try {
  const auto job = unsettled_job(reader, undo);
  const auto child = job ? engine::undone_job(*job->definition) : std::nullopt;
  if (!child) return {};
  for (auto above = parent_of(reader, *child); above; above = parent_of(reader, *above)) {
    Verbs verbs = verbs_that_lend(reader, reader.undo_of(*above).value_or(*above), *child);
    if (!verbs.empty()) return verbs;
  }
  return {};
} catch (const engine::UnreadableRecord&) {
  return {};
}

}  // namespace

void lend_permit(storage::Reader& reader, const AskJobs& ask, JobId holder, JobId child) {
  Verbs verbs = verbs_that_lend(reader, holder, child);
  if (!verbs.empty()) ask(std::move(verbs));
}

void borrow_permits(storage::Reader& reader, const AskJobs& ask, const std::vector<JobId>& undos) {
  std::map<JobId, engine::VerbRequested> by_job;  // Two undos may wait for the same one below.
  reader.read_each(undos.size(), [&](std::size_t at) {
    for (engine::VerbRequested& verb : verbs_that_borrow(reader, undos[at])) {
      const JobId job = verb.job;
      by_job.try_emplace(job, std::move(verb));
    }
  });
  Verbs verbs;
  for (auto& [job, verb] : by_job) verbs.push_back(std::move(verb));
  if (!verbs.empty()) ask(std::move(verbs));
}

}  // namespace stepd::runtime
