#include "host/features/jobs/explain/function_history.hpp"

#include <numeric>
#include <string>
#include <utility>
#include <vector>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/functions/function_record.hpp"
#include "host/core/flow/functions/recorded_arguments.hpp"
#include "host/core/rules/function_rules.hpp"
#include "host/core/runtime/verbs/step_path.hpp"
#include "host/features/routes.hpp"

/// Exports the history of a workflow function, which an SDK replays against new code (H3).
namespace stepd::http {
namespace {

std::string only_function_of(const engine::JobState& job) {
  std::vector<std::string> ids;
  for (engine::StepIndex step = 0; step < job.steps.size(); ++step) {
    if (engine::is_function(job, step)) ids.push_back(job.definition->steps[step].id);
  }
  if (ids.size() == 1) return ids.front();
  refuse(400, "bad_parameter",
         "job " + engine::to_text(job.id) + " has " + std::to_string(ids.size()) +
             " steps that are workflow functions; name one with step, also by a path such as "
             "lines[3]");
}

}  // namespace

text::JsonText exported_turn(storage::Reader& reader, const engine::JobDefinition& job,
                             storage::StepOfJob step, const flow::FunctionState& state) {
  constexpr std::size_t arguments_bytes_max = std::size_t{16} << 20U;
  std::vector<std::uint32_t> all(state.operations);
  std::iota(all.begin(), all.end(), 0U);
  return flow::with_arguments(
      flow::turn_json(job, state, "", flow::history_json(reader, step, state)),
      flow::recorded_arguments(reader, step, state, all, arguments_bytes_max).json);
}

api::FunctionHistory show_history(const Scope& scope, const api::ShowHistoryRequest& request) {
  storage::Reader& reader = scope.host.reader();
  engine::LoadedJob loaded = find_job(scope, request);
  engine::JobState job = engine::fold(loaded);
  const std::string path = request.step.value_or("");
  const auto found = runtime::find_step_by_path(
      reader, job,
      {.kind = engine::Verb::Kind::retry, .step = path.empty() ? only_function_of(job) : path});
  if (const auto* refused = std::get_if<engine::Refused>(&found)) {
    refuse(404, "not_found", refused->message);
  }
  const auto& place = std::get<runtime::StepPlace>(found);
  if (auto body = place.job == job.id ? std::nullopt : reader.find(place.job)) {
    loaded = *std::move(body);
    job = engine::fold(loaded);
  }
  const auto step = engine::find_step(*job.definition, place.step);
  const std::string subject =
      "step " + text::in_quotes(place.step) + " of job " + engine::to_text(job.id);
  if (!step || !engine::is_function(job, *step) || loaded.tenant != request.tenant) {
    refuse(404, "not_found", subject + " is no workflow function; name a step that is one");
  }
  const storage::StepOfJob ran{.job = engine::undone_job(*job.definition).value_or(job.id),
                               .step = *step};
  auto state = flow::stored_state<flow::FunctionState>(reader, ran);
  if (!state) {
    refuse(404, "not_found",
           subject + " has no history: it has started no operation here, or was imported");
  }
  const auto executed = ran.job == job.id ? std::nullopt : reader.find(ran.job);
  const auto definition = executed ? engine::fold(*executed).definition : job.definition;
  state->kept = flow::kept_operations(*definition, *step);
  state->accepted = engine::accepted_changes(job, *step);
  api::FunctionHistory history{.step_type = job.definition->steps[*step].type,
                               .job = engine::to_text(ran.job),
                               .step = place.step,
                               .tenant = loaded.tenant,
                               .idempotency_key = state->key,
                               .args = engine::args_of(job, *step),
                               .workflow = exported_turn(reader, *definition, ran, *state)};
  if (const auto& around = definition->enclosure) {
    history.outermost_job = engine::to_text(around->outermost);
  }
  if (definition->first_id != engine::JobId{}) {
    history.first_job = engine::to_text(definition->first_id);
  }
  return history;
}

}  // namespace stepd::http
