#include <algorithm>

#include "host/model/built_in_operation.hpp"
#include "host/model/codec.hpp"
#include "host/model/codec_bytes.hpp"
#include "host/model/codec_fields.hpp"
#include "host/model/dtm_key.hpp"
#include "host/model/flow.hpp"
#include "host/model/function_instance.hpp"
#include "host/model/resumption.hpp"

namespace stepd::engine {
namespace {

/// A job's `defaults` is stored as a last entry of `expected_errors` that begins with this byte,
/// which no JSON string can have. Release 1.3 takes it for an error that never occurs, and runs the
/// job with the policies in its snapshots. So `defaults` needs no format of its own.
constexpr char defaults_mark = '\xff';

std::vector<std::string> expected_errors_and_defaults(const JobDefinition& job) {
  std::vector<std::string> entries = job.expected_errors;
  entries.push_back(defaults_mark + std::string(name_of(job.defaults)));
  return entries;
}

void take_defaults(JobDefinition& job, const codec::Reader& reader) {
  std::vector<std::string>& entries = job.expected_errors;
  if (entries.empty() || !entries.back().starts_with(defaults_mark)) return;
  const auto defaults = parse_defaults(std::string_view(entries.back()).substr(1));
  if (!defaults) reader.refuse("it states defaults that this stepd does not know");
  job.defaults = *defaults;
  entries.pop_back();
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

bool needs_version_8(const JobDefinition& job) {
  return uses_control_flow(job) || job.workflow || job.enclosure || !job.tags.empty() ||
         !job.scope.empty() || !job.args_template.empty() || !job.message_body.empty();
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

bool branch_needs_version_14(const Branch& branch) {
  const auto is_timed = [](const Handler& handler) { return !handler.body.timeout.empty(); };
  return branch.lists_handlers || branch.handlers.size() > 1 || !branch.numbers.empty() ||
         !branch.racers.empty() || branch.only_if_done || !branch.body.timeout.empty() ||
         (branch.for_each && branch.for_each->is_template) ||
         std::ranges::any_of(branch.handlers, is_timed);
}

bool step_needs_version_14(const StepDefinition& step) {
  const SharedFlow& flow = step.flow ? step.flow : step.compensation;
  return step.is_finally || (flow && std::ranges::any_of(flow->branches, branch_needs_version_14));
}

bool branch_has_runs_on(const Branch& branch) {
  const auto has_it = [](const Body& body) { return !body.runs_on.empty(); };
  return has_it(branch.body) || std::ranges::any_of(branch.handlers, has_it, &Handler::body);
}

bool step_has_runs_on(const StepDefinition& step) {
  return !step.runs_on.empty() ||
         (step.flow && std::ranges::any_of(step.flow->branches, branch_has_runs_on));
}

std::uint64_t lowest_version_for(const JobDefinition& job) {
  if (job.transaction && !job.key_root.empty()) return 22;
  // A body raises the format of the job around it too, which then shows what a reader needs.
  if (states_outage(job)) return 22;
  if (is_operation_of(job, multi_wait_type) || is_operation_of(job, send_step_type)) return 22;
  if (function_instance_of(job) != nullptr) return 21;
  if (job.first_id != JobId{} || !job.expected_errors.empty()) return 19;
  if (job.defaults != Defaults::unstated) return 19;
  if (job.origin && job.origin->resumption) return 18;
  if (!job.runs_on.empty() || std::ranges::any_of(job.steps, step_has_runs_on)) return 18;
  if (job.has_stable_keys || (job.origin && job.origin->operations)) return 17;
  if (job.enclosure && (job.enclosure->is_deferred || job.enclosure->turn)) return 17;
  if (job.enclosure && job.enclosure->inherits_timeout) return 16;
  if (job.enclosure && job.enclosure->precedes_finally) return 15;
  if (job.enclosure && (job.enclosure->is_in_cleanup || job.enclosure->times_out)) return 14;
  if (std::ranges::any_of(job.steps, step_needs_version_14)) return 14;
  const auto declares_read_only = [](const StepDefinition& step) {
    return step.snapshot && step.snapshot->read_only;
  };
  const auto is_of_functions = [](const StepDefinition& step) {
    return step.compensation || (step.snapshot && step.snapshot->is_function);
  };
  if (job.enclosure && job.enclosure->is_cleanup) return 13;
  if (std::ranges::any_of(job.steps, is_of_functions)) return 13;
  if (job.is_own || job.dtm != implied_dtm_type(job)) return 12;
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
  writer.since(12, definition.dtm, definition.is_own);
  writer.since(17, definition.has_stable_keys);
  writer.since(18, definition.runs_on);
  if (definition.defaults == Defaults::unstated) {
    writer.since(19, definition.first_id, definition.expected_errors);
  } else {
    writer.since(19, definition.first_id, expected_errors_and_defaults(definition));
  }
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
  definition.dtm = implied_dtm_type(definition);
  reader.since(12, definition.dtm, definition.is_own);
  reader.since(17, definition.has_stable_keys);
  reader.since(18, definition.runs_on);
  reader.since(19, definition.first_id, definition.expected_errors);
  take_defaults(definition, reader);
  reader.end();
  check_predecessors(definition, reader);
  return definition;
}

std::string encode_origin(const Origin& origin) {
  codec::Writer writer;
  writer.version(18);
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
