#include <algorithm>

#include "model/codec.hpp"
#include "model/codec_bytes.hpp"
#include "model/codec_fields.hpp"
#include "model/dtm_key.hpp"
#include "model/flow.hpp"
#include "model/function_instance.hpp"
#include "model/resumption.hpp"

namespace stepd::engine {
namespace {

/// Release 1.4.0 has stored a job's `defaults` as a last entry of `expected_errors`. That entry
/// begins with a byte which no JSON string can have.
void drop_defaults_marker(std::vector<std::string>& expected_errors) {
  if (!expected_errors.empty() && expected_errors.back().starts_with('\xff')) {
    expected_errors.pop_back();
  }
}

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

/// Versions before 12 have no `dtm` field. They imply it for a job that has the name, the key, the
/// tenant and the step types that DTM's interface gives to a transaction.
DtmType implied_dtm_type(const JobDefinition& job) {
  if (!job.name.starts_with("dtm.") || job.tenant != "default") return DtmType::none;
  if (!job.key.starts_with(dtm_key_prefix) && !job.origin) return DtmType::none;
  const auto has = [&job](std::string_view type) {
    return std::ranges::count(job.steps, type, &StepDefinition::type) > 0;
  };
  // Release a7f0a74 has given a delayed transaction without branches only its delay.
  const bool only_waits = has("wait.sleep") && job.steps.front().id == "delay" &&
                          job.steps.size() == (has("dtm.committed") ? 2U : 1U);
  const bool is_empty = only_waits || (has("dtm.void") && job.steps.front().id == "none");
  if (job.name == "dtm.msg" && (has("dtm.message") || is_empty)) return DtmType::msg;
  if (job.name == "dtm.saga" && (has("dtm.branch") || is_empty)) return DtmType::saga;
  if (job.name == "dtm.workflow" && has("dtm.workflow")) return DtmType::workflow;
  if (!has("dtm.two_phase") && !has("dtm.decide")) return DtmType::none;
  if (job.name == "dtm.tcc") return DtmType::tcc;
  return job.name == "dtm.xa" ? DtmType::xa : DtmType::none;
}

}  // namespace

std::string encode(const JobDefinition& definition) {
  codec::Writer writer;
  writer.version(request_of(definition) != nullptr ? codec::request_definition_version
                 : definition.escapes_insertions   ? codec::escaping_definition_version
                 : definition.reads_first_id       ? codec::resumed_definition_version
                                                   : codec::definition_version);
  writer(definition);
  writer(definition.priority, definition.origin, definition.parent, definition.pin,
         definition.message, definition.transaction, definition.submitter, definition.trace,
         definition.secrets, definition.key_root, definition.from_outbox, definition.expressions,
         definition.workflow, definition.tags, definition.scope, definition.enclosure,
         definition.args_template, definition.message_body, definition.admission,
         definition.shares_values, definition.dtm, definition.is_own, definition.has_stable_keys,
         definition.runs_on, definition.first_id, definition.expected_errors);
  writer.since(23, definition.reads_first_id);
  writer.since(24, definition.escapes_insertions);
  return writer.take();
}

JobDefinition decode_definition(std::string_view bytes) {
  codec::Reader reader("definition", bytes);
  reader.version(codec::request_definition_version);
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
  definition.dtm = implied_dtm_type(definition);
  reader.since(12, definition.dtm, definition.is_own);
  reader.since(17, definition.has_stable_keys);
  reader.since(18, definition.runs_on);
  reader.since(19, definition.first_id, definition.expected_errors);
  reader.since(23, definition.reads_first_id);
  reader.since(24, definition.escapes_insertions);
  drop_defaults_marker(definition.expected_errors);
  reader.end();
  check_predecessors(definition, reader);
  return definition;
}

std::string encode_origin(const Origin& origin) {
  codec::Writer writer;
  writer.version(codec::definition_version);
  writer(origin);
  return writer.take();
}

Origin decode_origin(std::string_view bytes) {
  codec::Reader reader("origin of a resumed job", bytes);
  reader.version(codec::definition_version);
  Origin origin;
  reader(origin);
  reader.end();
  return origin;
}

}  // namespace stepd::engine
