#include "host/core/flow/resume/resume_plan.hpp"

#include <map>
#include <set>
#include <utility>
#include <variant>

#include "base/json/json_cursor.hpp"
#include "host/core/definition/step_graph.hpp"
#include "host/core/flow/functions/cancellation.hpp"
#include "host/core/flow/functions/function_record.hpp"
#include "host/core/flow/functions/rerun_plan.hpp"
#include "host/core/flow/resume/changed_steps.hpp"
#include "host/core/rules/deferred_steps.hpp"
#include "host/core/rules/derived_job.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "model/codec.hpp"
#include "model/resumption.hpp"

namespace stepd::flow {
namespace {

using engine::Effect;
using engine::JobState;
using engine::StepIndex;

void require_nothing_left(const WorkEffects& effects) {
  if (effects.left.empty()) return;
  throw RerunRefused("the compensation of step " + text::in_quotes(effects.left) +
                     " was skipped, so its effect is unknown; finish the work by hand, or rerun "
                     "the whole job (--again), which repeats its effects");
}

/// Decides about the steps of one job or body, each after its predecessors.
class JobResume {
 public:
  JobResume(const ResumeContext& context, const SettledWork& work,
            const engine::JobDefinition* latest)
      : context_(context),
        work_(work),
        job_(work.job),
        latest_(latest),
        repeated_(job_.steps.size()) {}

  ResumePlan plan() && {
    take_over_types(entries_, job_, engine::Origin::Kind::rerun);
    for (const StepIndex step : engine::order_of(job_.definition->steps)) decide(step);
    if (!report_.takes_over_work()) report_.cleanups = {};
    std::erase_if(entries_, [this](const engine::Entry& entry) {
      const auto* type = std::get_if<engine::SnapshotCompleted>(&entry);
      return latest_ != nullptr && type != nullptr && !with_work_.contains(type->step);
    });
    origin_.job = job_.id;
    origin_.resumption.ensure().entries = engine::encode(entries_);
    return {.origin = std::move(origin_), .report = std::move(report_)};
  }

 private:
  void decide(StepIndex step) {
    const engine::StepDefinition& definition = job_.definition->steps[step];
    const std::string path = work_.path_of(step);
    if (definition.is_finally) {
      if (job_.steps[step].last_call != 0) report_.cleanups.add(path);
      return report_.new_key.add(path);
    }
    const WorkEffects effects = effects_in(context_.reader, work_, step);
    require_nothing_left(effects);
    for (const StepIndex before : definition.after) {
      if (repeated_[step].empty()) repeated_[step] = repeated_[before];
    }
    const bool follows_repeat = !repeated_[step].empty();
    if (!follows_repeat && was_skipped_unstarted(step) && has_changed(step)) {
      repeated_[step] = path;
      return report_.new_key.add(path);
    }
    if (!follows_repeat && effects.revoked.empty() && has_result(step)) return keep(step);
    if (last_deferred(job_, step)) report_.cleanups.add("the deferred steps of " + path);
    if (has_cleanup_operations(context_.reader, job_, step))
      report_.cleanups.add("the clean-up of " + path);
    if (follows_repeat) {
      require_nothing_after(repeated_[step], effects);
      return report_.new_key.add(path);
    }
    repeated_[step] = effects.revoked.empty() ? path : effects.revoked;
    if (definition.flow) return go_on_with_bodies(step, effects);
    if (is_function(job_, step)) return go_on(step, plan_function(step));
    if (!effects.fenced.empty()) throw RerunRefused(objection_to_fenced(effects.fenced));
    if (effects.standing.empty()) return report_.new_key.add(path);
    // The step's old key would give its child jobs their old keys too.
    if (!effects.undone.empty()) require_nothing_after(effects.undone, effects);
    repeat_with_same_key(step);
  }

  [[nodiscard]] bool has_result(StepIndex step) const {
    const engine::StepState& state = job_.steps[step];
    if (has_lost_event(context_.reader, job_, step)) return false;
    return state.effect == Effect::done ||
           std::holds_alternative<engine::Succeeded>(state.condition) ||
           std::holds_alternative<engine::Skipped>(state.condition);
  }

