#include "host/core/engine/body_tally.hpp"

#include <utility>

#include "host/core/engine/active_job.hpp"

namespace stepd::engine {
namespace {

/// These bound a job's tallies. No more steps than this can have a body in memory (B5).
constexpr std::size_t tallied_steps_max = 16;
constexpr std::size_t tallied_value_bytes_max = 1024;

}  // namespace

/// The journal has the exact counts whenever all children have settled, so a tally begins there.
void tally_spawns(ActiveJob& parent, StepIndex step, std::size_t count) {
  if (!has_bodies(parent.state(), step)) return;
  const StepState& state = parent.state().steps[step];
  BodyTallies& tallies = parent.tallies.ensure();
  BodyTally* tally = tallies.find(step);
  if (tally == nullptr && tallies.steps.size() == tallied_steps_max) return;
  if (!state.children.open) {
    if (tally == nullptr) tally = &tallies.steps.emplace_back();
    tally->counts = {.step = step,
                     .spawned = state.children.settled,
                     .settled = state.children.settled,
                     .unsuccessful = state.children.unsuccessful};
  }
  if (tally == nullptr) return;
  tally->counts.spawned += static_cast<std::uint32_t>(count);
  tally->only_open.reset();
  tally->are_records_complete = false;
  tally->call = state.last_call;
  tally->records.checkpoint.clear();
  for (const StepBlob& blob : parent.draft().blobs) {
    if (blob.kind == StepBlob::Kind::checkpoint && blob.step == step &&
        blob.phase == Phase::execute) {
      tally->records.checkpoint = blob.bytes.size() <= tallied_value_bytes_max ? blob.bytes : "";
    }
  }
}

void expect_row(BodyTally& tally, const NewJob& body) {
  if (!body.parent || tally.counts.spawned != tally.counts.settled + 1) return;
  tally.only_open = ChildLine{.step = body.parent->step,
                              .key = body.parent->key,
                              .job = body.id,
                              .number = tally.counts.spawned,
                              .operation = body.operation ? *body.operation : ""};
}

void tally_outcome(BodyTally& tally, JobId body, const ChildOutcome& outcome) {
  ++tally.counts.settled;
  if (outcome.word != JobWord::succeeded) ++tally.counts.unsuccessful;
  std::optional<ChildLine> row = std::exchange(tally.only_open, std::nullopt);
  if (!row || row->job != body || tally.records.checkpoint.empty() ||
      outcome.word != JobWord::succeeded || !outcome.error.code.empty() ||
      outcome.output.view().size() > tallied_value_bytes_max) {
    return;
  }
  std::vector<ChildLine>& rows = tally.records.children;
  if (rows.size() == StepRecords::children_max) rows.erase(rows.begin());
  row->outcome = outcome;
  rows.push_back(*std::move(row));
  tally.are_records_complete = true;
}

void state_assumptions(ActiveJob& active, Change& change) {
  if (active.tallies && !active.tallies->assumed.empty()) {
    change.assumed.ensure().children = std::exchange(active.tallies->assumed, {});
  }
  if (active.admitted_in == 0 || active.state().calls == 0) return;
  active.admitted_in = 0;
  change.assumed.ensure().wanted_as = active.state().definition->parent;
  change.assumed->unmarked = active.ancestors;
}

/// The step's next call is about to start.
std::shared_ptr<const StepRecords> tallied_records(ActiveJob& active, StepIndex step) {
  const BodyTally* tally = active.tallies->find(step);
  const StepState& state = active.state().steps[step];
  if (tally == nullptr || !tally->are_records_complete || tally->call != state.last_call ||
      state.phase != Phase::execute) {
    return nullptr;
  }
  return std::make_shared<const StepRecords>(tally->records);
}

}  // namespace stepd::engine
