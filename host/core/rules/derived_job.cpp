#include "host/core/rules/derived_job.hpp"

#include <algorithm>
#include <iterator>
#include <set>
#include <span>
#include <string>
#include <utility>

#include "host/core/definition/step_snapshot.hpp"
#include "host/core/rules/admission_rules.hpp"
#include "host/core/rules/dtm_verbs.hpp"
#include "host/core/rules/request_id.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "model/function_instance.hpp"
#include "model/names.hpp"

namespace stepd::engine {
namespace {

/// What succeeded and stands: a plain step stands though its job has turned back.
bool is_kept(const StepState& step) {
  return std::holds_alternative<Succeeded>(step.condition) ||
         std::holds_alternative<Skipped>(step.condition);
}

bool is_left(const StepState& step) { return std::holds_alternative<Left>(step.condition); }

class Deriving {
 public:
  Deriving(const JobState& origin, const Verb& verb)
      : job_(origin), old_(*origin.definition), verb_(verb) {
    const auto kind = verb.kind == Verb::Kind::undo ? Origin::Kind::undo : Origin::Kind::rerun;
    made_.definition = old_;
    made_.definition.key.clear();
    // A body can only be undone, and then only a `compensate` reads outer values (G1).
    const auto has_compensate = [](const StepDefinition& step) { return bool{step.compensation}; };
    if (std::exchange(made_.definition.shares_values, false) &&
        std::ranges::none_of(old_.steps, has_compensate)) {
      made_.definition.args = {};
      made_.definition.scope = {};
    }
    // Whoever started the old one has its answer. What is left of that job's deadline bounds it no
    // more, and which part of its own was inherited is not known.
    if (made_.definition.parent) made_.definition.deadline.reset();
    if (made_.definition.enclosure) made_.definition.enclosure->times_out = false;
    made_.definition.parent.reset();
    made_.definition.admission = admission_of_derived(old_);
    made_.definition.submitter.clear();
    made_.definition.trace.reset();
    made_.definition.priority = origin.priority;
    made_.definition.origin = Origin{.kind = kind, .job = origin.id, .from = verb.step};
    made_.derivation = {
        .origin = origin.id, .kind = kind, .request_id = verb.request_id, .content = verb.content};
  }

  std::variant<DerivedJob, Refused> outcome() && {
    const auto used = job_.request_ids.find(verb_.request_id);
    if (used != job_.request_ids.end()) {
      if (old_.origin && used->second.verb == name_of(verb_.kind)) return refuse_own_maker();
      return request_taken(job_, used->second, verb_);
    }
    if (is_written_off(old_)) {
      return refuse(
          "was written off, and its steps are not known any more: do what is needed by hand, "
          "or submit the work with a new key",
          see());
    }
    if (is_instance(job_)) {
      return refuse(
          "is an instance of a message saga: replay its dead letters, or publish the messages "
          "again",
          {{"list_dead_letters"}});
    }
    if (is_request(old_)) {
      return refuse(
          "is a request to an instance, whose state has moved on; send a new request, or queue "
          "this one again with message replay if it has a dead letter",
          {{"list_dead_letters"}});
    }
    if (const std::string_view why = dtm_objection(job_, verb_); !why.empty()) {
      return refuse(std::string(why), see());
    }
    if (undone_job(old_)) return verb_.kind == Verb::Kind::undo ? refuse_undo() : go_on();
    if (verb_.kind == Verb::Kind::undo) return undo();
    const bool keeps_events = verb_.from_failure || prepared().resumed || verb_.kept;
    if (function_instance_of(old_) != nullptr && !old_.enclosure && !keeps_events) {
      return refuse(
          "is an instance, and a new run would wait for the events that it has used; resume it "
          "from its failure (job rerun --failed), or send the events again",
          see());
    }
    return rerun();
  }

 private:
  using Made = std::variant<DerivedJob, Refused>;

