#include <algorithm>

#include "host/model/codec.hpp"
#include "host/model/codec_bytes.hpp"
#include "host/model/codec_fields.hpp"

namespace stepd::engine {
namespace {

/// What step and job rules take for granted of a definition, because `validate` saw to it.
void check_predecessors(const JobDefinition& definition, const codec::Reader& reader) {
  for (const StepDefinition& step : definition.steps) {
    for (const StepIndex before : step.after) {
      if (before >= definition.steps.size()) reader.refuse("a step comes after one it has not");
    }
  }
  if (!definition.origin) return;
  for (const KeptStep& kept : definition.origin->kept) {
    if (kept.step >= definition.steps.size()) reader.refuse("it keeps a step it has not");
  }
}

bool needs_version_8(const JobDefinition& job) {
  return uses_control_flow(job) || job.workflow || job.enclosure || !job.tags.empty() ||
         !job.scope.empty() || !job.args_template.empty() || !job.message_body.empty();
}

std::uint64_t lowest_version_for(const JobDefinition& job) {
  const auto declares_read_only = [](const StepDefinition& step) {
    return step.snapshot && step.snapshot->read_only;
  };
  if (job.shares_values) return 11;
  if (std::ranges::any_of(job.steps, declares_read_only)) return 10;
  if (job.admission) return 9;
  if (needs_version_8(job)) return 8;
  const auto& message = job.message;
  if (!job.key_root.empty() || job.from_outbox) return 7;
  if (job.trace && !job.trace->state.empty()) return 7;
  if (message && (message->replayed || !message->headers.empty())) return 7;
  if (!job.submitter.empty() || job.trace || !job.secrets.empty()) return 6;
  if (job.transaction) return 5;
  if (job.message) return 4;
  if (job.pin != Pin::compatible) return 3;
  return job.priority != 0 || job.origin || job.parent ? 2 : 1;
}

}  // namespace

std::string encode(const JobDefinition& definition) {
  codec::Writer writer;
  writer.version(lowest_version_for(definition));
  writer(definition);
  writer.since(2, definition.priority, definition.origin, definition.parent);
  writer.since(3, definition.pin);
  writer.since(4, definition.message);
  writer.since(5, definition.transaction);
  writer.since(6, definition.submitter, definition.trace, definition.secrets);
  writer.since(7, definition.key_root, definition.from_outbox);
  writer.since(8, definition.expressions, definition.workflow, definition.tags, definition.scope,
               definition.enclosure, definition.args_template, definition.message_body);
  writer.since(9, definition.admission);
  writer.since(11, definition.shares_values);
  return writer.take();
}

JobDefinition decode_definition(std::string_view bytes) {
  codec::Reader reader("definition", bytes);
  reader.version(codec::definition_version);
  JobDefinition definition;
  reader(definition);
  reader.since(2, definition.priority, definition.origin, definition.parent);
  reader.since(3, definition.pin);
  reader.since(4, definition.message);
  reader.since(5, definition.transaction);
  reader.since(6, definition.submitter, definition.trace, definition.secrets);
  reader.since(7, definition.key_root, definition.from_outbox);
  reader.since(8, definition.expressions, definition.workflow, definition.tags, definition.scope,
               definition.enclosure, definition.args_template, definition.message_body);
  reader.since(9, definition.admission);
  reader.since(11, definition.shares_values);
  reader.end();
  check_predecessors(definition, reader);
  return definition;
}

}  // namespace stepd::engine
