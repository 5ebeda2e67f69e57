#include "host/features/jobs/explain/awaited_operations.hpp"

#include "host/core/flow/functions/function_record.hpp"
#include "host/core/flow/states.hpp"
#include "host/core/rules/body_paths.hpp"
#include "host/core/rules/function_rules.hpp"
#include "host/features/jobs/labels/operation_label.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"

namespace stepd::http {

std::string awaited_operations(storage::Reader& reader, const engine::JobState& job) {
  constexpr std::size_t examined_max = 3;
  std::string labels;
  std::size_t examined = 0;
  for (const engine::StepIndex step : job.progress.active) {
    if (job.backward || !engine::is_function(job, step)) continue;
    const auto progress = flow::stored_state<flow::Progress>(reader, {job.id, step});
    if (!progress) continue;
    for (const std::uint32_t index : progress->open) {
      if (++examined > examined_max) return labels.empty() ? labels : labels + "; and more";
      const auto line = reader.child(job.id, {step, body_key(engine::operations_branch(), index)});
      if (!line || line->outcome || line->discarded) continue;
      const auto body = engine::unless_damaged(reader.find(line->job));
      if (!body) continue;
      labels.append(labels.empty() ? "" : "; ") += operation_label(
          flow::operation_name(line->operation), engine::decode_definition(body->definition));
    }
  }
  return labels;
}

}  // namespace stepd::http
