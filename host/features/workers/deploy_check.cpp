#include <algorithm>
#include <boost/json/value.hpp>
#include <map>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "base/json/json_cursor.hpp"
#include "base/json/json_value.hpp"
#include "host/core/definition/argument_check.hpp"
#include "host/core/definition/value_reads.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "host/core/runtime/stored_workflows.hpp"
#include "host/core/schedule/scheduled_job.hpp"
#include "host/core/values/parts.hpp"
#include "host/executors/workers/step_description.hpp"
#include "host/features/json_body.hpp"
#include "host/features/routes.hpp"
#include "host/features/workers/worker_figures.hpp"
#include "model/damage.hpp"

/// Finds the pending steps, schedules and classes that a worker's next version would strand (H6).
namespace stepd::http {
namespace {

/// One step that would be stranded. Exactly one of `job`, `schedule` and `instance` is set.
struct StrandedStep {
  std::string job{};
  std::string schedule{};
  std::string instance{};
  std::string step{};
  std::string type{};
  std::string message{};
  friend auto operator<=>(const StrandedStep&, const StrandedStep&) = default;
};

/// A rollback would call the compensation of the step's type.
bool needs_own_undo(const engine::JobState& job, engine::StepIndex step) {
  const engine::StepCondition& condition = job.steps[step].condition;
  return needs_compensation(job, step) && !has_bodies(job, step) && !job.past_pivot &&
         !std::holds_alternative<engine::Compensated>(condition) &&
         !std::holds_alternative<engine::Left>(condition);
}

std::string_view prefix_of(std::string_view type) { return type.substr(0, type.find('.') + 1); }

class DeployCheck {
 public:
  DeployCheck(const api::StepTypesToCheck& body, const engine::Catalogue& catalogue,
              engine::PartSource& parts)
      : catalogue_(catalogue), parts_(parts) {
    const boost::json::value steps = text::value_of(body.steps.view());
    for (const auto& entry : steps.as_object()) {
      try {
        engine::StepType type = workers::read_worker_type(entry.key(), entry.value());
        types_.emplace(std::string(entry.key()), std::move(type));
      } catch (const workers::InvalidType& error) {
        invalid("wrong_value", "/steps", error.what());
      }
    }
    if (body.removed) removed_.insert(body.removed->begin(), body.removed->end());
  }

  /// The code replaces the pools that are most like it, so their other types go with them, unless
  /// a further pool has them.
  void replace_pools(std::vector<PoolFigures> pools) {
    std::erase_if(pools, [](const PoolFigures& pool) { return pool.workers == 0; });
    std::size_t most = 1;
    for (const PoolFigures& pool : pools) most = std::max(most, likeness(pool));
    std::set<std::string> replaced;
    std::set<std::string> kept;
    for (const PoolFigures& pool : pools) {
      (likeness(pool) == most ? replaced : kept)
          .insert(pool.step_types.begin(), pool.step_types.end());
    }
    for (const std::string& type : replaced) {
      if (!kept.contains(type) && !types_.contains(type)) removed_.insert(type);
    }
  }

  /// A function that has started an operation is left to the replay of its history, if it exists.
  void add_job(const engine::JobState& job) {
    const engine::JobDefinition& definition = *job.definition;
    if (definition.pin == engine::Pin::exact) return;
    owner_ = {.job = to_text(definition.enclosure ? definition.enclosure->outermost : job.id)};
    for (engine::StepIndex step = 0; step < job.steps.size(); ++step) {
      const engine::StepState& state = job.steps[step];
      const bool is_ahead =
          std::holds_alternative<engine::Pending>(state.condition) ||
          (job.progress.active.contains(step) && state.phase == engine::Phase::execute);
      if (definition.steps[step].compensation) {
        add_bodies(definition.steps[step]);
      } else if (needs_own_undo(job, step)) {
        add_step(definition, definition.steps[step], state.args, engine::Phase::compensate);
      }
      const bool is_replayed = is_function(job, step) && state.children.spawned_in_row != 0 &&
                               types_.contains(definition.steps[step].type);
      if (!is_ahead || is_replayed) continue;
      add_step(definition, definition.steps[step], state.args);
    }
  }

