#include "host/core/flow/functions/kept_history.hpp"

#include "model/codec_bytes.hpp"
#include "model/resumption.hpp"

namespace stepd::flow {

template <class A>
void fields(A& archive, typename A::template Field<KeptOperation> kept) {
  auto& [operation, is_discarded, job, restart] = kept;
  archive(operation, is_discarded, job, restart);
}

template <class A>
void fields(A& archive, typename A::template Field<KeptHistory> history) {
  auto& [started_at_ms, patches, memo, origins, operations, results, replayed] = history;
  archive(started_at_ms, patches, memo, origins, operations, results, replayed);
}

KeptHistory KeptHistory::from(const engine::KeptOperations& kept) {
  engine::codec::Reader reader("history that a rerun has kept", kept.history);
  reader.version(1);
  KeptHistory history;
  reader(history);
  reader.end();
  return history;
}

std::string KeptHistory::stored() const {
  engine::codec::Writer writer;
  writer.version(1);
  writer(*this);
  return writer.take();
}

const engine::KeptOperations* kept_operations(const engine::JobDefinition& job,
                                              engine::StepIndex step) {
  const engine::ContinuedStep* continued = continued_step(job, step);
  if (continued != nullptr && continued->operations) return &*continued->operations;
  if (!job.origin || !job.origin->operations) return nullptr;
  return job.origin->operations->step == step ? &*job.origin->operations : nullptr;
}

}  // namespace stepd::flow
