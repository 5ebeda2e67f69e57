#include "host/core/flow/checkpoint.hpp"

#include <utility>

#include "model/checksum.hpp"
#include "model/codec_bytes.hpp"
#include "model/damage.hpp"

namespace stepd::flow {
namespace {

constexpr std::uint64_t format_version = 5;

}  // namespace

Checkpoint decoded_checkpoint(std::string_view bytes) {
  engine::codec::Reader reader("checkpoint of stepd.flow", bytes);
  reader.version(format_version);
  Checkpoint checkpoint;
  auto& [index, offset, seen, open, json, left_below, saved_by, shares_values, first_call, flags,
         memo, held, committed] = checkpoint;
  std::uint32_t count = 0;
  reader(index, offset, seen, json, left_below, saved_by, count);
  for (; count != 0; --count) {
    std::uint32_t iteration = 0;
    reader(iteration);
    reader(open[iteration]);
  }
  reader.since(2, shares_values);
  reader.since(3, first_call);
  reader.since(4, flags, memo, held);
  reader.since(5, committed);
  reader.end();
  return checkpoint;
}

std::string encoded_checkpoint(const Checkpoint& checkpoint) {
  engine::codec::Writer writer;
  const auto& [index, offset, seen, open, json, left_below, saved_by, shares_values, first_call,
               flags, memo, held, committed] = checkpoint;
  writer.version(format_version);
  writer(index, offset, seen, json, left_below, saved_by, open.size());
  for (const auto& [iteration, place] : open) writer(iteration, place);
  writer(shares_values, first_call, flags, memo, held, committed);
  return writer.take();
}

std::optional<Checkpoint> load_checkpoint(const FlowCall& call, engine::Phase phase) {
  if (!call.request.has_blobs) return std::nullopt;
  if (const auto& given = call.request.flow_records; given && phase == engine::Phase::execute) {
    if (engine::is_damaged(given->checkpoint)) throw engine::damage_of(call.parent(), {});
    return given->checkpoint.empty() ? std::nullopt
                                     : std::optional(decoded_checkpoint(given->checkpoint));
  }
  const engine::JobId job = phase == engine::Phase::execute ? call.parent() : call.request.id.job;
  for (const engine::StepBlob& blob : call.reader.blobs(job, call.request.step_index)) {
    if (blob.phase != phase || blob.kind != engine::StepBlob::Kind::checkpoint) continue;
    if (blob.damaged) throw engine::damage_of(job, blob);
    return decoded_checkpoint(blob.bytes);
  }
  return std::nullopt;
}

std::optional<Checkpoint> stored_checkpoint(storage::Reader& reader, storage::StepOfJob step,
                                            engine::Phase phase) try {
  const engine::CallRequest request{
      .id = {step.job, 0}, .step_index = step.step, .has_blobs = true};
  const engine::Limits limits;
  return load_checkpoint({request, reader, limits}, phase);
} catch (const engine::DamagedRecord&) {
  return std::nullopt;  // The step's own call reports the damage.
}

std::string key_to_undo(storage::Reader& reader, storage::StepOfJob executed,
                        const engine::Branch& branch, std::uint32_t index) {
  if (&branch != &engine::operations_branch()) return body_key(branch, index);
  const auto settled = reader.settled_children(executed.job, executed.step, index, 1);
  return settled.empty() || engine::is_name_of_undo(settled[0].key) ? "" : settled[0].key;
}

engine::Outcome suspend_flow(const FlowCall& call, const Checkpoint& checkpoint, engine::Wait wait,
                             std::vector<engine::Spawn> spawns) {
  call.assert_that(wait.due || wait.children, "something wakes a suspended flow");
  call.assert_that(!wait.children || wait.children->seen >= checkpoint.seen,
                   "a flow does not wait for a result that it has taken");
  call.assert_that(checkpoint.open.empty() || checkpoint.open.rbegin()->first < checkpoint.index,
                   "a flow has counted every body that is open");
  for (const engine::Spawn& spawn : spawns) {
    call.assert_that(!spawn.undo || engine::is_name_of_undo(spawn.key),
                     "an undo has the key of an undo");
  }
  return {.kind = engine::OutcomeKind::suspended,
          .wait = std::move(wait),
          .spawns = std::move(spawns),
          .checkpoint = encoded_checkpoint(checkpoint)};
}

}  // namespace stepd::flow
