#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <tuple>

#include "host/core/engine/letter_key.hpp"
#include "host/core/rules/job_machine.hpp"
#include "host/core/runtime/verbs/step_path.hpp"
#include "host/features/jobs/explain/body_trouble.hpp"
#include "host/features/routes.hpp"
#include "host/features/values/whole_answers.hpp"
#include "host/testing/job_simulator/recorded_call.hpp"
#include "model/codec.hpp"
#include "model/names.hpp"
#include "storage/survey.hpp"

/// Finds a job's failed call in the journals, with what it was given, for `stepctl job debug`.
namespace stepd::http {
namespace {

struct CallToDebug {
  engine::CallRequest request;
  engine::OutcomeKind outcome = engine::OutcomeKind::failed;
  engine::TimePoint ended_at{};
  bool is_unresolved = true;  // No later call of its step and phase has succeeded.

  /// A call that was interrupted is usually the victim of another one.
  [[nodiscard]] auto rank() const {
    return std::tuple(is_unresolved, outcome != engine::OutcomeKind::interrupted, ended_at);
  }
};

bool is_worth_debugging(engine::OutcomeKind outcome) {
  using enum engine::OutcomeKind;
  return outcome != succeeded && outcome != suspended && outcome != no_effect &&
         outcome != cancelled && outcome != not_started;
}

class CallToDebugSearch final {
 public:
  CallToDebugSearch(const Scope& scope, std::optional<std::string> phase)
      : scope_(scope), phase_(std::move(phase)) {}

  /// Searches the job, or only one step, and its unsuccessful and unsettled descendants.
  void search(const engine::LoadedJob& loaded, const std::string& step_id = {}) {
    const engine::JobState job = engine::fold(loaded);
    const auto step = engine::find_step(*job.definition, step_id);
    if (!step && !step_id.empty()) {
      refuse(400, "bad_parameter", "the job has no step \"" + step_id + "\"");
    }
    for (auto& [place, call] : failures_in(loaded, engine::fresh(job.id, job.definition))) {
      if (step && place.first != *step) continue;
      if (phase_ && engine::name_of(place.second) != *phase_) continue;
      if (!best_ || call.rank() > best_->rank()) best_ = std::move(call);
    }
    const auto trouble = body_trouble(scope_.host.reader(), job);
    if (trouble && !step) enter(trouble->job, loaded.tenant);
    if (loaded.mail.children.empty()) return;
    for (const bool unsuccessful_only : {true, false}) {
      const auto children = scope_.settings.survey->numbered_children(
          job.id, {.step = step, .unsuccessful_only = unsuccessful_only}, {}, jobs_max);
      if (children.size() == jobs_max) has_full_page_ = true;
      for (const storage::ChildLine& child : children) {
        if (unsuccessful_only || !child.outcome) enter(child.job, loaded.tenant);
      }
    }
  }

  void enter(engine::JobId id, const std::string& tenant, const std::string& step_id = {}) {
    if (seen_.size() == jobs_max || !seen_.insert(id).second) return;
    const auto loaded = scope_.host.reader().find(id);
    // After an import, the id may belong to another tenant's job.
    if (loaded && loaded->tenant == tenant) search(*loaded, step_id);
  }

  [[nodiscard]] bool has_reached_limit() const {
    return has_full_page_ || seen_.size() == jobs_max;
  }
  [[nodiscard]] std::optional<CallToDebug> result() && { return std::move(best_); }

 private:
  static constexpr std::size_t jobs_max = 200;
  using Failures = std::map<std::pair<engine::StepIndex, engine::Phase>, CallToDebug>;

