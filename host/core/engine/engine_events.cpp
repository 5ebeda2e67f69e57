#include <algorithm>

#include "host/core/engine/bodies.hpp"
#include "host/core/engine/engine_state.hpp"
#include "host/core/engine/instance_jobs.hpp"
#include "host/core/engine/job_ids.hpp"
#include "host/core/engine/job_traces.hpp"
#include "host/core/engine/spare_slots.hpp"
#include "host/core/engine/verb_answers.hpp"
#include "host/core/rules/derived_job.hpp"
#include "host/core/rules/label_rules.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/sick_workers.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "host/core/rules/why.hpp"
#include "model/built_in_operation.hpp"
#include "model/cause_digest.hpp"
#include "model/codec.hpp"
#include "model/tags.hpp"

namespace stepd::engine {
namespace {

/// A step whose record was refused is parked beside its call: what it did is not stated before that
/// is over (O3). Whoever asks before the call's report is taken has asked while it went on.
std::optional<Refused> refused_beside_call(std::span<const CallTable::Call> calls,
                                           const JobState& job, const Verb& verb) {
  if (verb.kind != Verb::Kind::skip && verb.kind != Verb::Kind::resolve) return std::nullopt;
  for (const CallTable::Call& call : calls) {
    const StepIndex step = call.track.step;
    const bool is_meant = job.definition->steps[step].id == verb.step &&
                          std::holds_alternative<Parked>(job.steps[step].condition);
    if (call.track.reported || !is_meant) continue;
    return Refused{Refused::Why::wrong_state,
                   "step \"" + verb.step + "\" of job " + to_text(job.id) +
                       " is in the middle of a call, which has been asked to stop; wait until the "
                       "call returns",
                   {{"show_why", to_text(job.id)}}};
  }
  return std::nullopt;
}

/// Whether the job still has the place in `CheckPace` that it got when it was prepared (P4).
bool awaits_first_check(const JobState& job) {
  const auto step = is_prepared(job) ? transaction_of(*job.definition) : std::nullopt;
  return step && std::holds_alternative<Suspended>(job.steps[*step].condition);
}

/// A running call may start jobs with a checkpoint whenever its success could start them (W3).
bool may_start_jobs(const JobState& job, const CallTrack& call) {
  return is_in_call(job.steps[call.step]) && goes_on_with(job, call.step, Outcome{});
}

void keep_checkpoint(ActiveJob& active, const Entry& entry, const std::string& bytes) {
  const auto* moved = std::get_if<StepMoved>(&entry);
  // A call to an instance also counts its failed requests there (I13).
  const bool goes_on = moved && (std::holds_alternative<Suspended>(moved->to) ||
                                 std::holds_alternative<Succeeded>(moved->to) ||
                                 calls_instance(*active.state().definition));
  if (!goes_on) return;
  // The phase that the call was of; a probe that succeeds moves its step on.
  const Phase phase = active.state().steps[moved->step].phase;
  active.draft().blobs.push_back({StepBlob::Kind::checkpoint, moved->step, phase, {}, bytes});
}

}  // namespace

void Engine::State::on(Submission& event) {
  if (event.key) {
    for (Duration* kept : {&event.key->kept_after_success, &event.key->kept_otherwise}) {
      if (*kept != Duration::max()) *kept = host.now.wall - host.leaps.ago(*kept, host.now.wall);
    }
  }
  Acceptance accepted{.submission = std::move(event)};
  const JobDefinition& definition = *accepted.submission.definition;
  if (const auto step = transaction_of(definition); step && definition.transaction) {
    const Duration span = checks.first_wait(definition.transaction->check_after, host.now.steady);
    accepted.first_check = Due{host.now.wall + span, span};
    const Wait until_checked{.due = accepted.first_check};
    accepted.first_row.push_back(StepMoved{.step = *step, .to = Suspended{until_checked}});
  }
  accept(std::move(accepted));
}

void Engine::State::on(VerbRequested& event) {
  ActiveJob* active = jobs.find(event.job);
  if (!active || active->leaving) {
    defer(event.job, std::move(event));
    return;
  }
  answer(*active, event);
}

void Engine::State::on(CallReported& event) {
  CallTrack* track = calls.find(event.call);
  if (!track || track->is_over()) return;
  const bool has_worker_slot = track->worker_slot.type != nullptr;
  if (event.detachment) {
    if (!has_worker_slot) return;
    free_slot(event.call, *track, true);
    return detached_calls.detach(event, *track);
  }
  if (has_worker_slot) workers.measure(track->worker_slot, event, host.now.steady);
  const bool ran_here = !track->is_on_worker();
  if (track->cores != nullptr) cores.measure(*track->cores, event);
  free_slot(event.call, *track, event.outcome.kind == OutcomeKind::succeeded);
  track->state = FinishedCall{};
  if (ran_here && !track->quick && !track->adds_slot)
    window.note_slow_call_ended(event.took, host.now.steady);
  calls.end_hold_if_over(event.call.job);
  ActiveJob* active = jobs.find(event.call.job);
  if (track->start == CallStart::unrecorded) {
    calls.erase(event.call);
    if (active && !active->leaving) jobs.touch(*active);
    return;
  }
  if (!active) {
    defer(event.call.job, std::move(event));
    return;
  }
  jobs.touch(*active);
  // A last call that has published the rest of a batch needs another, which confirms it.
  if (active->source == SourceState::closed && !event.outcome.messages.empty())
    active->source = SourceState::open;
  if (active->size.bytes() + event.outcome.output.view().size() > place_bytes)
    active->may_be_evicted = true;
  // The quick lane returns the calls of a type that blocks its threads, and the type becomes slow.
  if (ran_here && (track->quick || event.outcome.kind != OutcomeKind::not_started)) {
    lanes.measured(called_type(active->state(), track->step), event.took);
  }
  report(*active, std::move(event));
}

void Engine::State::on(CallOverran& event) {
  if (ActiveJob* active = jobs.find(event.call.job)) {
    take(*active, CallTooLong{event.call.number, event.silent, event.is_stuck});
  }
}

void Engine::State::on(BlobOffered& event) {
  ActiveJob* active = jobs.find(event.call.job);
  const CallTrack* track = calls.find(event.call);
  const bool is_alive = active && track && !track->is_over();
  const bool sends = !event.spawns.empty() || !event.messages.empty();
  if (!is_alive || (sends && !may_start_jobs(active->state(), *track))) {
    output.effects.push_back({.action = AnswerBlob{event.call, event.reply, BlobStatus::fenced}});
    return;
  }
  // The call's own phase: its step may have been given up beside it.
  const StepIndex step = track->step;
  const Phase phase = track->phase;
  if (!event.spawns.empty()) {
    const auto count = static_cast<std::uint32_t>(event.spawns.size());
    active->write({ChildrenSpawned{.step = step, .count = count}}, host.now.wall);
    spawn(*active, step, event.spawns);
  }
  if (!event.messages.empty()) {
    messages.publish(*active, step,
                     {.kind = OutcomeKind::suspended, .messages = std::move(event.messages)});
  }
  active->draft().blobs.push_back(
      {event.kind, step, phase, std::move(event.key), std::move(event.bytes)});
  active->draft().effects.push_back(AnswerBlob{event.call, event.reply, BlobStatus::stored});
  jobs.touch(*active);
}

void Engine::State::on(JobLoaded& event) {
  raise_fencing_token(event.fencing_token);
  if (!loads.end_load(event.id) || event.is_postponed) return loads.load(event.id);
  const bool exists = event.job.has_value();
  std::optional<LoadedJob> unread;
  if (event.job && !quarantine.gives_up_recording(*event.job))
    unread = take_in(std::move(*event.job));
  ActiveJob* active = jobs.find(event.id);
  if (active != nullptr) active->may_be_evicted = true;
  // It came back and is on its way out again: what waits for it waits for that, too.
  if (active && active->leaving) return;
  std::vector<Event> waiting = loads.take_deferred(event.id);
  if (!active) settle_doubts(event.id, 0);
  // Before reports come again: the one that cannot be kept would only be refused once more.
  if (quarantine.take_refusal(event.id) && active) park_refused(*active);
  for (Event& each : waiting) {
    if (auto* verb = std::get_if<VerbRequested>(&each)) {
      if (active) {
        answer(*active, *verb);
      } else if (unread) {
        answer_for_unreadable(*unread, *verb);
        active = jobs.find(event.id);
      } else {
        Verdict verdict = exists ? unreadable(event.id) : not_found(event.id);
        if (event.held_elsewhere) verdict = Refused{Refused::Why::held_elsewhere};
        output.answer(verb->reply, verdict);
      }
    } else if (const auto* named = std::get_if<CallNamed>(&each)) {
      adopt(active, *named, event.held_elsewhere);
    } else if (auto* reported = std::get_if<CallReported>(&each)) {
      if (active) {
        report(*active, std::move(*reported));
      } else {
        calls.erase(reported->call);
      }
    }
  }
}

void Engine::State::on(EventSent& event) {
  if (event.by) {
    const CallTrack* track = calls.find(*event.by);
    if (!track || track->is_over()) {
      output.effects.push_back({.action = AnswerEvent{event.reply, std::nullopt, {}}});
      return;
    }
    event.event.by = event.by->job;
    const ActiveJob* sender = jobs.find(event.by->job);
    event.event.is_of_dtm = sender != nullptr && sender->state().definition->dtm != DtmType::none;
  }
  event.event.at = host.now.wall;
  event.event.since = host.leaps.ago(host.settings.events_kept, host.now.wall);
  output.post(event.reply, std::move(event.event));
}

void Engine::State::on(ImportAsked& event) {
  for (const ImportedJob& job : event.jobs) ids.pass(job.id);
  output.post(event.reply, JobImport{std::move(event.jobs), host.now.wall});
}

void Engine::State::on(InstanceEdited& event) {
  if (auto* write = std::get_if<StateWrite>(&event.edit)) write->at = host.now.wall;
  std::visit([&](auto& edit) { output.post(event.reply, std::move(edit)); }, event.edit);
}

/// The jobs stay on disk and are claimed like any other, because the store may leave them out (S1).
void Engine::State::on(FiringAsked& event) {
  ScheduleFiring firing{std::move(event.schedule), std::move(event.progress)};
  firing.jobs.reserve(event.jobs.size());
  for (FiringAsked::Job& job : event.jobs) {
    job.definition.key_root = root_of_firing(host.settings.lineage.value, job.definition.key_root);
    const auto definition = std::make_shared<const JobDefinition>(std::move(job.definition));
    Acceptance accepted{.submission = {.definition = definition,
                                       .encoded = encode(*definition),
                                       .key = std::move(job.key)}};
    std::string first_row = encode(accepted.first_row);
    firing.jobs.push_back(
        new_job(next_job_id(ids, host.now.wall, host.settings.session_token), std::move(accepted),
                std::move(first_row),
                {.word = JobWord::queued, .due = host.now.wall, .priority = definition->priority},
                host.now.wall));
    admissions.hold_at_gate(firing.jobs.back(), *definition);
  }
  output.post(event.reply, std::move(firing));
}

void Engine::State::on(TrialAsked& event) {
  output.post(event.reply,
              AdmissionsDue{.now = host.now.wall, .breakers = std::move(event.breakers)});
}

void Engine::State::on(MessageSent& event) { messages.send(event); }

void Engine::State::on(LetterAsked& event) { messages.replay(event); }

/// A job that is not here, or is leaving, finds it with its record (E6).
void Engine::State::on(Mail& mail) {
  if (!mail.ancestors.empty()) tell_bodies(mail, jobs);
  ActiveJob* active = jobs.find(mail.job);
  if (active && !active->leaving) read(*active, mail);
}

void Engine::State::read(ActiveJob& active, Mail& mail) {
  give(active, std::move(mail.posts));
  for (const ChildCounts& counts : mail.children) take(active, ChildrenCame{counts});
  if (mail.parent_turned_back) take(active, ParentTurnedBack{});
  if (mail.discarded) take(active, ParentTurnedBack{.is_discarded = true});
  for (const Permit& news : mail.permits) hear_of_permit(active, news);
}

void Engine::State::accept(Acceptance accepted) {
  const JobId id = next_job_id(ids, host.now.wall, host.settings.session_token);
  // One that a message has made may end as it begins, which is to be told of with a change.
  const JobDefinition& definition = *accepted.submission.definition;
  const bool is_of_message = definition.message.has_value();
  const bool is_to_wait = accepted.first_check && !window.is_nearly_empty();
  const bool has_gate = definition.admission && !accepted.first_check;
  const bool is_for_others = host.draining || (host.settings.shares_work &&
                                               window.room_beside_others(host.now.steady) == 0);
  // The first row of a rerun or an undo sets states that the assertions allow no decision to set,
  // and the store may refuse the job. After a failed assertion, a job that a client submits again
  // must be on disk to be quarantined (D8).
  const bool is_stored_first = accepted.derivation || !host.settings.suspects.empty();
  const WorkerSlots::Type* first_type = worker_steps.first_type(accepted);
  const bool has_backlog = first_type != nullptr ? first_type->is_behind : window.is_behind();
  const bool must_queue = (!window.has_room(1) || has_backlog || is_for_others) &&
                          !fits_spare_slots(definition, window, lanes, host);
  if (must_queue || host.ending || is_of_message || is_to_wait || is_stored_first ||
      quotas.must_wait(definition)) {
    submit_unclaimed(id, std::move(accepted));
    return;
  }
  if (has_gate) {
    std::shared_ptr<const JobDefinition> kept = accepted.submission.definition;
    submit_unclaimed(id, std::move(accepted));
    return admissions.start_in_free_queue(output.submits.back(), std::move(kept), output.batch);
  }
  ActiveJob& active = jobs.add(fresh(id, accepted.submission.definition),
                               {definition, accepted.submission.encoded.size()});
  window.note_accepted();
  active.first_batch = output.batch;
  active.write(std::exchange(accepted.first_row, {}), host.now.wall);
  active.acceptance = std::move(accepted);
  jobs.touch(active);
}

void Engine::State::submit_unclaimed(JobId id, Acceptance accepted) {
  JobHead head{.word = JobWord::queued, .due = host.now.wall};
  head.priority = accepted.submission.definition->priority;
  const bool is_to_wait = accepted.first_check.has_value();
  if (is_to_wait) {
    head.word = JobWord::prepared;
    head.wait = accepted.first_check->span;
    head.due = accepted.first_check->at;
  } else if (accepted.derivation) {
    JobState state = fresh(id, accepted.submission.definition);
    apply(state, JournalRow{1, host.now.wall, accepted.first_row});
    // A job that is `waiting` would not stay due if the clock were set back (T1).
    if (const JobWord word = word_of(state); word != JobWord::waiting) head.word = word;
  } else if (worker_steps.first_type(accepted) != nullptr) {
    head.word = JobWord::waiting;
    head.due.reset();
    head.needs = first_backlog_key(*accepted.submission.definition);
  }
  const auto due = head.due;
  const std::size_t item = output.submits.size();
  output.effects.push_back({CommitEffect::On::submit, item, answer_to(accepted, item)});
  std::string first_row = encode(accepted.first_row);
  const std::shared_ptr<const JobDefinition> definition = accepted.submission.definition;
  output.submits.push_back(
      new_job(id, std::move(accepted), std::move(first_row), std::move(head), host.now.wall));
  if (is_to_wait) return window.note_due(due, host.now);
  if (!due) return worker_steps.note_backlogs(output.submits.back().head);
  if (admissions.hold_at_gate(output.submits.back(), *definition)) return;
  if (messages.hold_in_order(output.submits.back(), *definition)) return;
  if (!quotas.must_wait(*definition)) return window.note_backlog(definition->tenant);
  quotas.hold(output.submits.back(), *definition);
}

Decision Engine::State::take(ActiveJob& active, const JobEvent& event) {
  Decision decision = decide(active.state(), event, host.rulebook());
  if (auto* entries = std::get_if<Entries>(&decision)) {
    messages.heed_letters(active, *entries);
    add_spans(active, *entries, host);
    active.write(std::move(*entries), host.now.wall);
    jobs.touch(active);
  }
  return decision;
}

void Engine::State::report(ActiveJob& active, CallReported&& reported) {
  take_report(active, reported);
  reported_now.push_back(reported.call);
  CallTrack* track = calls.find(reported.call);
  if (track) track->reported = std::make_unique<CallReported>(std::move(reported));
  for (const VerbRequested& verb : std::exchange(active.after_flow_call, {})) answer(active, verb);
}

/// With what the call wants started and kept together with its outcome (W3).
void Engine::State::take_report(ActiveJob& active, const CallReported& reported) {
  const Outcome& outcome = reported.outcome;
  Decision decision = end_call(active.state(), reported.call.number, outcome, host.rulebook());
  auto* entries = std::get_if<Entries>(&decision);
  if (!entries) return;
  jobs.touch(active);
  std::optional<StepIndex> spawning;
  bool goes_on = true;
  bool is_void_turn = false;  // A function's checkpoint would count operations that do not start.
  for (const Entry& entry : *entries) {
    if (const auto* ended = std::get_if<CallEnded>(&entry)) {
      goes_on = goes_on_with(active.state(), ended->step, outcome);
      is_void_turn = !goes_on && is_function(active.state(), ended->step);
      // A function's commit and replies outlast its permanent failure, but not a rollback that has
      // begun before its return (H15). A resume keeps a hand-over, so that has them anyway (I21).
      const bool has_failed = is_void_turn && (outcome.kind == OutcomeKind::failed ||
                                               outcome.kind == OutcomeKind::refused ||
                                               (outcome.flow && outcome.flow->ends_cleanup));
      const bool stands =
          has_failed || (is_void_turn && ended->outcome == OutcomeKind::succeeded &&
                         is_hand_over(*active.state().definition, outcome.output.view()));
      if ((goes_on || stands) && !outcome.messages.empty())
        messages.publish(active, ended->step, outcome);
      if (stands && outcome.checkpoint) {
        active.draft().blobs.push_back({.step = ended->step, .bytes = *outcome.checkpoint});
      }
      if (outcome.flow) take_flow_outcome(active, ended->step, outcome, goes_on);
    }
    if (const auto* spawned = std::get_if<ChildrenSpawned>(&entry)) spawning = spawned->step;
    // An instance goes on, too, where its call has failed for good; its state stays as it was.
    const bool saves = outcome.checkpoint && (goes_on || !is_instance(active.state()));
    if (saves && !is_void_turn) keep_checkpoint(active, entry, *outcome.checkpoint);
  }
  if (goes_on && outcome.checkpoint && is_instance(active.state())) {
    messages.note_observed(active, *outcome.checkpoint);
  }
  messages.heed_letters(active, *entries);
  add_spans(active, *entries, host);
  if (spawning) tally_spawns(active, *spawning, outcome.spawns.size());
  active.write(std::move(*entries), host.now.wall);
  if (spawning) spawn(active, *spawning, outcome.spawns);
}

void Engine::State::answer(ActiveJob& active, const VerbRequested& event) {
  jobs.touch(active);
  if (!is_of_tenant(event, active.state())) {
    output.answer(event.reply, not_found(event.job));
    return;
  }
  if (event.verb.kind == Verb::Kind::remove && active.state().settled) {
    active.draft().remove = true;
    active.draft().effects.push_back(AnswerVerb{event.reply, Accepted{}});
    return;
  }
  const bool wants_another =
      event.verb.kind == Verb::Kind::rerun || event.verb.kind == Verb::Kind::undo;
  if (wants_another && active.state().settled) {
    answer_by_new_job(active, event);
    return;
  }
  if (waits_for_flow_call(active, event)) return;
  auto objection = refused_beside_call(calls.of(event.job), active.state(), event.verb);
  if (!objection) objection = refusal_by_ancestors(active.state(), active.ancestors, event.verb);
  if (objection) {
    output.answer(event.reply, *std::move(objection));
    return;
  }
  const std::size_t before = active.draft().entries.size();
  const bool was_quarantined = static_cast<bool>(active.state().quarantine);
  const bool was_unchecked = awaits_first_check(active.state());
  const Decision decision = take(active, event.verb);
  if (was_unchecked && !awaits_first_check(active.state())) checks.spare_one();
  if (event.verb.kind == Verb::Kind::priority && std::holds_alternative<Entries>(decision)) {
    lanes.take_back(active.state().id);
    active.unqueue_all();  // each of its steps gets a new place
  }
  if (const auto* refused = std::get_if<Refused>(&decision)) {
    output.answer(event.reply, *refused);
  } else if (std::holds_alternative<Entries>(decision)) {
    // That it was asked is recorded in any case.
    const bool changed =
        was_quarantined || event.verb.reaches_bodies || active.draft().entries.size() > before + 1;
    active.draft().effects.push_back(AnswerVerb{event.reply, Accepted{.changed = changed}});
  } else if (!active.draft().entries.empty()) {
    active.draft().effects.push_back(AnswerVerb{event.reply, Accepted{}});
  } else if (active.batches_open != 0) {
    active.repeated.push_back(event);
  } else {
    output.answer(event.reply, Accepted{});
  }
}

/// The origin stays as it is: whether it may be, and has not been before, the store says (J5).
void Engine::State::answer_by_new_job(const ActiveJob& origin, const VerbRequested& event) {
  auto derived = derive(origin.state(), event.verb);
  if (const auto* refused = std::get_if<Refused>(&derived)) {
    output.answer(event.reply, *refused);
    return;
  }
  auto& made = std::get<DerivedJob>(derived);
  std::string encoded = encode(made.definition);
  accept({.submission = {.reply = event.reply,
                         .definition =
                             std::make_shared<const JobDefinition>(std::move(made.definition)),
                         .encoded = std::move(encoded)},
          .derivation = std::move(made.derivation),
          .first_row = std::move(made.first_row)});
}

void Engine::State::park_refused(ActiveJob& active) {
  take(active, RecordRefused{});
  const JobId id = active.state().id;
  for (const auto& [number, track] : calls.of(id)) {
    if (track.is_over() || track.start == CallStart::unrecorded) continue;
    calls.hold(id);
    output.effects.push_back({.action = StopCall{{id, number}, StopCause::abandon}});
  }
}

std::optional<LoadedJob> Engine::State::take_in(LoadedJob loaded) {
  const JobId id = loaded.id;
  if (jobs.find(id)) return std::nullopt;
  RowTrim trim;
  std::optional<JobState> folded;
  try {
    folded = fold(loaded, [&](const JobState& job, const JournalRow& row) { trim.note(job, row); });
  } catch (const UnreadableRecord&) {
    quarantine.set_unreadable_aside(loaded);
    return loaded;
  }
  if (quarantine.keep(loaded, *folded)) return std::nullopt;
  static_cast<void>(trim.take_droppable());
  const JobSize size(*folded, loaded);
  ActiveJob& active = jobs.add(*std::move(folded), size);
  active.trim() = std::move(trim);
  active.was_idle = host.now.wall - active.state().last_at > host.settings.set_aside_after;
  Due aside;
  if (loaded.head.due) {
    aside = {*loaded.head.due, loaded.head.wait};
    for (const Duration leap : host.moves)
      aside.at = end_after_leap(aside.at, aside.span, leap, host.now.wall);
  }
  active.was_set_aside(aside.at, aside.span);
  active.worker_use.was_handed_over =
      host.catalogue->has_other_hosts && has_ready_retry(active.state());
  active.head_on_record = std::move(loaded.head);
  active.permits.load(loaded.mail.permits);
  jobs.touch(active);
  settle_doubts(id, active.state().calls);
  if (active.state().settled) return std::nullopt;
  set_ancestors(active, std::move(loaded.mail.ancestors));
  // First of all: the store gave them before anything else could end those waits (E5).
  give(active, std::exchange(loaded.mail.posts, {}));
  detached_calls.inherit(active, aside);
  HostGone gone;
  for (const CallTable::Call& call : calls.of(id)) gone.alive.insert(call.number);
  for (const CallId& call : host.settings.crashed) {
    if (call.job == id) gone.crashed.insert(call.number);
  }
  while (std::holds_alternative<Entries>(take(active, gone))) {
  }
  read(active, loaded.mail);
  return std::nullopt;
}

void Engine::State::defer(JobId id, Event event) {
  loads.defer(id, std::move(event));
  if (!jobs.find(id)) loads.load(id);
}

}  // namespace stepd::engine