  Made rerun() {
    if (old_.enclosure) {  // its parent has handled or compensated it (F7)
      const std::string outermost = to_text(old_.enclosure->outermost);
      return refuse("runs a part of job " + outermost +
                        " and cannot be rerun alone; rerun that job from its failure (job rerun "
                        "--failed) or from a step (--from)",
                    {{"show_why", outermost}});
    }
    made_.derivation.newest_rerun_seen = verb_.newest_rerun_seen;
    if (verb_.replacement) use_replacement();
    made_.definition.has_stable_keys = may_run_functions(made_.definition);
    if (Rare<Admission>& admission = made_.definition.admission; admission || old_.is_own) {
      admission.ensure().place = place_of(job_);
    }
    const auto transaction = transaction_of(old_);
    if (transaction && !is_kept(job_.steps[*transaction])) {
      return refuse("was discarded: its transaction was not committed, so there is nothing to run",
                    see());
    }
    std::optional<StepIndex> from;
    if (!verb_.step.empty()) {
      from = verb_.kept ? verb_.kept->step : find_step(old_, verb_.step);
      if (!from) {
        return Refused{Refused::Why::not_found,
                       "job " + to_text(job_.id) + " has no step \"" + verb_.step + "\"", see()};
      }
      if (const auto missing = not_kept_before(*from)) return refuse_keeping(*missing);
    }
    if (from && from == transaction) {
      return refuse(
          "cannot be rerun from its transaction, which is committed once; rerun the whole job "
          "(--again), "
          "which repeats its effects");
    }
    link_to_message();
    const JobId first = old_.first_id != JobId{} ? old_.first_id : job_.id;
    made_.definition.first_id = prepared().resumed || from ? first : JobId{};
    // The previous release can read a job that has no use for this (D17). After a hand-over, the
    // first id is that of an earlier job than the origin (I21).
    made_.definition.reads_first_id = made_.definition.first_id != JobId{} &&
                                      !is_continuation(old_) &&
                                      encode(made_.definition).contains("job");
    begin(from);
    if (prepared().resumed) {
      resume(*prepared().resumed);
    } else if (from) {
      keep_all_but(running_again(*from));
      keep_operations();
    } else if (transaction) {
      take_over(*transaction, Effect::none);
    }
    if (!made_.definition.key_root.empty()) {
      JobDefinition later = made_.definition;
      later.key_root.clear();
      made_.derivation.later_definition = encode(later);
    }
    return std::move(made_);
  }

  /// A rerun replays its origin's delivery (M16), or takes over its instance (I4).
  void link_to_message() {
    std::optional<MessageLink>& message = made_.definition.message;
    const bool is_instance = message && message->is_function_instance;
    if (is_instance || (!can_reuse_keys(job_) && !prepared().keeps_keys)) {
      made_.definition.key_root.clear();
    }
    if (!message) return;
    made_.derivation.subscriber = message->subscriber;
    if (is_instance) {
      made_.derivation.instance = message->correlation;
    } else {
      message->replayed = true;
      made_.derivation.message_id = message->id;
    }
  }

  [[nodiscard]] const PreparedRerun& prepared() const {
    static const PreparedRerun nothing;
    return verb_.prepared && verb_.prepared->contains(job_.id) ? verb_.prepared->at(job_.id)
                                                               : nothing;
  }

  void resume(const Origin& origin) {
    made_.definition.key_root.clear();
    made_.definition.origin.emplace(origin).resumption->entries.clear();
    made_.derivation.newest_rerun_seen = JobId{};  // Any earlier rerun has taken over the work.
    made_.derivation.resumes = true;
    add_resumed_entries(made_.first_row, origin);
    // Only what an earlier rerun has kept from a successful job can still be undone.
    std::set<JobId> sources;
    for (const KeptStep& kept : origin.kept) {
      const StepTypeSnapshot* type = snapshot(job_, kept.step);
      if (kept.job != job_.id && type != nullptr && type->kind == StepKind::saga &&
          !lacks_undo(old_.steps[kept.step], args_of(job_, kept.step)))
        sources.insert(kept.job);
    }
    for (const ContinuedStep& step : origin.resumption->steps) {
      if (!step.operations) continue;
      sources.insert(step.operations->relies_on.begin(), step.operations->relies_on.end());
    }
    made_.derivation.relies_on.assign(sources.begin(), sources.end());
  }

