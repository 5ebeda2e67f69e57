#include "storage/exchange.hpp"

#include <algorithm>
#include <utility>

#include "storage/storable.hpp"

namespace stepd::storage {

using engine::ChildWait;
using engine::GivenEvent;
using engine::ParentLink;
using engine::StepIndex;
using engine::StepWait;
using engine::TakenEvent;

bool Exchange::allows(const Change& change) {
  if (change.remove) flush_brood();
  if (change.assumed && !confirms(change.job, *change.assumed)) return false;
  if (change.permits && !permits_.allows(change.job, *change.permits)) return false;
  if (change.state && !is_current(*change.state)) return false;
  given_.clear();
  const bool letters = change.hears_letters;
  const auto had_none = [&](const StepWait& said) { return has_no_wait(change, said); };
  if (std::ranges::all_of(change.waits, had_none)) return true;
  for (GivenEvent& post : letters ? letters_.given_letters(change.job) : rows_.given(change.job)) {
    const auto said = std::ranges::find(change.waits, post.step, &StepWait::step);
    const bool is_taken = std::ranges::find(change.taken, post.event.number) != change.taken.end();
    if (said == change.waits.end() || is_taken) continue;
    const bool waits_on =
        letters || said->multi ? !said->key.empty() || said->paused : said->key == post.event.key;
    if (said->call != post.call || !waits_on) return false;
    given_.push_back(std::move(post));
  }
  return true;
}

bool Exchange::confirms(JobId job, const engine::Assumptions& assumed) {
  if (const std::optional<ParentLink>& link = assumed.wanted_as) {
    const Brood brood = brood_of(link->job, link->step);
    if (brood.turned_back || (brood.has_discarded && rows_.is_discarded(*link, job))) return false;
  }
  const auto is_marked = [this](const engine::Ancestor& above) {
    return brood_of(above.job, above.step).marks.has_any();
  };
  const auto is_reached = [&](const engine::ChildCounts& counts) {
    const engine::ChildCounts stored = brood_of(job, counts.step).counts;
    const bool is_exact =
        stored.spawned == counts.spawned && stored.unsuccessful == counts.unsuccessful;
    return stored.settled >= counts.settled && (is_exact || !counts.all_settled());
  };
  return std::ranges::none_of(assumed.unmarked, is_marked) &&
         std::ranges::all_of(assumed.children, is_reached);
}

void Exchange::apply(const Change& change) {
  link_owners(owners_, change.job, change.entries);
  for (const engine::StepBlob& blob : change.blobs) link_owners(owners_, change.job, blob.bytes);
  if (change.permits) permits_.apply(change.job, *change.permits);
  if (change.permits && change.head && !change.head->settled_at) {
    permits_.remind(change.job, *change.permits);
  }
  for (const engine::EventNumber event : change.taken) {
    change.hears_letters ? letters_.take_letter(event) : rows_.take(event);
  }
  for (const engine::ReturnedEvent& letter : change.returned) {
    if (change.hears_letters) return_letter(letter.number);
  }
  for (const engine::GivenUp& letter : change.given_up) give_up(change.job, letter, change.now());
  if (change.state) write_state(*change.state);
  for (const SentMessage& message : change.messages) record_of_call(message);
  for (const NewJob& child : change.children) start(child);
  for (const ParentLink& child : change.discarded) discard(child, change.now());
  for (const StepIndex step : change.cancelled_children) turn_back(change.job, step, change.now());
  for (const StepWait& said : change.waits) {
    listen_for_event(change, said);
    if (said.children) listen_for_children(change, said);
  }
  if (!change.returned.empty() && !change.hears_letters) return_events(change);
  if (change.for_parent) hear(change.job, *change.for_parent, change.now());
  if (const auto& raised = change.raised_tags) {
    for (const std::string& tag : raised->tags) rows_.add_tag(raised->job, tag);
  }
  if (change.observed) letters_.write(change.job, *change.observed);
  if (change.instance_end) end_instance(change.job, *change.instance_end, change.now());
}

/// A wait that is said again keeps its place, or the event it was given: writing the head took the
/// due time away (E9).
void Exchange::listen_for_event(const Change& change, const StepWait& said) {
  if (said.multi) return listen_for_events(change, said);
  const auto given = std::ranges::find(given_, said.step, &GivenEvent::step);
  if (given != given_.end()) return send({.job = change.job, .posts = {*given}}, change.now());
  const EventWait wait{change.job, {said.step}, said.call};
  const bool had_none = has_no_wait(change, said);
  const auto call = had_none ? std::nullopt : rows_.call_waiting(change.job, wait.slot);
  if (call == said.call && !said.key.empty()) return;
  if (call) rows_.end_wait(change.job, wait.slot);
  if (said.key.empty()) return;
  if (change.hears_letters) {
    auto letter = letters_.first_letter(change.job);
    if (!letter) return rows_.begin_wait(wait, {});
    letter->call = said.call;
    return give_letter(*std::move(letter), change.job, change.now());
  }
  auto event = first_kept(change.job, said.key, said.since);
  if (event) return give(*std::move(event), wait, change.now());
  rows_.begin_wait(wait, said.key);
}

/// Removes the older events that have outlived their retention (E11).
std::optional<TakenEvent> Exchange::first_kept(JobId job, const std::string& key, TimePoint since) {
  while (auto event = rows_.first_event(job, key)) {
    if (event->at >= since || names_unsettled_job(rows_.tenant_of(job).value_or(""), event->id)) {
      return event;
    }
    rows_.remove(event->number);
  }
  return std::nullopt;
}

bool Exchange::names_unsettled_job(const std::string& tenant, const std::string& id) {
  const std::optional<EventLine> event = rows_.event(tenant, id);
  return event && event->job && !rows_.obstacle({.tenant = tenant, .job = event->job});
}

/// All are put back before any is given, so that the oldest wait gets the oldest event (E2, E12).
void Exchange::return_events(const Change& change) {
  std::vector<SentEvent> available;
  // A multi-wait must meet the oldest event of all its keys first.
  std::vector<engine::ReturnedEvent> by_age = change.returned;
  std::ranges::sort(by_age, {}, &engine::ReturnedEvent::number);
  for (const engine::ReturnedEvent& returned : by_age) {
    if (auto event = rows_.put_back(returned)) available.push_back(*std::move(event));
  }
  for (const SentEvent& sent : available) note_returned(sent, change);
  for (const SentEvent& sent : available) {
    while (const auto wait = rows_.first_wait(sent)) {
      auto event = rows_.first_event(wait->job, sent.key);
      if (!event) break;
      end_wait(wait->job, wait->slot);
      give(*std::move(event), *wait, change.now());
    }
  }
}

/// The instance handles a time-out first, and the letter stays at the head of its queue (M8).
void Exchange::return_letter(engine::EventNumber number) {
  std::optional<LetterRow> letter = letters_.letter(number);
  if (!letter) return;
  letter->state = LetterState::waiting;
  letter->given_call.reset();
  letters_.write(*letter);
}

EventResult Exchange::post(const Posting& posting) {
  return std::visit([this](const auto& one) { return record(one); }, posting);
}

EventResult Exchange::record(const SentEvent& sent, bool may_refuse) {
  if (auto first = rows_.event(sent.tenant, sent.id)) {
    const bool is_over = first->at < sent.since && !sent.is_of_dtm &&
                         !names_unsettled_job(sent.tenant, sent.id) && rows_.remove(first->number);
    if (!is_over) return EventRepeated{*std::move(first)};
  }
  if (const auto why = rows_.obstacle(sent)) return *why;
  const auto wait = rows_.first_wait(sent);
  if (wait && !sent.job && may_refuse && rows_.has_rival(*wait)) {
    return EventUndeliverable{.is_ambiguous = true};
  }
  TakenEvent event{rows_.insert(sent), sent.id, sent.key, sent.data, sent.at};
  if (!wait) return EventStored{};
  end_wait(wait->job, wait->slot);
  give(std::move(event), *wait, sent.at);
  return EventStored{wait->job};
}

EventResult Exchange::record(const engine::AdmissionsDue& due) {
  permits_.record(due);
  return Committed{};
}

bool Exchange::make(const NewJob& job, engine::EventNumber message) {
  const bool is_made = rows_.make(job);
  if (is_made) accepted(job, message);
  return is_made;
}

/// A delivery's job is never refused here, because its message may be stored already (M1).
void Exchange::link_values(const NewJob& job, engine::EventNumber message) {
  for (const std::string* record : {&job.definition, &job.first_row}) {
    message == engine::EventNumber{} ? require_owners(owners_, job.id, job.tenant, *record)
                                     : link_owners(owners_, job.id, *record);
  }
  if (job.derivation) require_owners(owners_, job.id, job.tenant, job.derivation->later_definition);
}

void Exchange::give(TakenEvent event, const EventWait& to, TimePoint now) {
  rows_.give(event.number, to);
  note_given(event.id, to.job);
  send({.job = to.job, .posts = {{to.slot.step, to.call, std::move(event)}}}, now);
}

/// The wait that comes with every new child tells the parent, should all have settled.
void Exchange::start(const NewJob& child) {
  const ParentLink& parent = *child.parent;
  const std::string_view operation = child.operation ? std::string_view(*child.operation) : "";
  if (!rows_.add(parent, child.id, operation)) return;
  Brood brood = brood_of(parent.job, parent.step);
  ++brood.counts.spawned;
  if (!make(child)) {
    engine::ChildOutcome outcome = outcome_of_unmade();
    outcome.settled_at = child.at;
    static_cast<void>(settle(brood, parent, outcome));
  } else if (child.is_in_memory) {
    started_in_memory_.push_back(child.id);
  } else if (child.claimed) {
    started_.push_back({.id = child.id,
                        .tenant = child.tenant,
                        .name = child.name,
                        .head = child.head,
                        .definition = child.definition,
                        .rows = {{1, child.at, child.first_row}},
                        .mail = {.ancestors = child.ancestors}});
  }
  keep_brood(parent.job, brood);
}

/// The marks are those at the end of the commit; later ones come as mail (B1).
void Exchange::tell_of_started(BatchResult& result) {
  for (LoadedJob& child : started_) {
    child.mail.discarded = discarded_.contains(child.id);
    for (engine::Ancestor& above : child.mail.ancestors) {
      const Brood brood = brood_of(above.job, above.step);
      above.marks = brood.marks;
      if (&above == child.mail.ancestors.data()) child.mail.parent_turned_back = brood.turned_back;
    }
  }
  result.started = std::move(started_);
  result.started_in_memory = std::move(started_in_memory_);
}

void Exchange::turn_back(JobId parent, StepIndex step, TimePoint now) {
  Brood brood = brood_of(parent, step);
  brood.turned_back = true;
  keep_brood(parent, brood);
  for (const JobId child : rows_.unsettled(parent, step)) {
    send({.job = child, .parent_turned_back = true}, now);
  }
}

void Exchange::discard(const ParentLink& parent, TimePoint now) {
  auto brood = find_brood(parent.job, parent.step);
  if (!brood) return;
  if (!std::exchange(brood->has_discarded, true)) keep_brood(parent.job, *brood);
  const std::optional<JobId> unsettled = rows_.discard(parent);
  if (!unsettled) return;
  discarded_.insert(*unsettled);
  send({.job = *unsettled, .discarded = true}, now);
}

void Exchange::listen_for_children(const Change& change, const StepWait& said) {
  const bool wants_next = said.children->until == ChildWait::Until::another_settled;
  const auto beyond = wants_next ? std::optional(said.children->seen) : std::nullopt;
  const auto kept = find_brood(change.job, said.step);
  Brood brood = kept.value_or(Brood{.counts = {.step = said.step}});
  brood.beyond = beyond;
  const engine::BodyMarks marks = brood.with_open_bodies(said.marks);
  if (brood.marks != marks) mark(change.job, brood, marks, change.now());
  // Also of a step without any: that there are none comes with the job (E6).
  if (!kept || kept->beyond != beyond || kept->marks != brood.marks) keep_brood(change.job, brood);
  tell_parent(change.job, brood, change.now());
}

void Exchange::hear(JobId child, const engine::ForParent& said, TimePoint now) {
  const auto& [parent, outcome, follows_turn, ancestors, requests_until] = said;
  auto brood = find_brood(parent.job, parent.step);
  if (!brood) return;  // the parent is gone
  if (!outcome) {
    if (brood->turned_back && follows_turn) send({.job = child, .parent_turned_back = true}, now);
    if (brood->has_discarded && follows_turn && rows_.is_discarded(parent, child)) {
      send({.job = child, .discarded = true}, now);
    }
    if (!ancestors.empty()) check_marks(child, ancestors, now);
  } else if (settle(*brood, parent, *outcome)) {
    brood->counts.requests_until = std::max(brood->counts.requests_until, requests_until);
    keep_brood(parent.job, *brood);
    tell_parent(parent.job, *brood, now);
  }
}

bool Exchange::settle(Brood& brood, const ParentLink& parent, const engine::ChildOutcome& outcome) {
  if (!rows_.settle(parent, brood.counts.settled + 1, outcome)) return false;
  link_owners(owners_, parent.job, outcome.output.view());
  ++brood.counts.settled;
  if (!is_success(parent, outcome.word)) ++brood.counts.unsuccessful;
  return true;
}

/// When all have settled, or as many as it asked for (E8).
void Exchange::tell_parent(JobId parent, const Brood& brood, TimePoint now) {
  engine::ChildCounts counts = brood.counts;
  if (!counts.all_settled() && !(brood.beyond && counts.settled > *brood.beyond)) return;
  counts.as_of_row = rows_.last_row(parent);
  send({.job = parent, .children = {counts}}, now);
}

Brood Exchange::brood_of(JobId parent, StepIndex step) {
  return find_brood(parent, step).value_or(Brood{.counts = {.step = step}});
}

std::optional<Brood> Exchange::find_brood(JobId parent, StepIndex step) {
  if (unwritten_brood_ && unwritten_brood_->is_of(parent, step)) return unwritten_brood_->brood;
  return rows_.brood(parent, step);
}

/// The children of one step come many in a row, and its counts are written once for all of them.
void Exchange::keep_brood(JobId parent, const Brood& brood) {
  if (unwritten_brood_ && !unwritten_brood_->is_of(parent, brood.counts.step)) flush_brood();
  unwritten_brood_ = UnwrittenBrood{parent, brood};
  unwritten_brood_->brood.marks = brood.with_open_bodies(brood.marks);
}

void Exchange::flush_brood() {
  if (unwritten_brood_) rows_.write(unwritten_brood_->parent, unwritten_brood_->brood);
  unwritten_brood_.reset();
}

void Exchange::send(Mail mail, TimePoint now) {
  rows_.wake(mail.job, now);
  mail_.push_back(std::move(mail));
}

/// A job that is granted a permit is due with the turn that it had (Q3).
void Exchange::tell_of_permits(BatchResult& result) {
  Permits::Result granted = permits_.finish();
  result.admit_at = granted.admit_at;
  for (const auto& [schedule, firings] : granted.skipped) count_skipped(schedule, firings);
  for (engine::Permit& permit : granted.news) {
    const bool wakes = !is_waiting(permit.state);
    if (wakes) rows_.wake(permit.job, std::min(permit.since, granted.now));
    if (!wakes && !rows_.is_held(permit.job)) continue;
    Mail& mail = mail_.emplace_back();
    mail.job = permit.job;
    mail.permits.push_back(std::move(permit));
  }
}

void Exchange::tell(BatchResult& result) {
  flush_brood();
  tell_of_permits(result);
  result.woke = result.woke || made_jobs_;
  result.bundled = bundled_;
  for (Mail& mail : mail_) {
    if (rows_.is_held(mail.job)) {
      result.mail.push_back(std::move(mail));
    } else {
      result.woke = true;
    }
  }
  tell_of_started(result);
  tell_of_marks(result);
}

}  // namespace stepd::storage