  void add_schedule(const std::string& name, const engine::JobDefinition& job) {
    owner_ = {.schedule = name};
    for (const engine::StepDefinition& step : job.steps) add_step(job, step, {});
  }

  /// Says whether all methods in the row of a class are removed, and the code has no new one.
  [[nodiscard]] bool lacks_class(const engine::StoredDefinition& row) const {
    if (row.damaged || has_type_below(row.key.name + '.')) return false;
    const boost::json::value methods = text::value_of(text::child(row.content.view(), "methods"));
    return std::ranges::all_of(methods.as_object(), [&](const auto& method) {
      return is_removed(row.key.name + '.' + std::string(method.key()));
    });
  }

  void add_state(const storage::StateLine& state) {
    found_.insert({.instance = state.correlation,
                   .type = state.saga,
                   .message = "would lose its state, like all its instances: this code lacks the "
                              "class; keep it, or delete the states (see: stepctl instance list)"});
  }

  [[nodiscard]] const std::set<StrandedStep>& found() const { return found_; }

 private:
  void add_bodies(const engine::StepDefinition& step) {
    for (const engine::JobDefinition* body : body_jobs(step)) {
      for (const engine::StepDefinition& inner : body->steps) add_step(*body, inner, {});
    }
  }

  /// Nobody offers a removed type once its workers have stopped, so its prefix must tell.
  [[nodiscard]] bool is_removed(const std::string& type) const {
    if (removed_.contains(type)) return true;
    const engine::StepType* known = catalogue_.find(type);
    if (types_.contains(type) || (known != nullptr && known->pool != engine::PoolState::vacant)) {
      return false;
    }
    return has_type_below(std::string(prefix_of(type)));
  }

  [[nodiscard]] bool has_type_below(const std::string& prefix) const {
    const auto next = types_.lower_bound(prefix);
    return next != types_.end() && next->first.starts_with(prefix);
  }

  /// Says whether the types of the code and the pool match one to one in prefix and arguments.
  /// Less would match a new worker, because many steps share their arguments.
  [[nodiscard]] bool is_renamed(const PoolFigures& pool) const {
    std::multiset<std::pair<std::string_view, std::string_view>> own;
    for (const auto& [name, type] : types_) own.emplace(prefix_of(name), type.args_schema.view());
    decltype(own) served;
    for (const std::string& name : pool.step_types) {
      const engine::StepType* type = catalogue_.find(name);
      if (type != nullptr) served.emplace(prefix_of(name), type->args_schema.view());
    }
    return own == served;
  }

  /// Each common type counts for two. A pool whose types are all renamed counts for one.
  [[nodiscard]] std::size_t likeness(const PoolFigures& pool) const {
    const auto common = std::ranges::count_if(
        pool.step_types, [this](const std::string& type) { return types_.contains(type); });
    if (common != 0) return 2 * static_cast<std::size_t>(common);
    return is_renamed(pool) ? 1 : 0;
  }

  /// A part beyond 1 MiB stays a stand-in, which fits every schema (Z4).
  [[nodiscard]] text::JsonText readable(const text::JsonText& json) const {
    return text::JsonText(engine::opened(json.view(), {.is_whole = true}, parts_));
  }

  /// Returns an empty text if the code can run this phase of the step.
  [[nodiscard]] std::string objection(const engine::JobDefinition& job,
                                      const engine::StepDefinition& step,
                                      const text::JsonText& resolved, engine::Phase phase) const {
    if (is_removed(step.type)) return "this code lacks the step type; keep it";
    const auto type = types_.find(step.type);
    if (type == types_.end()) return {};
    if (phase == engine::Phase::compensate && type->second.kind != engine::StepKind::saga) {
      return "this code lacks the compensation; keep it";
    }
    engine::StepDefinition whole = step;
    whole.args = readable(step.args);
    const auto problem = first_misfit(job, whole, type->second.args_schema, readable(resolved));
    if (!problem) return {};
    return "this code does not accept its arguments (" + problem->pointer + " " +
           problem->message.substr(0, problem->message.find(';')) + "); keep accepting them";
  }

