#include "host/features/downgrade/newer_records.hpp"

#include <algorithm>
#include <array>
#include <cctype>
#include <optional>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/functions/map_operation.hpp"
#include "host/core/rules/function_cleanup.hpp"
#include "host/core/rules/job_state.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "host/core/runtime/stored_workflows.hpp"
#include "host/features/doctor/integrity/job_scan.hpp"
#include "model/built_in_operation.hpp"
#include "model/checksum.hpp"
#include "model/codec.hpp"
#include "model/function_instance.hpp"
#include "model/previous_release.hpp"
#include "storage/instance_pages.hpp"

namespace stepd::daemon {
namespace {

namespace previous = engine::previous_release;

/// Returns a text such as "journal format 21", or an empty one if the format is old enough. A
/// record begins with the number of its format.
std::string newer_format(std::string_view record, std::string_view kind, std::uint64_t readable) {
  if (record.empty() || engine::is_damaged(record)) return {};
  const auto format = static_cast<unsigned char>(record.front());
  return format <= readable ? "" : std::string(kind) + " format " + std::to_string(format);
}

std::optional<engine::JobDefinition> definition_if_readable(std::string_view encoded) try {
  return engine::decode_definition(encoded);
} catch (const engine::UnreadableRecord&) {
  return std::nullopt;
}

bool names_newer_function(std::string_view encoded) {
  return std::ranges::any_of(
      std::array{"raw(", "url_path(", "html_escape("}, [&](const char* call) {
        for (std::size_t at = 0; (at = encoded.find(call, at + 1)) != std::string_view::npos;) {
          if (std::isalnum(static_cast<unsigned char>(encoded[at - 1])) == 0) return true;
        }
        return false;
      });
}

/// These functions return what the previous release cannot read, or an empty text.
std::string newer_in_definition(std::string_view encoded) {
  std::string newer = newer_format(encoded, "definition", previous::definition_format);
  const bool may_be_newer = !newer.empty() || names_newer_function(encoded);
  const auto job = may_be_newer ? definition_if_readable(encoded) : std::nullopt;
  if (!job) return newer;
  if (engine::request_of(*job) != nullptr) return "a request to an instance of a class";
  if (job->escapes_insertions) return "a value that is escaped where it is inserted";
  if (job->reads_first_id) return "a resume that keeps job.id";
  return newer.empty() && job->expressions ? "raw(), url_path() or html_escape()" : newer;
}

/// Only the checkpoints of steps with bodies are stepd's own. The others belong to plugins.
std::string newer_in_checkpoints(storage::Reader& reader, const engine::JobState& job) {
  for (engine::StepIndex step = 0; step < job.steps.size(); ++step) {
    if (!engine::has_bodies(job, step)) continue;
    if (engine::awaits_cleanup(job, step)) return "a function that is being cancelled";
    const bool executes_bodies = job.definition->steps[step].flow || engine::is_function(job, step);
    for (const engine::StepBlob& blob : reader.blobs(job.id, step)) {
      if (blob.damaged || blob.kind != engine::StepBlob::Kind::checkpoint) continue;
      if (!executes_bodies && blob.phase != engine::Phase::compensate) continue;
      std::string found = newer_format(blob.bytes, "checkpoint", previous::checkpoint_format);
      if (!found.empty()) return found;
    }
  }
  return {};
}

/// No package of the previous release can replay such a function.
std::string newer_operation(storage::Reader& reader, const engine::JobDefinition& body) {
  if (!body.enclosure || !body.enclosure->turn || !body.parent) return {};
  const bool is_call = engine::calls_instance(body);
  if (!is_call && !flow::is_map(body)) return {};
  const auto function = reader.find(body.parent->job);
  if (!function || engine::is_settled(function->head.word)) return {};
  return std::string(is_call ? "flow.call" : "flow.map") + " in a running function";
}

std::string newer_in_job(storage::Reader& reader, const engine::LoadedJob& job) try {
  std::string found = newer_in_definition(job.definition);
  for (const engine::StoredRow& row : job.rows) {
    if (found.empty()) found = newer_format(row.entries, "journal", previous::entries_format);
  }
  if (!found.empty()) return found;
  const engine::JobState state = engine::fold(job);
  found = newer_operation(reader, *state.definition);
  return found.empty() ? newer_in_checkpoints(reader, state) : found;
} catch (const engine::UnreadableRecord&) {
  return {};  // The formats are old, so the job is damaged.
}

/// A document is judged by the job that it makes.
std::string newer_in_document(storage::Reader& reader, const engine::StoredDefinition& row,
                              const engine::Limits& limits) {
  if (row.damaged) return {};
  const auto workflows = [&](const engine::WorkflowName& name) {
    return runtime::find_workflow(reader, row.key.tenant, name);
  };
  const std::string_view document = row.content.view();
  const engine::ParsedJob parsed =
      row.key.kind == engine::DefinitionKind::schedule
          ? engine::parse_job(text::child(document, "job"), limits, workflows)
          : engine::parse_workflow(document, limits, workflows);
  return parsed.problems.empty() ? newer_in_definition(engine::encode(parsed.definition)) : "";
}

std::vector<NewerDefinition> newer_definitions(storage::Reader& reader,
                                               const engine::Limits& limits) {
  using enum engine::DefinitionKind;
  std::vector<NewerDefinition> found;
  const auto note = [&found](engine::DefinitionKey key, std::string feature) {
    if (!feature.empty()) found.push_back({std::move(key), std::move(feature)});
  };
  for (const auto kind : {workflow, function, schedule}) {
    for (const engine::StoredDefinition& row : reader.definitions_of_kind(kind)) {
      note(row.key, newer_in_document(reader, row, limits));
    }
  }
  for (const engine::StoredDefinition& row : reader.definitions_of_kind(subscription)) {
    if (!row.damaged && !text::child(row.content.view(), "ordered").empty()) {
      note(row.key, "the field ordered");
    }
  }
  for (const engine::Subscription& each : reader.subscriptions()) {
    note({each.tenant, subscription, each.subscriber},
         each.is_of_method() ? "a method as its subscriber" : newer_in_definition(each.workflow));
  }
  return found;
}

std::map<JobGroup, std::size_t> newer_instances(storage::Reader& reader) {
  std::map<JobGroup, std::size_t> found;
  for (auto page = reader.tenants({}, storage::lines_per_read); !page.empty();
       page = reader.tenants(page.back().name, storage::lines_per_read)) {
    for (const storage::TenantLine& tenant : page) {
      visit_instances(reader, &storage::Reader::instance_states, tenant.name,
                      [&](const auto& line) {
                        ++found[{"stored state", tenant.name, line.saga}];
                      });
      visit_instances(reader, &storage::Reader::instances, tenant.name, [&](const auto& line) {
        if (line.awaits_resume) ++found[{"a wait for a resume", tenant.name, line.saga}];
      });
    }
  }
  return found;
}

/// An operator cancels and deletes a body through its outermost job.
engine::LoadedJob outermost_job(storage::Reader& reader, engine::LoadedJob job) {
  const auto definition = definition_if_readable(job.definition);
  if (!definition || !definition->enclosure) return job;
  return reader.find(definition->enclosure->outermost).value_or(std::move(job));
}

void note_if_newer(storage::Reader& reader, engine::JobId id, bool has_pieces,
                   NewerRecords& found) {
  auto loaded = reader.find(id);
  if (!loaded) return;
  std::string feature = has_pieces ? "a value of 32 KiB or more" : newer_in_job(reader, *loaded);
  if (feature.empty()) return;
  const engine::LoadedJob job = outermost_job(reader, *std::move(loaded));
  GroupedJobs& group = found.jobs[{std::move(feature), job.tenant, job.name}];
  if (group.ids.insert(job.id).second && !engine::is_settled(job.head.word)) ++group.unsettled;
}

}  // namespace

NewerRecords find_newer_records(storage::Reader& reader,
                                const std::set<engine::JobId>& jobs_with_pieces,
                                const engine::Limits& limits,
                                const std::function<void()>& after_job) {
  NewerRecords found{.definitions = newer_definitions(reader, limits),
                     .instances = newer_instances(reader)};
  found.jobs_read = read_each_job(reader, [&](engine::JobId id) {
    note_if_newer(reader, id, jobs_with_pieces.contains(id), found);
    after_job();
  });
  return found;
}

}  // namespace stepd::daemon