  /// A compensation is given the key with which its step has run (A6).
  void keep_continued_keys() {
    if (!old_.origin || !old_.origin->resumption || !made_.definition.origin) return;
    Origin& origin = *made_.definition.origin;
    for (const ContinuedStep& step : old_.origin->resumption->steps) {
      if (step.key_root.empty()) continue;
      origin.resumption.ensure().steps.push_back({.step = step.step, .key_root = step.key_root});
    }
  }

  /// The job runs again, or is resumed, as another version of its workflow; its links stay (V4).
  void use_replacement() {
    JobDefinition& job = made_.definition;
    const JobDefinition& latest = *verb_.replacement;
    job.workflow = latest.workflow;
    job.args = latest.args;
    job.tags = latest.tags;
    if (job.runs_on.empty()) job.runs_on = latest.runs_on;
    job.steps = latest.steps;
    job.output = latest.output;
    job.secrets = latest.secrets;
    job.expressions = latest.expressions;
    job.escapes_insertions = latest.escapes_insertions;
    if (job.admission) job.admission->queue.clear();
    if (latest.admission) job.admission.ensure().queue = latest.admission->queue;
    if (latest.deadline) job.deadline = latest.deadline;
    if (!latest.expected_errors.empty()) job.expected_errors = latest.expected_errors;
  }

  Made undo() {
    if (is_cleanup(old_))
      return refuse("is a compensation or a finally, which is never undone", see());
    // Compensations publish with the message's correlation id, in a new chain (M4).
    if (made_.definition.message) made_.definition.message->chain = 0;
    if (job_.settled != SettledState::succeeded) {
      return refuse("did not succeed (it is " + std::string(name_of(*job_.settled)) +
                        "), and only a job that succeeded can be undone",
                    see());
    }
    for (StepIndex step = 0; step < job_.steps.size(); ++step) {
      const bool undoable = needs_compensation(job_, step);
      const bool has_passed = old_.steps[step].pivot && job_.steps[step].effect != Effect::none;
      if ((!has_passed || undoable) && !body_is_irreversible(job_, step)) continue;
      return refuse("cannot be undone: its point of no return, step \"" + old_.steps[step].id +
                    "\", has no compensation");
    }
    if (!has_anything_to_undo(job_)) {
      return refuse("has nothing to undo: no step of it with a compensation took effect", see());
    }
    made_.definition.deadline.reset();  // it bounds the way forward
    // Only control flow evaluates `job.files` anew in an undo (J19).
    if (old_.first_id == JobId{} && !old_.enclosure && uses_control_flow(old_)) {
      made_.definition.first_id = job_.id;
    }
    keep_continued_keys();
    begin(std::nullopt);
    for (StepIndex step = 0; step < job_.steps.size(); ++step) {
      take_over(step, job_.steps[step].effect);
    }
    return turned_back();
  }

  /// With an undo that failed, because something was left.
  Made go_on() {
    if (!verb_.step.empty()) {
      return Refused{Refused::Why::invalid,
                     "job " + to_text(job_.id) +
                         " is an undo job, whose order of steps is fixed: rerun the whole job"};
    }
    const JobId undone = *undone_job(old_);
    if (std::ranges::none_of(job_.steps, is_left)) {
      return refuse("undoes job " + to_text(undone) + " and has nothing left to undo", see());
    }
    Origin& origin = made_.definition.origin.emplace(old_.origin.value_or(Origin{}));
    origin.kept.clear();
    made_.derivation.kind = Origin::Kind::undo;
    made_.derivation.relies_on = {undone};
    made_.derivation.goes_on = true;
    begin(std::nullopt);
    for (StepIndex step = 0; step < job_.steps.size(); ++step) {
      const StepState& old = job_.steps[step];
      if (is_left(old)) {
        take_up_again(step);
        continue;
      }
      take_over(step, old.effect);
      if (!std::holds_alternative<Compensated>(old.condition)) continue;
      origin.kept.push_back({step, source_of(job_, step)});
    }
    return turned_back();
  }

