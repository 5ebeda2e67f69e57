#include "host/features/definitions/named_jobs.hpp"

#include <memory>
#include <utility>

#include "base/json/json_check.hpp"
#include "base/json/json_cursor.hpp"
#include "host/core/definition/function_job.hpp"
#include "host/core/definition/ignored_settings.hpp"
#include "host/core/definition/validate.hpp"
#include "host/core/runtime/stored_workflows.hpp"
#include "host/core/values/parts.hpp"
#include "host/features/content_hash.hpp"
#include "host/features/definitions/documents.hpp"
#include "host/features/job_refused.hpp"
#include "host/features/json_body.hpp"
#include "model/codec.hpp"

namespace stepd::http {
namespace {

bool is_valid_object(std::string_view json, const engine::Limits& limits) {
  return !text::find_fault(json, limits.json_depth_max) &&
         text::JsonCursor(json).kind() == text::JsonCursor::Kind::object;
}

/// The queue that the job's submit gave in place of its workflow's; empty: none.
std::string own_queue(storage::Reader& reader, const engine::JobDefinition& job) {
  if (!job.admission || !job.workflow) return {};
  const auto workflow = reader.definition(
      {job.tenant, engine::DefinitionKind::workflow, job.workflow->name, job.workflow->version});
  const std::string& queue = job.admission->queue;
  return workflow && string_member(workflow->content.view(), "queue") == queue ? "" : queue;
}

}  // namespace

engine::ParsedJob parse_draft(const Scope& scope, const std::string& tenant,
                              std::string_view text) {
  const engine::Limits& limits = scope.settings.limits;
  storage::Reader& reader = scope.host.reader();
  if (!is_valid_object(text, limits) || string_member(text, "kind") != "workflow") {
    return runtime::parse_with_workflows(text, limits, reader, tenant);
  }
  engine::ParsedJob parsed = engine::parse_workflow(
      without_members(text, {"args", "$schema"}), limits, [&](const engine::WorkflowName& name) {
        return runtime::find_workflow(reader, tenant, name);
      });
  const std::string_view args = text::child(text, "args");
  if (args.starts_with('{')) {
    parsed.definition.args = text::JsonText(text::without_blanks(args));
  } else if (!args.empty()) {
    parsed.problems.push_back({"wrong_type", "/args", "must be an object"});
  }
  return parsed;
}

engine::Validated validate_draft(const Scope& scope, engine::ParsedJob job,
                                 const engine::Catalogue& catalogue) {
  const ApiSettings& settings = scope.settings;
  engine::Validated validated = engine::validate_submitted(std::move(job.definition), catalogue,
                                                           settings.defaults, settings.limits);
  if (!validated.problems.empty()) return validated;
  validated.warnings.append_range(job.warnings);
  validated.problems = engine::take_unobeyed(validated.warnings, job.stated);
  engine::QueueLookup queues =
      runtime::stored_queues(scope.host.reader(), validated.definition.tenant);
  for (text::Problem& problem : engine::check_queues(validated.definition, queues)) {
    const bool is_warning = problem.code == engine::unknown_queue_code;
    (is_warning ? validated.warnings : validated.problems).push_back(std::move(problem));
  }
  return validated;
}

std::optional<engine::JobId> earlier_job(const Scope& scope, const std::string& tenant,
                                         const engine::ParsedJob& job) {
  if (job.canonical.empty()) return std::nullopt;
  engine::SubmitKey key{.key = job.definition.key,
                        .content = content_hash(job.canonical),
                        .rerun_unsuccessful = job.rerun_unsuccessful};
  key.kept_after_success = key.kept_otherwise = engine::Duration::max();
  const auto first = scope.host.reader().job_of_key(tenant, key, scope.host.now().wall);
  return first && first->content == key.content ? std::optional(first->id) : std::nullopt;
}

engine::Verb with_latest_workflow(const Scope& scope, const engine::LoadedJob& job,
                                  engine::Verb rerun) {
  if (!rerun.step.empty()) {
    invalid("not_allowed", "/from",
            "cannot be combined with latest; to keep finished work, combine latest with failed");
  }
  const engine::JobDefinition old = engine::decode_definition(job.definition);
  const std::string name = "job " + engine::to_text(job.id);
  const bool is_undo = old.origin && old.origin->kind == engine::Origin::Kind::undo;
  const bool is_bound = old.transaction && !rerun.from_failure;
  if (!old.workflow || is_undo || is_bound) {
    refuse(409, "wrong_state",
           name +
               (is_bound  ? " belongs to a transaction"
                : is_undo ? " is an undo"
                          : " was not started from a workflow") +
               ", so it can only run again as it is: leave out latest");
  }
  // A resumed function runs the latest code in any case.
  const engine::StepDefinition& first = old.steps.front();
  const bool is_function =
      first.type == old.workflow->name && (!first.snapshot || first.snapshot->is_function);
  if (rerun.from_failure && is_function) return rerun;
  const ApiSettings& settings = scope.settings;
  std::string request = R"({"workflow":)" + text::in_quotes(old.workflow->name) + "}";
  values::PartReader parts(scope.host.reader(), old.tenant);
  if (!old.args.empty()) request = with_default(request, "args", parts.filled(old.args).view());
  if (!old.tags.empty()) request = with_default(request, "tags", old.tags.view());
  if (old.transaction) {
    const std::string link = R"({"database":)" + text::in_quotes(old.transaction->database) + '}';
    request = with_default(request, "transaction", link);
  }
  if (const std::string queue = own_queue(scope.host.reader(), old); !queue.empty()) {
    request = with_default(request, "queue", text::in_quotes(queue));
  }
  engine::ParsedJob parsed =
      runtime::parse_with_workflows(request, settings.limits, scope.host.reader(), old.tenant);
  if (!parsed.problems.empty()) throw Refusal(job_refused(std::move(parsed.problems)));
  parsed.definition.tenant = old.tenant;
  parsed.definition.pin = old.pin;
  engine::Validated latest = engine::validate(std::move(parsed.definition), *scope.host.catalogue(),
                                              settings.defaults, settings.limits);
  engine::QueueLookup queues = runtime::stored_queues(scope.host.reader(), old.tenant);
  if (latest.problems.empty()) latest.problems = engine::check_queues(latest.definition, queues);
  if (!latest.problems.empty()) throw Refusal(job_refused(std::move(latest.problems)));
  rerun.replacement = std::make_shared<const engine::JobDefinition>(std::move(latest.definition));
  return rerun;
}

}  // namespace stepd::http