  void add_step(const engine::JobDefinition& job, const engine::StepDefinition& step,
                const text::JsonText& resolved, engine::Phase phase = engine::Phase::execute) {
    add_bodies(step);
    const std::string reason = objection(job, step, resolved, phase);
    if (reason.empty()) return;
    StrandedStep stranded = owner_;
    stranded.message =
        (phase == engine::Phase::execute ? "would not run: " : "could not be undone: ") + reason;
    stranded.step = step.id;
    stranded.type = step.type;
    found_.insert(std::move(stranded));
  }

  const engine::Catalogue& catalogue_;
  engine::PartSource& parts_;
  std::map<std::string, engine::StepType> types_;
  std::set<std::string> removed_;
  StrandedStep owner_;
  std::set<StrandedStep> found_;
};

/// Returns how many schedules it has checked.
std::size_t check_schedules(DeployCheck& check, const Scope& scope, const std::string& tenant) {
  storage::Reader& reader = scope.host.reader();
  // The defaults of today's step types must not be filled in, because later firings lack them.
  engine::Catalogue catalogue = *scope.host.catalogue();
  catalogue.types.clear();
  const schedule::JobContext context{
      .catalogue = catalogue,
      .defaults = scope.settings.defaults,
      .limits = scope.settings.limits,
      .workflows = [&](const auto& name) { return runtime::find_workflow(reader, tenant, name); }};
  std::size_t count = 0;
  const auto rows = reader.definitions_of_kind(engine::DefinitionKind::schedule);
  reader.read_each(rows.size(), [&](std::size_t at) {
    const engine::StoredDefinition& row = rows[at];
    if (row.key.tenant != tenant || row.damaged) return;
    const auto parsed = schedule::parse_schedule(row.content.view());
    if (!parsed.problems.empty()) return;
    const schedule::Firing firing{.scheduled_at = row.progress.due.value_or(scope.host.now().wall)};
    check.add_schedule(row.key.name, job_of(row.key, parsed.schedule, firing, context).definition);
    ++count;
  });
  return count;
}

/// The first instance stands for its class.
void check_classes(DeployCheck& check, storage::Reader& reader, const std::string& tenant) {
  for (const auto& row : reader.definitions_of_kind(engine::DefinitionKind::instance)) {
    if (!check.lacks_class(row)) continue;
    const auto first = reader.instance_states({.tenant = tenant, .saga = row.key.name}, {}, 1);
    if (!first.empty()) check.add_state(first.front());
  }
}

api::StrandedStepsProblem stranded_problem(const StrandedStep& stranded) {
  return {.job = unless_empty(stranded.job),
          .schedule = unless_empty(stranded.schedule),
          .instance = unless_empty(stranded.instance),
          .step = stranded.step,
          .step_type = stranded.type,
          .message = stranded.message};
}

}  // namespace

api::StrandedSteps check_step_types(const Scope& scope, const api::CheckStepTypesRequest& request) {
  constexpr std::size_t page_jobs = 1000;
  const std::string cursor = checked_name(scope, "after", request.body.after);
  const std::optional<engine::JobId> after = engine::parse_job_id(cursor);
  if (!after && !cursor.empty()) invalid("wrong_value", "/after", "must be the `next` of a page");
  const auto catalogue = scope.host.catalogue();
  values::PartReader parts(scope.host.reader(), request.tenant);
  DeployCheck check(request.body, *catalogue, parts);
  check.replace_pools(pool_figures(*catalogue, listed_workers(scope)));
  if (!after) check_classes(check, scope.host.reader(), request.tenant);
  const std::size_t schedules = after ? 0 : check_schedules(check, scope, request.tenant);
  storage::JobFilter filter{};
  filter.tenant = request.tenant;
  for (std::uint8_t word = 0; !engine::is_settled(engine::JobWord{word}); ++word) {
    filter.words.push_back(engine::JobWord{word});
  }
  const auto lines = scope.host.reader().page(filter, after, page_jobs);
  scope.host.reader().read_each(lines.size(), [&](std::size_t at) {
    const auto job = engine::unless_damaged(scope.host.reader().find(lines[at].id));
    if (job) check.add_job(engine::fold(*job));
  });
  api::StrandedSteps page{.checked = schedules + lines.size(),
                          .problems = list_of(check.found(), stranded_problem)};
  if (lines.size() == page_jobs) page.next = engine::to_text(lines.back().id);
  return page;
}

}  // namespace stepd::http
