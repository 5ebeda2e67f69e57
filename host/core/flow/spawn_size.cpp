#include "host/core/flow/spawn_size.hpp"

#include "host/core/rules/derived_job.hpp"
#include "model/codec.hpp"

namespace stepd::flow {
namespace {

/// Only a job with bodies of its own is encoded, because that takes longer.
std::size_t definition_bytes(const engine::JobDefinition& job) {
  std::size_t bytes = job.args.view().size() + job.scope.view().size() + job.output.view().size();
  for (const engine::StepDefinition& step : job.steps) {
    if (step.flow || step.compensation) return engine::encode(job).size();
    bytes += sizeof step + step.args.view().size();
  }
  return bytes;
}

}  // namespace

std::size_t spawn_bytes(const engine::Spawn& spawn) {
  if (!spawn.undo) return definition_bytes(*spawn.definition);
  return definition_bytes(spawn.undo->definition) + engine::encode(spawn.undo->first_row).size();
}

}  // namespace stepd::flow
