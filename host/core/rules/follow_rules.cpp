#include <algorithm>
#include <array>
#include <iterator>

#include "host/core/definition/step_snapshot.hpp"
#include "host/core/definition/validate.hpp"
#include "host/core/rules/abandoned_race.hpp"
#include "host/core/rules/body_rules.hpp"
#include "host/core/rules/call_timeouts.hpp"
#include "host/core/rules/deferred_steps.hpp"
#include "host/core/rules/dtm_verbs.hpp"
#include "host/core/rules/function_cleanup.hpp"
#include "host/core/rules/function_rules.hpp"
#include "host/core/rules/label_choice.hpp"
#include "host/core/rules/label_rules.hpp"
#include "host/core/rules/late_compensation.hpp"
#include "host/core/rules/multi_wait.hpp"
#include "host/core/rules/pool_rules.hpp"
#include "host/core/rules/request_rules.hpp"
#include "host/core/rules/resolution.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "host/core/rules/unfit_arguments.hpp"
#include "host/core/rules/wait_rules.hpp"
#include "host/core/rules/withdrawn_builds.hpp"
#include "model/function_instance.hpp"
#include "model/plugin_grants.hpp"
#include "model/resumption.hpp"

namespace stepd::engine {
namespace {

const StepType* built_in_type(std::string_view name) {
  static const std::array types{StepType{.name = std::string(submit_step_type)},
                                StepType{.name = std::string(send_step_type)},
                                StepType{.name = std::string(call_step_type)},
                                StepType{.name = std::string(multi_wait_type)}};
  const auto* const found = std::ranges::find(types, name, &StepType::name);
  return found == types.end() ? nullptr : found;
}

bool is_ready(const StepState& step) { return std::holds_alternative<Ready>(step.condition); }

/// Snapshots for types that have arrived since the submit (J2, J8).
void complete_snapshots(Entries& entries, const JobState& job, const Rulebook& rules) {
  for (const StepIndex step : job.progress.without_snapshot) {
    const StepDefinition& definition = job.definition->steps[step];
    const StepType* type = rules.catalogue.find(definition.type);
    const StepCondition& condition = job.steps[step].condition;
    const bool is_ahead =
        std::holds_alternative<Pending>(condition) || job.progress.active.contains(step);
    if (!type || !is_ahead) continue;
    entries.push_back(
        SnapshotCompleted{step, snapshot_of(*type, definition, rules.defaults, *job.definition)});
  }
}

bool takes_over(const StepType& type, const StepTypeSnapshot& recorded) {
  return type.accepts_from <= recorded.version && recorded.version <= type.version;
}

/// The job's pin allows this build, and the step's record means the same to it.
bool may_run(const StepType& type, const StepTypeSnapshot& recorded, Pin pin) {
  if (type.is_function != recorded.is_function) return false;
  if (recorded.build) return type.pinned_as() == *recorded.build;
  return pin == Pin::latest || takes_over(type, recorded);
}

/// The first build of a type that `fits(type, withdrawn)`: this host's before those of others, and
/// the loaded one before the latest of the rest. Null: none does.
template <class Fits>
const StepType* first_build(const Catalogue& catalogue, const std::string& name, const Fits& fits) {
  const StepType* loaded = catalogue.find(name);
  if (loaded && !fits(*loaded, false)) loaded = nullptr;
  if (loaded && !loaded->elsewhere) return loaded;
  for (const EarlierBuild& build : catalogue.earlier_builds(name)) {
    if (loaded && build.type.elsewhere) break;
    if (fits(build.type, build.withdrawn)) return &build.type;
  }
  return loaded;
}

/// The type of the message that the step handles as a subscriber; empty: it handles none.
std::string_view handled_type(const JobState& job, StepIndex step) {
  const std::optional<MessageLink>& link = job.definition->message;
  if (!link || link->subscriber != job.definition->steps[step].type) return {};
  if (!link->instance) return link->type;
  const std::optional<Letter>& letter = job.steps[step].letter;
  return letter ? std::string_view(letter->type) : std::string_view();
}

/// Returns another build that may reach a patch which the step's last build has missed (H3).
const StepType* build_to_yield_to(const JobState& job, StepIndex step, const Catalogue& catalogue) {
  const StepState& state = job.steps[step];
  const auto is_untried = [&](const StepType& type, bool withdrawn) {
    return type.module != state.module && !withdrawn && !has_yielded(state, type.module) &&
           std::ranges::count(state.changed_in, type.module) == 0 && is_deployed(type, catalogue) &&
           fits_label(type, label_of(job, step)) &&
           may_run(type, known_snapshot(job, step), job.definition->pin);
  };
  return first_build(catalogue, job.definition->steps[step].type, is_untried);
}

/// The build that the job's pin names; null: it is not there. Another host's newer build may have
/// subscribed to a message that this host's does not know (N8).
const StepType* pinned_build(const JobState& job, StepIndex step, const Catalogue& catalogue) {
  const StepTypeSnapshot* recorded = snapshot(job, step);
  if (!recorded) return nullptr;
  const std::string& name = job.definition->steps[step].type;
  bool has_pools = false;
  const auto fits = [&](const StepType& type, bool withdrawn) {
    has_pools = has_pools || type.is_of_workers();
    if ((withdrawn && !may_use_withdrawn_build(job, step)) || type.is_of_workers()) return false;
    return may_run(type, *recorded, job.definition->pin);
  };
  if (job.steps[step].yielded_by) {
    const StepType* other = build_to_yield_to(job, step, catalogue);
    if (other != nullptr && !other->is_of_workers()) return other;
  }
  if (const std::vector<ModuleHash>& changed = job.steps[step].changed_in; !changed.empty()) {
    const auto is_untried = [&](const StepType& type, bool withdrawn) {
      return fits(type, withdrawn) && std::ranges::count(changed, type.module) == 0;
    };
    if (const StepType* untried = first_build(catalogue, name, is_untried)) return untried;
  }
  const std::string_view handled = catalogue.has_other_hosts ? handled_type(job, step) : "";
  if (!handled.empty()) {
    const StepType* subscriber =
        first_build(catalogue, name, [&](const StepType& type, bool withdrawn) {
          return fits(type, withdrawn) && type.subscribes_to(handled);
        });
    if (subscriber) return subscriber;
  }
  const StepType* of_plugin = first_build(catalogue, name, fits);
  if (const StepType* built_in = of_plugin == nullptr ? built_in_type(name) : nullptr) {
    return built_in;
  }
  if (!has_pools) return of_plugin;
  const PoolChoice pools = choose_pools(job, step, catalogue);
  if (!pools.here.empty()) return pools.here.front();
  return pools.elsewhere != nullptr ? pools.elsewhere : of_plugin;
}

/// The build that executed the step, if the next call is about what that did; null: it is not, or
/// that build is not there.
const StepType* bound_build(const JobState& job, StepIndex step, const Catalogue& catalogue) {
  const StepState& state = job.steps[step];
  if (state.phase == Phase::execute || state.bound_to == ModuleHash{}) return nullptr;
  return first_build(catalogue, job.definition->steps[step].type, [&](const StepType& type, bool) {
    return type.module == state.bound_to && !type.is_of_workers();
  });
}

/// An instance's open wait may lack keys that another build of its function reads (I20). While the
/// build of its last turn is deployed, that build could get the turn again, without end.
bool awaits_turn_of_new_build(const JobState& job, StepIndex step, const Catalogue& catalogue) {
  const std::optional<MessageLink>& link = job.definition->message;
  if (!link || !link->is_function_instance || !is_between_turns(job, step)) return false;
  const ModuleHash last = job.steps[step].module;
  const auto is_last = [&](const StepType& type, bool) {
    return type.module == last && is_deployed(type, catalogue);
  };
  if (first_build(catalogue, job.definition->steps[step].type, is_last) != nullptr) return false;
  const StepType* next = pinned_build(job, step, catalogue);
  return next != nullptr && next->module != last;
}

/// Another build releases a step that crashed too often on the one before (A7), or whose function
/// had changed (H3), or whose input was refused (U4). A step type ends the wait for it (H4).
void release_by_build(Entries& entries, const JobState& job, StepIndex step,
                      const Rulebook& rules) {
  const StepState& state = job.steps[step];
  if (state.unfit_since) {
    const auto type = missing_type_of(state);
    if (type && rules.catalogue.find(*type) != nullptr)
      entries.emplace_back(moved(job, step, Ready{}));
  }
  if (awaits_turn_of_new_build(job, step, rules.catalogue)) {
    entries.emplace_back(moved(job, step, Ready{}));
  }
  const auto* parked = std::get_if<Parked>(&state.condition);
  if (parked == nullptr) return;
  if (awaits_untried_build(*parked) && has_untried_build(job, step, rules.catalogue)) {
    entries.emplace_back(moved(job, step, Ready{}));
  }
  if (parked->reason != ParkReason::crashes) return;
  const StepType* build = pinned_build(job, step, rules.catalogue);
  if (!build || build->module == state.module) return;
  unbind(entries, job, step);
  StepMoved entry = moved(job, step, Ready{});
  entry.crashes_in_row = 0;
  entries.push_back(std::move(entry));
}

/// Before a step with a possible effect is called again it is asked whether it took effect (A9).
std::optional<Entry> asked_first(const JobState& job, StepIndex step) {
  const StepState& state = job.steps[step];
  const bool would_repeat = is_ready(state) && state.phase == Phase::execute &&
                            state.effect == Effect::possible && !state.resuming;
  if (!would_repeat || !known_snapshot(job, step).offers_probe) return std::nullopt;
  StepMoved entry = moved(job, step, Ready{});
  entry.phase = Phase::probe;
  entry.attempts = 0;
  return entry;
}

/// An undo waits for the unanswered requests of its step (C8).
void await_requests(Entries& entries, const JobState& job, const Rulebook& rules) {
  const auto look_at = [&](StepIndex step) {
    if (!job.steps[step].in_doubt && !job.steps[step].unanswered) return;
    if (auto entry = before_next_request(job, step, rules)) entries.emplace_back(*std::move(entry));
  };
  for (const StepIndex step : job.progress.active) look_at(step);
  for (const StepIndex step : job.progress.to_undo) look_at(step);
}

Entry begin_to_undo(const JobState& job, StepIndex step) {
  StepMoved entry = moved(job, step, Ready{});
  const bool is_in_doubt = job.steps[step].effect == Effect::possible;
  const bool ask = is_in_doubt && known_snapshot(job, step).offers_probe;
  const SharedFlow& compensation = job.definition->steps[step].compensation;
  if (is_in_doubt && !ask && compensation && compensation->branches.front().only_if_done) {
    entry.to = Parked{.reason = ParkReason::effect_in_doubt,
                      .error = {.code = "only_if_done",
                                .message = "its compensation needs its output; resolve the step "
                                           "with that output, or as having had no effect"}};
    return entry;
  }
  entry.phase = ask ? Phase::probe : Phase::compensate;
  entry.attempts = 0;
  entry.in_doubt = false;
  entry.resuming = false;
  entry.crashes_in_row = 0;
  entry.lost_in_row = 0;
  return entry;
}

/// A job runs its `finally` only if one of its other steps has started. A rerun may have kept them
/// all, and an undo runs none (G2).
bool runs_finally(const JobState& job) {
  if (undone_job(*job.definition)) return false;
  if (job.definition->origin && !job.definition->origin->kept.empty() && !job.backward) return true;
  for (StepIndex step = 0; step < job.steps.size(); ++step) {
    if (job.steps[step].last_call != 0 && transaction_of(*job.definition) != step) return true;
  }
  return false;
}

/// Settles a job whose steps are all at an end, or first starts its `finally`.
Entries finish(const JobState& job) {
  if (job.progress.open > 1 || job.progress.broods_open != 0) return {};
  const auto last = job.ending ? std::nullopt : finally_of(*job.definition);
  const bool is_left = last && std::holds_alternative<Pending>(job.steps[*last].condition);
  if (job.progress.open != (is_left ? 1U : 0U)) return {};
  if ((last || job.definition->admission) && !requests_awaited_at_end(job).empty()) return {};
  if ((is_left || (last && job.backward)) && runs_finally(job)) return {moved(job, *last, Ready{})};
  if (is_left) return {moved(job, *last, Skipped{})};
  return {Settled{end_state_of(job)}};
}

std::vector<EarlierOutput> earlier_outputs(const JobState& job, StepIndex step) {
  std::vector<EarlierOutput> outputs;
  const std::vector<StepDefinition>& steps = job.definition->steps;
  std::vector<StepIndex> to_look_at{step};
  std::vector<bool> seen(steps.size(), false);
  while (!to_look_at.empty()) {
    const StepIndex index = to_look_at.back();
    to_look_at.pop_back();
    for (const StepIndex before : steps[index].after) {
      if (seen[before]) continue;
      seen[before] = true;
      to_look_at.push_back(before);
      if (job.steps[before].output.empty()) continue;
      outputs.push_back({steps[before].id, job.steps[before].output});
    }
  }
  return outputs;
}

/// A TCC or XA transaction collects its branches while its first step executes. The call that tells
/// them may be that step's compensation or, for release a7f0a74, a second step (Y2).
std::vector<EndedWait> ended_waits_of(const JobState& job, StepIndex index) {
  const StepState& step = job.steps[index];
  std::vector<EndedWait> ended;
  for (const EndedWait& wait : step.ended_waits) {
    if (wait.phase == step.phase) ended.push_back(wait);
  }
  const bool collects = index == 0 && step.phase == Phase::execute;
  if (collects || !is_dtm_two_phase(*job.definition)) return ended;
  for (const EndedWait& wait : job.steps.front().ended_waits) {
    if (wait.phase != Phase::execute) continue;
    ended.push_back({wait.phase, index == 0 ? "execute:" + wait.key : "decision", wait.event});
  }
  return ended;
}

bool needs_resolving(const JobState& job, StepIndex step) {
  const StepDefinition& definition = job.definition->steps[step];
  return job.steps[step].args.empty() && job.steps[step].last_call == 0 &&
         (definition.args_have_references || !definition.snapshot);
}

Resolution resolved_for(const JobState& job, StepIndex step, const StepType& type,
                        const Rulebook& rules) {
  // A build that takes an earlier version over makes its own arguments of those that were sent.
  const bool as_sent = type.version == known_snapshot(job, step).version;
  const text::StepSchema anything;
  Resolution args = resolve_args(job, step, as_sent ? type.args_schema : anything,
                                 rules.args_bytes_max, rules.now);
  if (!type.is_of_workers() || !std::holds_alternative<Error>(args)) return args;
  // Another pool may accept what this one's schema does not, so the workers decide (U4).
  return resolve_args(job, step, anything, rules.args_bytes_max, rules.now);
}

/// Returns one of this host's plugins whose schema takes the step's arguments as they are written.
const StepType* build_for_arguments(const JobState& job, StepIndex step,
                                    const Catalogue& catalogue) {
  const StepTypeSnapshot& recorded = known_snapshot(job, step);
  const auto fits = [&](const StepType& type, bool withdrawn) {
    return !withdrawn && !type.elsewhere && !type.is_of_workers() &&
           may_run(type, recorded, job.definition->pin) &&
           (type.version != recorded.version || !misfit_after_deploy(job, step, type));
  };
  return first_build(catalogue, job.definition->steps[step].type, fits);
}

/// The arguments of a step's first call, and the build that gets them.
struct FirstCall {
  const StepType* build = nullptr;  // It is null if no build takes them.
  Resolution args{};
};

FirstCall first_call(const JobState& job, StepIndex step, const StepType& type,
                     const Rulebook& rules) {
  FirstCall call{.build = &type, .args = resolved_for(job, step, type, rules)};
  if (!std::holds_alternative<Error>(call.args) || type.is_of_workers()) return call;
  auto misfit = misfit_after_deploy(job, step, type);
  if (!misfit) return call;
  const StepType* other = build_for_arguments(job, step, rules.catalogue);
  if (other == nullptr) return {.args = *std::move(misfit)};
  return {.build = other, .args = resolved_for(job, step, *other, rules)};
}

/// Ends or parks a step whose arguments cannot be resolved, or do not fit.
Entries without_arguments(const JobState& job, StepIndex step, FirstCall call) {
  Error error = std::get<Error>(std::move(call.args));
  const Phase phase = job.steps[step].phase;
  if (phase == Phase::execute && call.build != nullptr) {
    Entries entries;
    give_up(entries, job,
            {step, moved(job, step, Ready{}), AbandonReason::bad_arguments, std::move(error)});
    return entries;
  }
  const ParkReason reason = phase == Phase::execute      ? ParkReason::bad_input
                            : phase == Phase::compensate ? ParkReason::compensation_ended
                                                         : ParkReason::effect_in_doubt;
  return {moved(job, step, Parked{reason, std::move(error)})};
}

/// The acceptance of a job has checked the names that its template shows. A stored subscription is
/// not checked for each message (X36).
std::optional<text::Problem> late_grant_refusal(const JobState& job, StepIndex step,
                                                const text::JsonText& args,
                                                const Catalogue& catalogue) {
  if (catalogue.grants.empty() || job.steps[step].last_call != 0 || job.backward)
    return std::nullopt;
  const JobDefinition& definition = *job.definition;
  const auto refusal_of = [&](const text::JsonText& given) {
    return grant_refusal(catalogue.grants, definition.tenant, definition.steps[step].type,
                         given.view());
  };
  const bool is_of_message =
      definition.message || (definition.enclosure && definition.enclosure->message);
  auto refusal = refusal_of(args);
  return refusal && (is_of_message || !refusal_of(definition.steps[step].args)) ? refusal
                                                                                : std::nullopt;
}

bool is_turn_next(const StepState& step, const StepTypeSnapshot& type) {
  return type.is_function && step.phase != Phase::compensate && step.overtime != Overtime::check &&
         step.cleanup != CleanupStage::check;
}

/// A build that takes a step over may write where the recorded one only read (B7).
void withdraw_read_only(Entries& entries, const JobState& job, StepIndex step,
                        const StepType& build) {
  const StepTypeSnapshot& recorded = known_snapshot(job, step);
  if (!recorded.read_only || recorded.read_only == build.read_only) return;
  SnapshotCompleted entry{step, recorded};
  entry.snapshot.read_only.reset();
  entries.emplace_back(std::move(entry));
}

}  // namespace

Entries follow(const JobState& job, const Rulebook& rules, ConditionBudget& budget) {
  if (job.settled) return {};
  if (job.deferred) {
    if (Entries started = start_deferred(job); !started.empty()) return started;
  }
  Entries entries = evaluate_conditions(job, rules.now, budget);
  if (job.backward) adopt_compensations_of_bodies(entries, job, rules);
  if (job.is_forced) skip_cleanups(entries, job);
  if (entries.empty()) await_requests(entries, job, rules);
  if (entries.empty()) resolve_labels(entries, job, rules);
  if (!entries.empty()) return entries;
  complete_snapshots(entries, job, rules);
  for (const StepIndex step : job.progress.active) {
    release_by_build(entries, job, step, rules);
    if (auto probe = asked_first(job, step)) {
      entries.push_back(*std::move(probe));
    }
  }
  if (job.backward) {
    for (const StepIndex step : job.progress.to_undo) entries.push_back(begin_to_undo(job, step));
  }
  if (entries.empty() && job.backward && job.progress.open == 0) {
    if (!rules.simulates_waits) recall_abandoned_races(entries, job);
    wait_before_finally(entries, job, rules.now);
    if (!job.progress.active.empty()) return entries;
  }
  if (entries.empty() && is_multi_wait(*job.definition)) entries = advance_multi_wait(job, rules);
  if (entries.empty()) return finish(job);
  return entries;
}

bool has_untried_build(const JobState& job, StepIndex step, const Catalogue& catalogue) {
  const StepState& state = job.steps[step];
  // A step that has parked before its first call has no build on record.
  if (state.last_call == 0) {
    const StepType* next = pinned_build(job, step, catalogue);
    return (next != nullptr && next->is_of_workers()) ||
           build_for_arguments(job, step, catalogue) != nullptr;
  }
  // A replaced plugin would otherwise serve an instance with its old code for ever (I15).
  const bool is_new_request = is_request(*job.definition) && state.children.spawned_in_row == 0;
  const auto is_untried = [&](const StepType& type, bool withdrawn) {
    if (is_new_request && !type.is_of_workers() && !type.elsewhere &&
        &type != catalogue.find(type.name)) {
      return false;
    }
    return !withdrawn && type.pool != PoolState::vacant && type.module != state.module &&
           std::ranges::count(state.changed_in, type.module) == 0 &&
           fits_label(type, label_of(job, step)) &&
           may_run(type, known_snapshot(job, step), job.definition->pin);
  };
  return first_build(catalogue, job.definition->steps[step].type, is_untried) != nullptr;
}

bool may_yield(const JobState& job, StepIndex step, const Catalogue& catalogue) {
  const StepState& state = job.steps[step];
  return !has_yielded(state, state.module) && build_to_yield_to(job, step, catalogue) != nullptr;
}

const StepType* build_for(const JobState& job, StepIndex step, const Catalogue& catalogue) {
  if (is_run_by_host(job, step)) return &flow_type();
  const StepType* bound = bound_build(job, step, catalogue);
  return bound ? bound : pinned_build(job, step, catalogue);
}

Obstacle obstacle(const JobState& job, StepIndex step, const Catalogue& catalogue) {
  if (job.paused) return Obstacle::paused;
  if (job.gate && transaction_of(*job.definition) != step) return Obstacle::gate;
  if (awaits_skipped_bodies(job, step)) return Obstacle::bodies;
  if (lacks_label_choice(job, step, catalogue)) return Obstacle::type_missing;
  if (const StepType* build = build_for(job, step, catalogue)) {
    const bool is_barred_here = catalogue.has_other_hosts && build->is_of_workers() &&
                                (job.steps[step].ran_on || build->workers.has_failing_member()) &&
                                choose_pools(job, step, catalogue).here.empty();
    return build->elsewhere || is_barred_here ? Obstacle::elsewhere : Obstacle::none;
  }
  if (lacks_labelled_worker(job, step, catalogue)) return Obstacle::type_missing;
  const StepTypeSnapshot* recorded = snapshot(job, step);
  if (recorded && recorded->build) return Obstacle::build_missing;
  const StepType* loaded = catalogue.find(job.definition->steps[step].type);
  if (loaded == nullptr || recorded == nullptr) return Obstacle::type_missing;
  return loaded->pool == PoolState::vacant ? Obstacle::type_missing : Obstacle::version_unfit;
}

std::optional<text::JsonText> next_args(const JobState& job, StepIndex step,
                                        const Rulebook& rules) {
  if (!needs_resolving(job, step)) return args_of(job, step);
  const StepType* type = build_for(job, step, rules.catalogue);
  Resolution resolved = type != nullptr
                            ? first_call(job, step, *type, rules).args
                            : resolve_args(job, step, {}, rules.args_bytes_max, rules.now);
  auto* args = std::get_if<text::JsonText>(&resolved);
  return args != nullptr ? std::optional(std::move(*args)) : std::nullopt;
}

Entries start(const JobState& job, StepIndex step, const Rulebook& rules, const StepType* pool) {
  Entries entries;
  const StepState& state = job.steps[step];
  const StepType* type = pool != nullptr ? pool : build_for(job, step, rules.catalogue);
  if (needs_resolving(job, step)) {
    FirstCall call = first_call(job, step, *type, rules);
    if (std::holds_alternative<Error>(call.args)) {
      return without_arguments(job, step, std::move(call));
    }
    type = call.build;
    auto& args = std::get<text::JsonText>(call.args);
    if (args != args_of(job, step)) entries.push_back(ArgumentsResolved{step, std::move(args)});
  }
  const text::JsonText& given =
      entries.empty() ? args_of(job, step) : std::get<ArgumentsResolved>(entries.front()).args;
  if (auto refusal = late_grant_refusal(job, step, given, rules.catalogue)) {
    return {moved(job, step, Parked{ParkReason::bad_input, {refusal->code, refusal->message}})};
  }
  Rare<CallTimeouts> raised = raised_timeouts(job, step, *type);
  const Duration request_timeout =
      type->is_of_workers() && !type->connector
          ? Duration{}
          : request_timeout_of(job, step, given, rules.catalogue, raised);
  if (state.phase == Phase::execute) {
    withdraw_read_only(entries, job, step, *type);
    adopt_compensation(entries, job, step, *type, rules);
  }
  entries.push_back(CallStarted{.step = step,
                                .phase = state.phase,
                                .call = job.calls + 1,
                                .attempt = state.attempts + 1,
                                .calls = state.calls + 1,
                                .version = type->version,
                                .module = type->module,
                                .request_timeout = request_timeout,
                                .raised = std::move(raised)});
  return entries;
}

namespace {

void limit_time(CallRequest& request, const JobState& job, StepIndex step) {
  if (!is_awaited_request(job, step)) {
    if (!job.backward) request.deadline = deadline_of(job);
  } else if (request.timeout == Duration{}) {
    // No rollback stops this call, so it needs an end even if its connector hangs (C8).
    request.timeout = 2 * job.steps[step].request_timeout + std::chrono::minutes(1);
  }
}

}  // namespace

CallRequest request_of(const JobState& job, StepIndex step, Epoch epoch) {
  const JobDefinition& definition = *job.definition;
  const StepState& state = job.steps[step];
  const StepTypeSnapshot& type = known_snapshot(job, step);
  const std::optional<JobId> undone = undone_job(definition);
  const CallTimeouts timeouts = timeouts_of_call(job, step, state.raised);
  CallRequest request{.id = {job.id, state.last_call},
                      .epoch = epoch,
                      .tenant = definition.tenant,
                      .job_name = definition.name,
                      .step = definition.steps[step].id,
                      .step_index = step,
                      .type = definition.steps[step].type,
                      .version = type.version,
                      .module = state.module,
                      .phase = state.phase,
                      .attempt = state.attempts + 1,
                      .attempts_max = policy_of(type, state.phase).attempts_max,
                      .outcome_unknown = state.in_doubt,
                      .timeout = timeouts.timeout,
                      .heartbeat = timeouts.heartbeat,
                      .step_timeout = step_timeout_of(job, step),
                      .args = args_of(job, step),
                      .own_output = state.phase == Phase::execute ? text::JsonText{} : state.output,
                      .earlier_outputs = earlier_outputs(job, step),
                      .ended_waits = ended_waits_of(job, step),
                      .letter = letter_of(job, step),
                      .handles_letters = is_instance(job),
                      .has_children = state.children.spawned_in_row != 0 || undone,
                      .children_open = state.children.open,
                      // Only a call before this one can have left something.
                      .has_blobs = state.calls > 1 || state.phase != Phase::execute};
  limit_time(request, job, step);
  request.executed_in = undone;
  if (const auto& own = definition.enclosure) {
    request.outermost = own->outermost;
    request.is_typed = own->turn && own->turn->is_typed;
  }
  request.first_job = definition.first_id;
  request.definition = job.definition;
  request.key_root = key_root_of_step(definition, step);
  request.is_function = is_turn_next(state, type);
  if (request.is_function) {
    request.flow_job = job.definition;
    request.timeout = timeout_of_turn(job, request.timeout);
  }
  if (is_run_by_host(job, step)) {
    // What the step's own type needs, such as a timeout or a secret, is not for stepd.flow.
    request.type = flow_step_type;
    request.timeout = request.heartbeat = {};
    request.flow_job = job.definition;
    request.flow_branch = branch_of(job, step);
    request.cancels_function = awaits_cleanup(job, step);
    return request;
  }
  for (const Timeout& each : state.timeouts) request.timeouts.push_back(each.name);
  const auto is_own = [step](const SecretUse& use) { return use.step == step; };
  std::ranges::copy_if(definition.secrets, std::back_inserter(request.secrets), is_own);
  return request;
}

}  // namespace stepd::engine
