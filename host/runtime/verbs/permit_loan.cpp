#include "host/runtime/verbs/permit_loan.hpp"

#include <optional>
#include <utility>
#include <vector>

#include "host/model/codec.hpp"
#include "host/rules/admission_rules.hpp"

namespace stepd::runtime {
namespace {

using engine::JobId;
using engine::JobState;

std::optional<JobState> unsettled_job(storage::Reader& reader, std::optional<JobId> id) {
  const auto loaded = id ? reader.find(*id) : std::nullopt;
  if (!loaded || engine::is_settled(loaded->head.word)) return std::nullopt;
  return engine::fold(*loaded);
}

bool has_permit(const JobState& job) { return !job.gate && engine::queue_held_by(job); }

std::vector<JobId> succeeded_children(storage::Reader& reader, JobId parent) {
  constexpr std::size_t children_at_once = 32;  // each comes with its output
  std::vector<JobId> children;
  for (std::optional<storage::ChildPlace> after;;) {
    const auto lines = reader.children(parent, after, children_at_once);
    if (lines.empty()) return children;
    after = {lines.back().step, lines.back().key};
    for (const storage::ChildLine& line : lines) {
      if (line.outcome && line.outcome->word == engine::JobWord::succeeded) {
        children.push_back(line.job);
      }
    }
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
    for (const JobId below : succeeded_children(reader, origin)) origins.push_back(below);
  }
  return waiting;
}

}  // namespace

void lend_permit(storage::Reader& reader, const AskJobs& ask, JobId holder, JobId child) {
  const auto job = unsettled_job(reader, holder);
  if (!job || !job->backward || !has_permit(*job)) return;
  std::vector<JobId> undos = undos_at_gate(reader, child);
  if (undos.empty()) return;
  const std::string id = engine::to_text(holder);
  ask(std::move(undos), {.kind = engine::Verb::Kind::retry,
                         .reason = "it shares the permit of job " + id + ", which waits for it",
                         .request_id = "permit/" + id,
                         .actor = "stepd",
                         .lends_permit = true});
}

void borrow_permit(storage::Reader& reader, const AskJobs& ask, JobId undo) {
  const auto job = unsettled_job(reader, undo);
  const auto undone = job ? engine::undone_job(*job->definition) : std::nullopt;
  const auto child = undone ? reader.find(*undone) : std::nullopt;
  if (!child) return;
  const auto link = engine::decode_definition(child->definition).parent;
  if (link) lend_permit(reader, ask, reader.undo_of(link->job).value_or(link->job), child->id);
}

}  // namespace stepd::runtime
