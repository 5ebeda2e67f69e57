#include "host/features/jobs/explain/job_values.hpp"

#include <algorithm>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/functions/function_values.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "host/features/job_wait.hpp"
#include "host/features/routes.hpp"
#include "model/damage.hpp"
#include "model/names.hpp"

namespace stepd::http {
namespace {

/// A function whose outcome a rerun has kept has its values in the job that ran it.
std::vector<storage::StepOfJob> functions_of(const engine::JobState& job) {
  std::vector<storage::StepOfJob> functions;
  for (engine::StepIndex step = 0; step < job.steps.size(); ++step) {
    if (!engine::is_function(job, step)) continue;
    functions.push_back({.job = job.id, .step = step});
    const auto& origin = job.definition->origin;
    if (!origin || job.steps[step].last_call != 0) continue;
    const auto kept = std::ranges::find(origin->kept, step, &engine::KeptStep::step);
    if (kept != origin->kept.end()) functions.back().job = kept->job;
  }
  return functions;
}

flow::NamedValues intact_values(storage::Reader& reader,
                                std::span<const storage::StepOfJob> functions) {
  flow::NamedValues values;
  for (const storage::StepOfJob& function : functions) {
    try {
      flow::merge_values(values, flow::stored_values(reader, function));
    } catch (const engine::DamagedRecord&) {
      continue;
    }
  }
  return values;
}

/// Returns an empty text if no function of the job has set it.
std::string value_named(storage::Reader& reader, const engine::JobState& job,
                        std::string_view name) {
  std::string value;
  for (const storage::StepOfJob& function : functions_of(job)) {
    const std::string values = flow::stored_values(reader, function);
    if (const std::string_view found = text::child(values, name); !found.empty()) value = found;
  }
  return value;
}

/// A step whose type is not known yet may turn out to be a function.
bool may_run_function(const engine::JobState& job) {
  for (engine::StepIndex step = 0; step < job.steps.size(); ++step) {
    if (engine::snapshot(job, step) == nullptr || engine::is_function(job, step)) return true;
  }
  return false;
}

std::string names_of_values(storage::Reader& reader, const engine::JobState& job) {
  constexpr std::size_t listed_bytes_max = 400;
  std::string names;
  for (const auto& value : intact_values(reader, functions_of(job))) {
    if (names.size() > listed_bytes_max) return names + " and more";
    names.append(names.empty() ? "" : ", ").append(text::in_quotes(value.first));
  }
  return names.empty() ? "none; a sub-workflow keeps its values in its own job" : names;
}

[[noreturn]] void refuse_missing_value(storage::Reader& reader, const engine::JobState& job,
                                       const std::string& name) {
  const std::string id = engine::to_text(job.id);
  const std::string fact = "job " + id + " has no value " + text::in_quotes(name);
  if (!may_run_function(job)) {
    refuse(404, "no_such_value",
           fact + ", because none of its own steps is a workflow function; for a function in a " +
               "sub-workflow or a loop, ask that child job (see: GET /v1/jobs/" + id +
               "/children)");
  }
  const std::string others = " (it has " + names_of_values(reader, job) + ")";
  if (!job.settled) {
    refuse(404, "value_not_set", fact + " yet" + others + "; check the name, or wait for it");
  }
  const std::string advice =
      *job.settled == engine::SettledState::succeeded
          ? "use a name that its function gives to flow.set"
          : "its function may not have reached that flow.set (see: GET /v1/jobs/" + id + ")";
  refuse(404, "no_such_value",
         fact + others + ", and has settled as " + std::string(engine::name_of(*job.settled)) +
             "; " + advice);
}

bool may_decide_value(const engine::Entry& entry) {
  return std::holds_alternative<engine::CallEnded>(entry) ||
         std::holds_alternative<engine::Settled>(entry);
}

}  // namespace

text::JsonText values_of(storage::Reader& reader, const engine::JobState& job) {
  const flow::NamedValues values = intact_values(reader, functions_of(job));
  return values.empty() ? text::JsonText() : flow::json_of_values(values);
}

void ValueChanges::note_job(const engine::JobState& job) {
  functions_ = functions_of(job);
  may_have_changed_ = !functions_.empty();
}

void ValueChanges::note_row(std::span<const engine::Entry> entries) {
  for (const engine::Entry& entry : entries) {
    const auto* ended = std::get_if<engine::CallEnded>(&entry);
    if (ended != nullptr &&
        std::ranges::count(functions_, ended->step, &storage::StepOfJob::step) != 0) {
      may_have_changed_ = true;
    }
  }
}

text::JsonText ValueChanges::take(storage::Reader& reader) {
  if (!std::exchange(may_have_changed_, false)) return {};
  flow::NamedValues changed;
  flow::NamedValues values = intact_values(reader, functions_);
  std::erase_if(sent_, [&](const auto& sent) { return !values.contains(sent.first); });
  for (auto& [name, json] : values) {
    const std::size_t hash = std::hash<std::string>{}(json);
    if (std::exchange(sent_[name], hash) != hash) changed.emplace(name, std::move(json));
  }
  return changed.empty() ? text::JsonText() : flow::json_of_values(changed);
}

/// The values are read after the job, so a job that has settled cannot set one in between.
Eventual<api::JobValue> show_value(const Scope& scope, const api::ShowValueRequest& request) {
  const std::string name = request.name;
  if (name.empty()) refuse(400, "bad_parameter", "the parameter name is empty; name a value");
  const engine::Duration longest = wait_of(request.wait).value_or(engine::Duration{});
  const engine::JobId id = find_job(scope, request).id;
  const auto is_decided = [&host = scope.host, name](const engine::JobState& job) {
    return job.settled || !may_run_function(job) || !value_named(host.reader(), job, name).empty();
  };
  const auto answer = [name, id, tenant = request.tenant](
                          const Scope& kept, const std::optional<engine::JobState>& job) {
    // The id of a removed job may have been imported since, by any tenant.
    if (!job || job->definition->tenant != tenant) {
      refuse(404, "no_such_job", "job " + engine::to_text(id) + " has been removed");
    }
    require_access(kept);
    std::string value = value_named(kept.host.reader(), *job, name);
    if (value.empty()) refuse_missing_value(kept.host.reader(), *job, name);
    return api::JobValue{.name = name, .value = api::Json(std::move(value))};
  };
  return respond_after_job<api::JobValue>(
      scope,
      {.job = id, .longest = longest, .is_as_wanted = is_decided, .is_news = may_decide_value},
      answer);
}

}  // namespace stepd::http
