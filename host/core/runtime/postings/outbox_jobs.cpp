#include <memory>
#include <stdexcept>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "base/system/sha256.hpp"
#include "host/core/definition/function_job.hpp"
#include "host/core/definition/type_settings.hpp"
#include "host/core/definition/validate.hpp"
#include "host/core/runtime/live_host.hpp"
#include "host/core/runtime/stored_workflows.hpp"
#include "model/cause_digest.hpp"
#include "model/damage.hpp"
#include "model/job_key.hpp"

/// The consumers of an outbox's rows run in any order. So the host checks a job that has a key or
/// may have a queue when its row is fetched, and the engine starts it in the same commit (Q16). A
/// job that is refused is left to its consumer, which parks it (P15).
namespace stepd::runtime {
namespace {

/// Returns nothing unless the row holds a job that has a key or may have a queue.
std::string_view job_to_order(const engine::Publish& row) {
  const std::string_view job = text::child(row.body.view(), "job");
  if (!job.starts_with('{')) return {};
  const bool has_none = text::child(job, "queue").empty() && text::child(job, "workflow").empty() &&
                        text::child(job, "key").empty();
  return has_none ? std::string_view() : job;
}

/// Checks the jobs of one fetch, and reads each workflow and queue once.
struct OutboxCheck {
  const engine::EngineSettings& rules;
  const engine::Catalogue& catalogue;
  const std::string& tenant;
  std::uint64_t lineage;
  WorkflowReads workflows;
  engine::QueueLookup queues;

  /// Returns nothing if a step could not start the job.
  std::optional<engine::OutboxJob> checked(std::string_view json) try {
    engine::ParsedJob parsed = engine::parse_job(
        json, rules.limits,
        [this](const engine::WorkflowName& name) { return workflows.find(name); });
    engine::JobDefinition& job = parsed.definition;
    if (!parsed.problems.empty() || parsed.rerun_unsuccessful || job.transaction) return {};
    job.tenant = tenant;
    engine::add_type_settings(parsed, catalogue);
    engine::Validated valid = engine::validate_submitted(std::move(job), catalogue, rules.defaults,
                                                         rules.limits, engine::Sender::knows_code);
    if (!valid.problems.empty() || !engine::check_queues(valid.definition, queues).empty()) {
      return {};
    }
    engine::OutboxJob found{.spawn = {.key = std::string(engine::outbox_child_key)}};
    if (!valid.definition.key.empty()) found.content = {plugin::sha256(parsed.canonical)};
    if (parsed.is_keyed_for_good) {
      valid.definition.key_root = engine::root_of_job_key(lineage, tenant, valid.definition.key);
    }
    found.spawn.definition =
        std::make_shared<const engine::JobDefinition>(std::move(valid.definition));
    return found;
  } catch (const engine::DamagedRecord&) {
    return {};
  }
};

/// The rows stay in their table, because a retry publishes nothing and keeps no checkpoint.
engine::Outcome fetch_again(std::string reason) {
  return {.kind = engine::OutcomeKind::retry, .error = {"jobs_not_checked", std::move(reason)}};
}

}  // namespace

void LiveHost::add_outbox_jobs(const engine::CallRequest& call, engine::Outcome& outcome) try {
  if (!call.type.ends_with(".fetch")) return;
  const std::string job_type = call.type.substr(0, call.type.rfind('.')) + ".job";
  const auto types = catalogue();
  OutboxCheck check{settings_.engine,
                    *types,
                    call.tenant,
                    lineage().value,
                    WorkflowReads(at_.reader, call.tenant),
                    stored_queues(at_.reader, call.tenant)};
  for (const engine::Publish& row : outcome.messages) {
    const std::string_view json = row.type == job_type ? job_to_order(row) : std::string_view();
    auto job = json.empty() ? std::nullopt : check.checked(json);
    if (job) outcome.flow.ensure().outbox_jobs.emplace(row.name, *std::move(job));
  }
  if (!outcome.flow) return;
  learn_queues();
  if (!check.workflows.are_consistent()) outcome = fetch_again("a workflow has changed meanwhile");
} catch (const std::runtime_error& error) {
  outcome = fetch_again(error.what());
}

}  // namespace stepd::runtime