  [[nodiscard]] bool was_skipped_unstarted(StepIndex step) const {
    const engine::StepState& state = job_.steps[step];
    return std::holds_alternative<engine::Skipped>(state.condition) && state.last_call == 0;
  }

  [[nodiscard]] const engine::StepDefinition* latest_step(StepIndex step) const {
    return latest_ != nullptr && step < latest_->steps.size() ? &latest_->steps[step] : nullptr;
  }

  [[nodiscard]] bool has_changed(StepIndex step) const {
    const engine::StepDefinition* latest = latest_step(step);
    return latest_ != nullptr &&
           (latest == nullptr ||
            !is_same_step(job_.definition->steps[step], *latest, context_.catalogue, parts_));
  }

  void note_work(StepIndex step, bool must_be_same) {
    with_work_.insert(step);
    if (context_.uses_latest) keep_step_version(step);
    if (must_be_same && report_.changed.empty() && has_changed(step)) {
      report_.changed = work_.path_of(step);
    }
  }

  /// The step's recorded arguments and output are those of the version with which it has run.
  void keep_step_version(StepIndex step) {
    const engine::StepDefinition& definition = job_.definition->steps[step];
    if (!definition.snapshot || definition.flow || job_.late_snapshots.contains(step)) return;
    const engine::StepType* type = context_.catalogue.find(definition.type);
    if (type != nullptr && type->version == definition.snapshot->version) return;
    entries_.insert(entries_.begin(), engine::SnapshotCompleted{step, *definition.snapshot});
  }

  /// If only its main body has changed, the steps inside that are compared instead.
  void go_on_with_bodies(StepIndex step, const WorkEffects& effects) {
    const engine::StepDefinition* latest = latest_step(step);
    const engine::JobDefinition* body = nullptr;
    if (latest != nullptr && has_changed(step) &&
        is_same_around_bodies(job_.definition->steps[step], *latest, context_.catalogue, parts_)) {
      body = branch_in(*latest, branch_of(job_, step)).body.job.get();
    }
    go_on(step, plan_resumed_loop(context_, work_, step, effects, body), body == nullptr);
  }

  void keep(StepIndex step) {
    const engine::StepState& state = job_.steps[step];
    note_work(step, true);
    take_over_inputs(entries_, job_, step);
    engine::StepMoved entry{.step = step, .to = engine::Succeeded{}, .output = state.output};
    if (std::holds_alternative<engine::Skipped>(state.condition)) entry.to = engine::Skipped{};
    entries_.emplace_back(std::move(entry));
    origin_.kept.push_back({.step = step, .job = source_of(job_, step)});
    report_.kept.add(work_.path_of(step));
  }

  void go_on(StepIndex step, StepResumePlan part, bool must_be_same = true) {
    const bool has_work = part.report.takes_over_work();
    if (has_work || latest_ == nullptr) take_over_inputs(entries_, job_, step);
    if (!has_work) {
      // A label from `one_of` is chosen again, because its machine may have caused the failure.
      std::erase_if(entries_, [&](const engine::Entry& entry) {
        const auto* label = std::get_if<engine::LabelResolved>(&entry);
        return label != nullptr && label->step == step && job_.steps[step].label_turn != 0;
      });
      return report_.new_key.add(work_.path_of(step));
    }
    note_work(step, must_be_same);
    report_.add(part.report);
    part.continued.step = step;
    origin_.resumption.ensure().steps.push_back(std::move(part.continued));
  }

  /// The step stays in doubt, so A9 applies, and a further resume has the same key again.
  void repeat_with_same_key(StepIndex step) {
    const engine::CallRequest call{
        .id = {.job = job_.id},
        .store = context_.store_of(job_.id),
        .key_root = std::string(key_root_of_step(*job_.definition, step))};
    const std::string key = idempotency_key(call, engine::Phase::execute);
    StepResumePlan part{.continued = {.key_root = key.substr(0, key.find('/'))}};
    part.report.same_key.add(work_.path_of(step));
    go_on(step, std::move(part));
    engine::StepMoved entry{.step = step,
                            .effect = Effect::possible,
                            .in_doubt = true,
                            .to = engine::Ready{},
                            .unanswered = job_.steps[step].unanswered};
    if (const auto& type = known_snapshot(job_, step); type.not_repeatable && !type.offers_probe) {
      entry.to = engine::Parked{
          .reason = engine::ParkReason::effect_in_doubt,
          .error = {.code = "not_repeatable",
                    .message = "it may have taken effect in job " + engine::to_text(job_.id)}};
    }
    entries_.emplace_back(std::move(entry));
  }