  Made turned_back() {
    made_.first_row.push_back(TurnedBack{{Cause::Kind::undo, 0, {"undo", verb_.reason, {}}}});
    return std::move(made_);
  }

  /// As it stood before the undo began with it, but for what that one has found out and waited for.
  void take_up_again(StepIndex step) {
    const StepState& old = job_.steps[step];
    StepCondition before = Skipped{};
    if (old.effect == Effect::done) before = Succeeded{};
    take_over(step, old.effect, before);
    for (const EndedWait& wait : old.ended_waits) {
      if (wait.phase == Phase::compensate) made_.first_row.push_back(WaitEnded{step, wait});
    }
  }

  /// The types are those the old job ran with, also of steps whose plugin came later (J2).
  void begin(std::optional<StepIndex> from) {
    made_.first_row = {
        Submitted{}, OperatorActed{std::string(name_of(verb_.kind)), verb_.request_id, verb_.actor,
                                   verb_.reason, from, verb_.content}};
    if (verb_.replacement || prepared().resumed) return;
    take_over_types(made_.first_row, job_, made_.derivation.kind);
  }

  void take_over(StepIndex step, Effect effect) {
    take_over(step, effect, job_.steps[step].condition);
  }
  void take_over(StepIndex step, Effect effect, const StepCondition& condition) {
    const StepState& old = job_.steps[step];
    take_over_inputs(made_.first_row, job_, step);
    made_.first_row.push_back(
        StepMoved{.step = step,
                  .effect = effect,
                  .to = condition,
                  .output = old.output,
                  .unanswered = effect == Effect::none ? std::nullopt : old.unanswered});
    const bool to_undo = effect != Effect::none && old.bound_to != ModuleHash{};
    if (to_undo) made_.first_row.push_back(BuildBound{step, old.bound_to});
  }

  void keep_all_but(const std::vector<bool>& again) {
    Origin& origin = *made_.definition.origin;
    for (StepIndex step = 0; step < job_.steps.size(); ++step) {
      if (again[step]) continue;
      take_over(step, Effect::none);
      const JobId source = source_of(job_, step);
      origin.kept.push_back({step, source});
      auto& sources = made_.derivation.relies_on;
      if (std::ranges::find(sources, source) == sources.end()) sources.push_back(source);
    }
  }

  /// A kept function stands on the operations that it had kept itself (H12).
  void keep_operations() {
    if (!made_.definition.origin) return;
    Origin& origin = *made_.definition.origin;
    if (verb_.kept && verb_.kept->count != 0) origin.operations = verb_.kept;
    std::vector<JobId>& sources = made_.derivation.relies_on;
    const auto rely_on = [&sources](const KeptOperations& kept) {
      for (const JobId job : kept.relies_on) {
        if (std::ranges::find(sources, job) == sources.end()) sources.push_back(job);
      }
    };
    if (origin.operations) rely_on(*origin.operations);
    if (!old_.origin || !old_.origin->operations) return;
    const KeptOperations& earlier = *old_.origin->operations;
    if (std::ranges::count(origin.kept, earlier.step, &KeptStep::step) != 0) rely_on(earlier);
  }

  [[nodiscard]] std::optional<StepIndex> not_kept_before(StepIndex from) const {
    std::vector<bool> seen(job_.steps.size(), false);
    std::vector<StepIndex> to_look_at{from};
    while (!to_look_at.empty()) {
      const StepIndex step = to_look_at.back();
      to_look_at.pop_back();
      for (const StepIndex before : old_.steps[step].after) {
        if (seen[before]) continue;
        seen[before] = true;
        if (!is_kept(job_.steps[before])) return before;
        to_look_at.push_back(before);
      }
    }
    return std::nullopt;
  }

  [[nodiscard]] std::vector<bool> running_again(StepIndex from) const {
    std::vector<bool> again(job_.steps.size(), false);
    std::vector<StepIndex> to_look_at{from};
    for (StepIndex step = 0; step < job_.steps.size(); ++step) {
      if (!is_kept(job_.steps[step])) to_look_at.push_back(step);
    }
    while (!to_look_at.empty()) {
      const StepIndex step = to_look_at.back();
      to_look_at.pop_back();
      if (again[step]) continue;
      again[step] = true;
      for (const StepIndex next : successors_of(job_.progress, step)) to_look_at.push_back(next);
    }
    return again;
  }

