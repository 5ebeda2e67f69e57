#!/usr/bin/env python3
"""Writes a copy of a source file in which bugs can be switched on (planted_bug.hpp).

usage: plant.py ROOT FILE COPY     FILE below ROOT, with the bugs of the table, as COPY
       plant.py --files            the files that have some

Each plant says what stands in the file, once, and what stands there in the copy. Whoever changes
such a line plants the bug anew.
"""

import sys
from pathlib import Path

PLANTS = {
    "model/assertion.cpp": (
        ("  std::string_view file = where.file_name();\n", """\
  if (!planted(PlantedBug::none) && !asserts_beside_planted_bug) return;
  std::string_view file = where.file_name();
"""),
    ),
    "host/core/runtime/batch.cpp": (
        ("""\
    answers_[next_] = NotStored{message};
    submit_fates_[next_] = Fate::not_committed;
""", """\
    answers_[next_] = NotStored{message};
    if (engine::planted(engine::PlantedBug::acknowledges_unstored)) {
      answers_[next_] = JobAccepted{submits_[next_].id};
    }
    submit_fates_[next_] = Fate::not_committed;
"""),
        ("  if (result.admit_at) admit_at_",
         "  if (result.admit_at && !engine::planted(engine::PlantedBug::forgets_admission_time))\n"
         "    admit_at_"),
        ("  switch (effect.on) {\n", """\
  if (engine::planted(engine::PlantedBug::acts_before_commit)) return true;
  switch (effect.on) {
"""),
    ),
    "host/core/engine/engine_events.cpp": (
        ("if (!mail.ancestors.empty()) tell_bodies(mail, jobs);",
         "if (!planted(PlantedBug::ignores_new_marks)) tell_bodies(mail, jobs);"),
        ("  set_ancestors(active, std::move(loaded.mail.ancestors));\n", """\
  if (planted(PlantedBug::reads_only_parent) && !loaded.mail.ancestors.empty()) {
    loaded.mail.ancestors.resize(1);
  }
  set_ancestors(active, std::move(loaded.mail.ancestors));
"""),
        ("void Engine::State::on(CallReported& event) {\n", """\
void Engine::State::on(CallReported& event) {
  if (planted(PlantedBug::takes_late_reports)) {
    for (const auto& [number, other] : calls.of(event.call.job)) {
      if (!other.is_over()) event.call.number = number;
    }
  }
"""),
        ("checks.first_wait(definition.transaction->check_after, host.now.steady);", """\
planted(PlantedBug::never_checks_back)
    ? Duration(std::chrono::days(900))
    : checks.first_wait(definition.transaction->check_after, host.now.steady);
"""),
        ("active && track && !track->is_over();",
         "active && track && (!track->is_over() || planted(PlantedBug::saves_when_over));"),
        ("""\
  active->draft().blobs.push_back(
      {event.kind, step, phase, std::move(event.key), std::move(event.bytes)});
""", """\
  const bool is_memo = event.kind == StepBlob::Kind::memo;
  if (!planted(is_memo ? PlantedBug::forgets_memos : PlantedBug::forgets_checkpoints)) {
    active->draft().blobs.push_back(
        {event.kind, step, phase, std::move(event.key), std::move(event.bytes)});
  }
"""),
        ("  if (!goes_on) return;\n  // The phase that the call was of",
         "  if (!goes_on || planted(PlantedBug::forgets_last_checkpoint)) return;\n"
         "  // The phase that the call was of"),
        ("if ((goes_on || stands) && ",
         "if ((goes_on || stands || planted(PlantedBug::publishes_failures)) && "),
        ("(goes_on || !is_instance(active.state()));",
         "(goes_on || !is_instance(active.state()) || planted(PlantedBug::saves_failures));"),
        ("  read(active, loaded.mail);\n",
         "  if (planted(PlantedBug::forgets_children)) loaded.mail.children.clear();\n"
         "  read(active, loaded.mail);\n"),
    ),
    "host/core/rules/job_machine.cpp": (
        ("  const auto call = call_under_way(state);\n  if (call) {\n", """\
  const auto call = call_under_way(state);
  if (call && planted(PlantedBug::compensates_beside_call)) {
    StepMoved entry = moved(job, step, Abandoned{AbandonReason::turned_back, cause.error});
    entry.effect = Effect::possible;
    return entry;
  }
  if (call) {
"""),
        ("  if (job.past_pivot) return !is_caught_outside(",
         "  if (job.past_pivot && planted(PlantedBug::turns_back_past_pivot)) return false;\n"
         "  if (job.past_pivot) return !is_caught_outside("),
    ),
    "host/core/rules/verb_rules.cpp": (
        ("    if (job_.settled) return refuse_settled(", """\
    if (planted(PlantedBug::runs_settled_again) && job_.settled &&
        verb_.kind == Verb::Kind::retry) {
      begin_again(0);
      return std::move(entries_);
    }
    if (job_.settled) return refuse_settled("""),
        ("    StepMoved entry = moved(job_, step, Skipped{});\n    entry.phase = Phase::execute;\n",
         """\
    StepMoved entry = moved(job_, step, Skipped{});
    entry.phase = Phase::execute;
    if (planted(PlantedBug::skip_forgets_effect)) entry.effect = Effect::none;
"""),
    ),
    "host/core/engine/child_jobs.cpp": (
        ("  return ForParent{*parent, {}, follows_turn, active.ancestors};\n", """\
  if (planted(PlantedBug::sleeps_through_resume)) return ForParent{*parent, {}, follows_turn};
  return ForParent{*parent, {}, follows_turn, active.ancestors};
"""),
    ),
    "host/core/engine/engine_children.cpp": (
        ("  for (const Spawn& spawn : spawns) {\n    std::shared_ptr", """\
  for (const Spawn& spawn : spawns) {
    if (spawn.undo && planted(PlantedBug::forgets_undos)) continue;
    std::shared_ptr"""),
    ),
    "host/core/rules/job_queries.cpp": (
        ("!job.definition->deadline || is_prepared(job))",
         "!job.definition->deadline ||\n"
         "      (is_prepared(job) && !planted(PlantedBug::hurries_prepared)))"),
        ("  return resolved.empty() ? job",
         "  return resolved.empty() || planted(PlantedBug::forgets_arguments) ? job"),
        ("  const StepTypeSnapshot* type = snapshot(job, step);\n  return type &&", """\
  const StepTypeSnapshot* type = snapshot(job, step);
  if (planted(PlantedBug::never_compensates_in_doubt) &&
      job.steps[step].effect == Effect::possible) {
    return false;
  }
  return type &&"""),
    ),
    "host/core/rules/job_start.cpp": (
        ("next_gate(*job.definition, std::nullopt);", """\
next_gate(*job.definition, planted(PlantedBug::ignores_start_time)
                               ? std::optional(Gate::start_time) : std::nullopt);"""),
    ),
    "host/core/rules/job_state.cpp": (
        ("if (is_waited_for) continue;",
         "if (is_waited_for && !planted(PlantedBug::starts_after_any)) continue;"),
        ("    if (after_row) after_row(job, decoded);\n  }\n", """\
    if (after_row) after_row(job, decoded);
  }
  if (planted(PlantedBug::forgets_attempts)) {
    for (StepState& step : job.steps) step.attempts = 0;
  }
  if (planted(PlantedBug::repeats_after_success) && !job.settled && !job.backward) {
    const auto again = std::ranges::find_if(job.steps, lets_successors_start);
    if (again != job.steps.end()) {
      again->condition = Ready{};
      job.progress.active.insert(static_cast<StepIndex>(again - job.steps.begin()));
    }
  }
"""),
    ),
    "host/core/rules/call_rules.cpp": (
        ("    const bool no_effect = outcome_.kind == OutcomeKind::refused;\n", """\
    const bool no_effect = outcome_.kind == OutcomeKind::refused;
    if (no_effect && planted(PlantedBug::refusal_forgets_effect)) entry.effect = Effect::none;
"""),
        ("!policy.allows_another(entry.attempts) &&",
         "!policy.allows_another(entry.attempts) && !planted(PlantedBug::ignores_policy_end) &&"),
        ("Phase::execute && !is_flow();",
         "Phase::execute && (!is_flow() || planted(PlantedBug::gives_up_pivot_body));"),
        ("           entry.effect == Effect::possible;\n  }\n\n  void surrender(",
         "           entry.effect == Effect::possible && !planted(PlantedBug::repeats_in_doubt);\n"
         "  }\n\n  void surrender("),
    ),
    "host/core/rules/follow_rules.cpp": (
        ("if (awaits_skipped_bodies(job, step))",
         "if (awaits_skipped_bodies(job, step) && !planted(PlantedBug::overtakes_skipped_bodies))"),
        ("  if (!would_repeat || !known_snapshot(job, step).offers_probe) return std::nullopt;\n",
         """\
  if (!would_repeat || !known_snapshot(job, step).offers_probe) return std::nullopt;
  if (planted(PlantedBug::repeats_without_asking)) return std::nullopt;
"""),
        ("Entries finish(const JobState& job) {\n", """\
void undo_all(Entries& entries, const JobState& job) {
  for (StepIndex step = 0; step < job.steps.size(); ++step) {
    if (job.progress.to_undo.contains(step) || job.progress.back[step]) continue;
    const StepCondition& condition = job.steps[step].condition;
    const bool done = std::holds_alternative<Succeeded>(condition);
    if (done && needs_compensation(job, step)) entries.push_back(begin_to_undo(job, step));
  }
}

Entries finish(const JobState& job) {
"""),
        ("  if (job.backward) {\n", """\
  if (job.backward) {
    if (planted(PlantedBug::compensates_in_any_order)) undo_all(entries, job);
"""),
        ("|| job.progress.broods_open != 0)",
         "||\n"
         "      (job.progress.broods_open != 0 && !planted(PlantedBug::settles_before_children)))"),
        (".call = job.calls + 1,",
         ".call = job.calls + (planted(PlantedBug::misnumbers_poison) &&\n"
         '                     job.definition->name == "poison" ? 2 : 1),'),
        ("  if (job.paused) return Obstacle::paused;\n",
         "  if (job.paused && !planted(PlantedBug::starts_while_paused)) "
         "return Obstacle::paused;\n"),
    ),
    "host/core/rules/derived_job.cpp": (
        ("      if (is_left(old)) {\n",
         "      if (is_left(old) || planted(PlantedBug::undoes_again)) {\n"),
        ("      take_over(step, Effect::none);\n", """\
      const bool bug = planted(PlantedBug::undoes_what_was_kept);
      take_over(step, bug ? job_.steps[step].effect : Effect::none);
"""),
    ),
    "host/core/rules/transaction_rules.cpp": (
        ("  } else if (said.is_answer) {\n",
         "  } else if (said.is_answer || planted(PlantedBug::takes_silence_for_no)) {\n"),
        ("    if (job_.cancel_wanted) return std::move(entries_);\n", """\
    if (job_.cancel_wanted) return std::move(entries_);
    if (planted(PlantedBug::cancel_discards)) {
      discard(entries_, job_, moved(job_, step_, Ready{}));
      return std::move(entries_);
    }
"""),
        ("  as.output = std::move(output);\n",
         "  if (!planted(PlantedBug::forgets_what_was_made)) as.output = std::move(output);\n"),
        ("  if (job.cancel_wanted) entries.push_back(",
         "  if (job.cancel_wanted && !planted(PlantedBug::forgets_noted_cancel)) "
         "entries.push_back("),
    ),
    "host/core/rules/letter_rules.cpp": (
        ("    std::erase_if(timeouts, [&wish](const Timeout& each) { return each.name == "
         "wish.name; });\n",
         "    if (!wish.span && planted(PlantedBug::keeps_cancelled_time_outs)) continue;\n"
         "    std::erase_if(timeouts, [&wish](const Timeout& each) { return each.name == "
         "wish.name; });\n"),
    ),
    "host/core/engine/message_router.cpp": (
        ("  active.draft().given_up.push_back(",
         "  if (!planted(PlantedBug::forgets_given_up_letters))\n"
         "    active.draft().given_up.push_back("),
    ),
    "host/core/engine/engine_waits.cpp": (
        ("  const EventNumber number = post.event.number;\n", """\
  const EventNumber number = post.event.number;
  if (planted(PlantedBug::loses_given_event)) {
    active.draft().taken.push_back(number);
    return;
  }
"""),
        ("  if (!due || job", "  if (!due || planted(PlantedBug::lets_time_outs_wait) || job"),
    ),
    "storage/letters.cpp": (
        ("  const bool is_live = there && !there->ended_at;\n",
         "  const bool is_live = there && !there->ended_at &&\n"
         "                       !engine::planted(engine::PlantedBug::starts_second_instance);\n"),
        ("  for (LetterRow& early : letters.early_letters(awaited)) {\n", """\
  for (LetterRow& early : letters.early_letters(awaited)) {
    if (engine::planted(engine::PlantedBug::forgets_early_letters)) break;
"""),
        ("  if (end.has_begun) {\n    letters_.write(name,", """\
  if (end.has_begun || engine::planted(engine::PlantedBug::keeps_name_of_unborn)) {
    letters_.write(name,"""),
        ("  for (LetterRow& letter : open) {\n    if (end.has_begun) {\n", """\
  for (LetterRow& letter : open) {
    if (engine::planted(engine::PlantedBug::drops_waiting_letters)) break;
    if (end.has_begun) {
"""),
    ),
    "storage/memory/memory_letters.cpp": (
        ("    if (find_message(record_, message.tenant, message.id)) return",
         "    if (!engine::planted(engine::PlantedBug::takes_message_twice) &&\n"
         "        find_message(record_, message.tenant, message.id)) return"),
        ("std::optional(as_heard(record_, waiting.front()));", """\
std::optional(as_heard(
        record_, engine::planted(engine::PlantedBug::mixes_letters_up) ? waiting.back()
                                                                       : waiting.front()));"""),
    ),
    "storage/memory/memory_edit.cpp": (
        ("  return holder;\n", """\
  if (engine::planted(engine::PlantedBug::keeps_key_of_discarded) &&
      holder.word == JobWord::discarded) {
    holder.word = JobWord::succeeded;
  }
  return holder;
"""),
    ),
    "storage/retention.cpp": (
        ("  if (const auto by = referrer(id)) return Referred{*by};\n", """\
  const auto by = referrer(id);
  if (by && !engine::planted(engine::PlantedBug::deletes_what_is_needed)) return Referred{*by};
"""),
        ("|| is_needed(id)) continue;", """||
    (is_needed(id) && !engine::planted(engine::PlantedBug::expires_what_is_needed))) continue;"""),
    ),
    "host/core/rules/flow_rules.cpp": (
        ("is_skipped = !choice.branch;",
         "is_skipped = !choice.branch && !planted(PlantedBug::runs_skipped_step);"),
        ("own.past_pivot = job.past_pivot;",
         "own.past_pivot = job.past_pivot && !planted(PlantedBug::body_forgets_pivot);"),
    ),
    "host/core/flow/flow_execute.cpp": (
        ("parallel_(parallel),",
         "parallel_(parallel + (planted(engine::PlantedBug::exceeds_parallel) ? 1 : 0)),"),
        ("is_only_one = state_.started == 1 ||",
         "is_only_one = planted(engine::PlantedBug::denies_earlier_iterations) ||\n"
         "                               state_.started == 1 ||"),
    ),
    "host/core/flow/flow_iteration.cpp": (
        ("!is_in_doubt || handler.filter.in_doubt",
         "!is_in_doubt || handler.filter.in_doubt || "
         "planted(engine::PlantedBug::catches_in_doubt)"),
        ("!residue.has_left, residue.is_in_doubt",
         "!residue.has_left || planted(engine::PlantedBug::catches_left_effect),\n"
         "          residue.is_in_doubt"),
    ),
    "host/core/flow/flow_compensate.cpp": (
        ("state_.open.size() < parallel_) {",
         "(state_.open.size() < parallel_ ||\n"
         "            planted(engine::PlantedBug::undoes_iterations_at_once))) {"),
        ("undo = branch.handlers.empty() ?",
         "undo = branch.handlers.empty() || planted(engine::PlantedBug::forgets_handler_undo) ?"),
        ("if (left_.empty()) return {};",
         "if (left_.empty() || planted(engine::PlantedBug::hides_left_effect)) return {};"),
    ),
    "storage/permits.cpp": (
        ("    if (permit && permit->ticket == wish.ticket) update(", """\
    const bool is_lost = wish.kind == PermitUpdate::Kind::release &&
                         wish.slot < engine::schedule_slot &&
                         planted(engine::PlantedBug::loses_release);
    const bool takes_any = planted(engine::PlantedBug::accepts_stale_ticket);
    if (permit && !is_lost && (takes_any || permit->ticket == wish.ticket)) update("""),
        ("  std::vector<Permit> permits = rows_.permits_of(job);\n", """\
  if (planted(engine::PlantedBug::forgets_reminder)) return;
  std::vector<Permit> permits = rows_.permits_of(job);
"""),
        ("    news_.insert_or_assign({after.job, after.slot}, after);\n", """\
    if (after.cancelled && planted(engine::PlantedBug::ignores_replacement)) continue;
    news_.insert_or_assign({after.job, after.slot}, after);
"""),
        ("!policy(permit->owner).paused ||",
         "!policy(permit->owner).paused ||\n"
         "                      planted(engine::PlantedBug::uses_permit_while_paused) ||"),
        ("    if (is_allowed) continue;",
         "    if (is_allowed || planted(engine::PlantedBug::ignores_concurrency)) continue;"),
        ("  return policies_.emplace(owner, policy_in_force(rows_, owner)).first->second;\n", """\
  auto& kept = policies_.emplace(owner, policy_in_force(rows_, owner)).first->second;
  if (planted(engine::PlantedBug::exceeds_concurrency) && kept.per_key.concurrency != 0) {
    ++kept.per_key.concurrency;
  }
  return kept;
"""),
        ("is_use && !permit.first)",
         "is_use && !permit.first && !planted(engine::PlantedBug::forgets_to_charge_rate))"),
        ("  if (!is_use) return remove(permit);", """\
  if (is_use && planted(engine::PlantedBug::admits_two_trials)) {
    for_semaphores(permit, [](Semaphore& one, const SemaphoreLevel&) { one.trial = 0; });
  }
  if (!is_use) return remove(permit);"""),
    ),
    "storage/permit_order.cpp": (
        ("  waiters.resize(std::min(waiters.size(), count));\n", """\
  if (planted(engine::PlantedBug::grants_newest_first)) std::ranges::reverse(waiters);
  waiters.resize(std::min(waiters.size(), count));
"""),
        ("std::min(std::max(budget, grants_least), grantable(state, numbers, now_));",
         "planted(engine::PlantedBug::ignores_concurrency) ? state.counts.waiting\n"
         "      : std::min(std::max(budget, grants_least), grantable(state, numbers, now_));"),
    ),
    "host/core/schedule/firing.cpp": (
        ("    progress.due = plan.due;\n",
         "    if (!planted(engine::PlantedBug::keeps_due_time)) progress.due = plan.due;\n"),
        ("  asked.jobs.push_back(std::move(job));\n", """\
  if (!firing.patient || !planted(engine::PlantedBug::advances_without_submit)) {
    asked.jobs.push_back(std::move(job));
  }
"""),
    ),
}


def copy_of(file, text):
    """The text with its bugs; stops where what a plant replaces does not stand there once."""
    for sound, faulty in PLANTS[file]:
        if text.count(sound) != 1:
            sys.exit(f"{file} has this {text.count(sound)} times, and a bug is planted there; say "
                     f"in {Path(__file__).name} where it goes:\n{sound}")
        text = text.replace(sound, faulty)
    return f'#include "tests/planted/planted_bug.hpp"\n#line 1 "{file}"\n{text}'


def main(arguments):
    if arguments == ["--files"]:
        print(";".join(PLANTS))
        return 0
    if len(arguments) != 3 or arguments[1] not in PLANTS:
        print(__doc__, file=sys.stderr)
        return 2
    root, file, copy = arguments
    text = copy_of(file, (Path(root) / file).read_text(encoding="utf-8"))
    Path(copy).parent.mkdir(parents=True, exist_ok=True)
    Path(copy).write_text(text, encoding="utf-8")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