  [[nodiscard]] StepResumePlan plan_function(StepIndex step) const {
    const std::string path = work_.path_of(step);
    const auto effects = [&](const JobState& body) {
      return effects_in(context_.reader, work_below(context_.reader, work_, step, body));
    };
    std::map<std::uint32_t, ResumeReport> reports;
    const auto resume = [&](std::uint32_t number, const JobState& body) {
      ResumePlan inner = plan_resume(context_, work_below(context_.reader, work_, step, body));
      reports[number] = std::move(inner.report);
      return std::move(inner.origin);
    };
    StepResumePlan part;
    part.continued.operations =
        plan_resumed_function(context_.reader, job_, step, {.effects = effects, .resume = resume});
    if (!part.continued.operations) return part;
    std::uint32_t next = 0;
    const KeptHistory history = KeptHistory::from(*part.continued.operations);
    for (const KeptOperation& operation : history.operations) {
      if (operation.restart.empty()) {
        part.report.kept.add(path, next);
      } else if (reports.contains(next)) {
        part.report.add(reports[next]);
      } else {  // An earlier resume may have planned the operation, and never started it.
        const bool is_planned = is_resumed(engine::decode_definition(operation.restart));
        (is_planned ? part.report.same_key : part.report.new_key).add(path, next);
      }
      ++next;
    }
    part.report.new_key.add(path + '[' + std::to_string(next) + "..]");
    return part;
  }

  const ResumeContext& context_;
  const SettledWork& work_;
  const JobState& job_;
  const engine::JobDefinition* const latest_;
  // Reading changes no result.
  mutable values::PartReader parts_{context_.reader, job_.definition->tenant};
  std::set<StepIndex> with_work_;
  std::vector<std::string> repeated_;  // For each step that runs, this names the first cause.
  engine::Entries entries_;
  engine::Origin origin_;
  ResumeReport report_;
};

}  // namespace

void PathList::add(std::string path) {
  paths_.push_back(std::move(path));
  loop_.clear();
}

void PathList::add(const std::string& loop, std::uint32_t index) {
  if (loop != loop_ || index != last_ + 1) {
    paths_.emplace_back();
    loop_ = loop;
    first_ = index;
  }
  last_ = index;
  const std::string end = first_ == last_ ? "" : ".." + std::to_string(last_);
  paths_.back() = loop + '[' + std::to_string(first_) + end + ']';
}

void PathList::add(const PathList& other) {
  for (const std::string& path : other.paths_) add(path);
}

void ResumeReport::add(const ResumeReport& other) {
  kept.add(other.kept);
  same_key.add(other.same_key);
  new_key.add(other.new_key);
  cleanups.add(other.cleanups);
  if (changed.empty()) changed = other.changed;
}

ResumePlan plan_resume(const ResumeContext& context, const SettledWork& work,
                       const engine::JobDefinition* latest) {
  return JobResume(context, work, latest).plan();
}

std::string objection_to_fenced(const std::string& path) {
  return "step " + text::in_quotes(path) +
         " may have been committed, has no undo, and cannot run with its old key any more; check "
         "the database, and rerun the job with new keys only if its changes are missing";
}

void require_nothing_after(const std::string& undone, const WorkEffects& later) {
  if (later.lasting().empty()) return;
  throw RerunRefused(
      "the effect of step " + text::in_quotes(later.lasting()) + " may stand, but depends on " +
      text::in_quotes(undone) +
      ", which was undone or has changed; finish the work by hand, or repeat both with a rerun "
      "--from the first undone step of the job; a wait.event then needs a new event");
}

}  // namespace stepd::flow