  /// Replays the journal, because a step's arguments and phase may have changed since a call.
  [[nodiscard]] Failures failures_in(const engine::LoadedJob& loaded, engine::JobState job) const {
    std::map<std::uint64_t, engine::CallRequest> running;
    Failures failures;
    for (const engine::StoredRow& row : loaded.rows) {
      engine::begin_row(job, row.number, row.at);
      for (const engine::Entry& entry : engine::decode_entries(row.entries)) {
        engine::apply(job, entry);
        if (const auto* started = std::get_if<engine::CallStarted>(&entry)) {
          running[started->call] = request_in(job, started->step);
        }
        const auto* ended = std::get_if<engine::CallEnded>(&entry);
        if (ended == nullptr) continue;
        auto call = running.extract(ended->call);
        if (!call || call.mapped().flow_job) continue;
        const std::pair place(ended->step, call.mapped().phase);
        if (is_worth_debugging(ended->outcome)) {
          failures[place] = {std::move(call.mapped()), ended->outcome, row.at};
        } else if (ended->outcome == engine::OutcomeKind::succeeded && failures.contains(place)) {
          failures[place].is_unresolved = false;
        }
      }
    }
    return failures;
  }

  [[nodiscard]] engine::CallRequest request_in(const engine::JobState& job,
                                               engine::StepIndex step) const {
    // With the lowest fencing token, the repeated call can never lock out the job's own calls.
    engine::CallRequest call = engine::request_of(job, step, engine::Epoch{1});
    call.store = scope_.host.store_of(call.executed_in.value_or(job.id));
    engine::key_by_letter(call, *job.definition, scope_.host.lineage());
    return call;
  }

  const Scope& scope_;
  const std::optional<std::string> phase_;
  std::set<engine::JobId> seen_;
  std::optional<CallToDebug> best_;
  bool has_full_page_ = false;
};

CallToDebug failed_call_of(const Scope& scope, const api::ShowFailedCallRequest& request) {
  const engine::LoadedJob loaded = find_job(scope, request);
  const auto& phase = request.phase;
  const auto& path = request.step;
  CallToDebugSearch search(scope, phase);
  if (path) {
    const auto found =
        runtime::find_step_by_path(scope.host.reader(), engine::fold(loaded), {.step = *path});
    const auto* place = std::get_if<runtime::StepPlace>(&found);
    if (place == nullptr) refuse(400, "bad_parameter", std::get<engine::Refused>(found).message);
    search.enter(place->job, loaded.tenant, place->step);
  } else {
    search.search(loaded);
  }
  const std::string limit =
      search.has_reached_limit() ? ", but not all child jobs were searched" : "";
  auto call = std::move(search).result();
  if (call) return *std::move(call);
  refuse(404, "no_failed_call",
         "found no failed " + (phase ? *phase + " " : "") + "call in " +
             (path ? "step " + *path + " of " : "") + "job " + request.subject + limit +
             "; name a step inside a loop by its path, such as reserve[3]");
}

/// Like the list of plugins, the path is only for those who may see all tenants.
std::optional<api::FailedCallPlugin> serving_plugin(const Scope& scope,
                                                    const engine::CallRequest& call) {
  for (const plugin::PluginLine& line : scope.host.plugins()) {
    if (line.standing != plugin::Standing::loaded) continue;
    if (std::ranges::find(line.step_types, call.type) == line.step_types.end()) continue;
    return {{.file = scope.caller.tenants.empty() ? unless_empty(line.file) : std::nullopt,
             .same_build = line.module == call.module}};
  }
  return std::nullopt;
}

}  // namespace

api::FailedCall show_failed_call(const Scope& scope, const api::ShowFailedCallRequest& request) {
  CallToDebug failed = failed_call_of(scope, request);
  engine::CallRequest& call = failed.request;
  fill_call(scope.host, call);
  auto records = scope.host.reader().blobs(call.id.job, call.step_index);
  if (std::ranges::any_of(records, &engine::StepBlob::damaged)) {
    throw engine::UnreadableRecord("a checkpoint or memo of step " + call.step + " is damaged");
  }
  return {.job = engine::to_text(call.id.job),
          .step = call.step,
          .type = call.type,
          .phase = std::string(engine::name_of(call.phase)),
          .attempt = call.attempt,
          .outcome = std::string(engine::name_of(failed.outcome)),
          .succeeded_since = !failed.is_unresolved,
          .plugin = serving_plugin(scope, call),
          .input = api::Json(rehearsal::write_recorded_call({call, std::move(records)}))};
}

}  // namespace stepd::http
