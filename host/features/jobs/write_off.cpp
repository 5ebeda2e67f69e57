#include <algorithm>
#include <memory>
#include <optional>
#include <string>

#include "host/core/rules/job_state.hpp"
#include "host/features/jobs/verb_body.hpp"
#include "host/features/jobs/verbs_of_jobs.hpp"
#include "host/features/routes.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "storage/pages.hpp"
#include "storage/survey.hpp"

namespace stepd::http {
namespace {

constexpr std::size_t page_size = 1000;

bool is_readable(const engine::LoadedJob& job) try {
  static_cast<void>(engine::fold(job));
  return true;
} catch (const engine::UnreadableRecord&) {
  return false;
}

std::optional<engine::ParentLink> parent_of(storage::Reader& reader, const engine::LoadedJob& job) {
  if (job.mail.ancestors.empty()) return std::nullopt;
  const engine::Ancestor& parent = job.mail.ancestors.front();
  storage::ChildPlace after{parent.step, ""};
  while (true) {
    const auto children = reader.children(parent.job, after, storage::lines_per_read);
    for (const storage::ChildLine& child : children) {
      if (child.job == job.id) return engine::ParentLink{parent.job, child.step, child.key};
    }
    if (children.size() < storage::lines_per_read) return std::nullopt;
    after = {children.back().step, children.back().key};
  }
}

/// The job of a saga instance has the name of its saga.
std::optional<engine::MessageLink> instance_of(storage::Reader& reader,
                                               const engine::LoadedJob& job) {
  std::optional<storage::InstancePlace> after;
  while (true) {
    const auto instances =
        reader.instances({.tenant = job.tenant, .saga = job.name}, after, page_size);
    for (const storage::InstanceLine& each : instances) {
      if (each.job != job.id) continue;
      return engine::MessageLink{
          .correlation = each.correlation, .subscriber = each.saga, .instance = true};
    }
    if (instances.size() < page_size) return std::nullopt;
    after = storage::InstancePlace{instances.back().saga, instances.back().correlation};
  }
}

/// It keeps the links through which a parent, a saga's name or a message learns of the job's end.
engine::JobDefinition replacement_for(const Scope& scope, const engine::LoadedJob& job) {
  engine::JobDefinition definition{.name = job.name, .tenant = job.tenant, .key = job.key};
  definition.args = text::JsonText("{}");
  // Children belong to a step by its index.
  std::size_t steps = 1;
  for (const engine::ChildCounts& counts : job.mail.children) {
    steps = std::max(steps, std::size_t{counts.step} + 1);
  }
  for (std::size_t step = 1; step <= steps; ++step) {
    definition.steps.push_back({.id = "written_off_" + std::to_string(step),
                                .type = std::string(engine::lost_step_type),
                                .args = text::JsonText("{}")});
  }
  definition.parent = parent_of(scope.host.reader(), job);
  definition.message = instance_of(scope.host.reader(), job);
  if (definition.parent || definition.message) return definition;
  if (const auto letter = scope.settings.survey->letter_of_job(job.id)) {
    const storage::MessageLine& message = letter->message;
    definition.message = engine::MessageLink{.id = message.id,
                                             .type = message.type,
                                             .correlation = message.correlation,
                                             .subscriber = letter->subscriber,
                                             .headers = message.headers};
    if (letter->subscriber == message.to + '.' + message.type) {
      definition.message->request = engine::RequestLink{};
    }
    definition.message_body = message.body;
  }
  return definition;
}

}  // namespace

api::VerbAnswer write_off_job(const Scope& scope, const api::WriteOffJobRequest& request) {
  engine::Verb verb = verb_in(scope, request.body, engine::Verb::Kind::cancel);
  verb.reason.insert(0, verb.reason.empty() ? "written off" : "written off: ");
  const engine::LoadedJob job = find_job(scope, request);
  if (!is_readable(job)) {
    verb.replacement = std::make_shared<const engine::JobDefinition>(replacement_for(scope, job));
  } else if (!engine::is_written_off(engine::decode_definition(job.definition))) {
    const std::string id = engine::to_text(job.id);
    refuse(409, "wrong_state",
           "job " + id + " is not damaged, so it cannot be written off; cancel it instead (see: " +
               "POST /v1/jobs/" + id + ":cancel)");
  }
  return act_on_job(scope, request, verb);
}

}  // namespace stepd::http