  [[nodiscard]] Hints see() const { return {{"show_job", to_text(job_.id)}}; }
  [[nodiscard]] Refused refuse(const std::string& fact, Hints hints = {}) const {
    return {Refused::Why::wrong_state, "job " + to_text(job_.id) + " " + fact, std::move(hints)};
  }
  /// The request that has made this very job is asked of it, too: it would have its effect again.
  [[nodiscard]] Refused refuse_own_maker() const {
    return {Refused::Why::request_taken, "the request id \"" + verb_.request_id +
                                             "\" has made job " + to_text(job_.id) +
                                             " itself: give each request its own"};
  }
  [[nodiscard]] Refused refuse_undo() const {
    const std::string undone = to_text(*undone_job(old_));
    const bool left_some = std::ranges::any_of(job_.steps, is_left);
    return refuse(
        "undoes job " + undone + ", so it is not undone itself; " +
            (left_some ? "to undo what it left, rerun it" : "to do it again, rerun that one"),
        {left_some ? Hint{"rerun_job", to_text(job_.id)} : Hint{"rerun_job", undone, {"again"}}});
  }
  [[nodiscard]] Refused refuse_keeping(StepIndex step) const {
    const bool undone = std::holds_alternative<Compensated>(job_.steps[step].condition);
    return refuse(
        "cannot be rerun from step \"" + verb_.step + "\": step \"" + old_.steps[step].id +
        "\" comes before it and " +
        (undone
             ? "was undone"
             : "did not succeed (it is " + std::string(name_of(job_.steps[step].condition)) + ")") +
        "; rerun from that step, or rerun the whole job (--again), which repeats its effects");
  }

  const JobState& job_;
  const JobDefinition& old_;
  const Verb& verb_;
  DerivedJob made_;
};

}  // namespace

void take_over_types(Entries& entries, const JobState& job, Origin::Kind kind) {
  for (const auto& [step, type] : job.late_snapshots) {
    // Such a step has become plain by its success, which matters only to an undo (C10).
    const StepDefinition& definition = job.definition->steps[step];
    const bool has_become_plain = definition.snapshot && lacks_undo(definition, args_of(job, step));
    if (!has_become_plain || kind == Origin::Kind::undo)
      entries.emplace_back(SnapshotCompleted{step, type});
  }
}

void take_over_inputs(Entries& entries, const JobState& job, StepIndex step) {
  const StepState& old = job.steps[step];
  const StepDefinition& definition = job.definition->steps[step];
  if (old.choice) entries.emplace_back(ConditionEvaluated{step, *old.choice});
  if (!old.runs_on.empty()) entries.emplace_back(LabelResolved{step, old.runs_on});
  // Also where they equal what was sent: they are not worked out again for a compensation (J7).
  const bool was_resolved = definition.args_have_references || !definition.snapshot;
  if (was_resolved && old.last_call != 0) {
    entries.emplace_back(ArgumentsResolved{step, args_of(job, step)});
  } else if (!old.args.empty()) {
    entries.emplace_back(ArgumentsResolved{step, old.args});
  }
}

void add_resumed_entries(Entries& entries, const Origin& origin) {
  if (!origin.resumption) return;
  std::ranges::move(decode_entries(origin.resumption->entries), std::back_inserter(entries));
}

JobId source_of(const JobState& job, StepIndex step) {
  const std::optional<Origin>& origin = job.definition->origin;
  if (!origin) return job.id;
  const auto kept = std::ranges::find(origin->kept, step, &KeptStep::step);
  return kept == origin->kept.end() ? job.id : kept->job;
}

bool has_anything_to_undo(const JobState& job) {
  for (StepIndex step = 0; step < job.steps.size(); ++step) {
    if (needs_compensation(job, step)) return true;
  }
  return false;
}

std::variant<DerivedJob, Refused> derive(const JobState& origin, const Verb& verb) {
  return Deriving{origin, verb}.outcome();
}

}  // namespace stepd::engine
