#include "host/core/runtime/batch.hpp"

#include <algorithm>
#include <iterator>
#include <span>
#include <utility>

#include "base/json/json_compare.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_value.hpp"
#include "host/core/rules/request_id.hpp"
#include "host/core/runtime/logs/job_logs.hpp"
#include "model/names.hpp"
#include "storage/bundle.hpp"
#include "storage/exchange.hpp"
#include "storage/record_size.hpp"

namespace stepd::runtime {

namespace {

constexpr const char* not_recorded =
    "not recorded: the job changed at the same moment; check it and retry with the same request id";

template <typename T>
void append(std::vector<T>& to, std::vector<T>&& from) {
  if (to.empty()) {
    to = std::move(from);
    return;
  }
  to.insert(to.end(), std::make_move_iterator(from.begin()), std::make_move_iterator(from.end()));
}

/// The same request again; or another one under its id (O1).
engine::Verdict answer_before(const engine::Derivation& asked, const storage::Underivable& why) {
  const bool same_kind = why.kind == asked.kind;
  if (same_kind && engine::may_be_one(why.content, asked.content)) return engine::Accepted{why.job};
  // Of an undo nothing is made but by a rerun, which goes on with it as another undo.
  const std::string_view verb = asked.goes_on ? "rerun" : engine::name_of(why.kind);
  return engine::Refused{engine::Refused::Why::request_taken,
                         "the request id \"" + asked.request_id + "\" was used for " +
                             std::string(verb) + " before (job " + engine::to_text(why.job) + ")" +
                             (same_kind ? ", with other content" : "") +
                             ": give each request its own"};
}

engine::Verdict undone_before(const engine::Derivation& asked, const storage::Underivable& why) {
  const std::string origin = "job " + engine::to_text(asked.origin);
  const std::string other = engine::to_text(why.job);
  std::string message = origin + " already has an undo: job " + other;
  if (asked.goes_on) message = origin + " has already been resumed by job " + other;
  if (why.failed) message += ", which did not undo everything: to undo the rest, rerun that job";
  return engine::Refused{engine::Refused::Why::wrong_state,
                         std::move(message),
                         {{why.failed ? "rerun_job" : "show_job", other}}};
}

/// What stands in the way of a rerun or an undo; or what it was answered before.
engine::Verdict verdict_of(const engine::Derivation& asked, const storage::Underivable& why) {
  using Why = storage::Underivable::Why;
  const bool undoes = asked.kind == engine::Origin::Kind::undo;
  const std::string origin = "job " + engine::to_text(asked.origin);
  const std::string other = engine::to_text(why.job);
  const auto refuse = [](engine::Refused::Why kind, std::string message, engine::Hints hints = {}) {
    return engine::Refused{kind, std::move(message), std::move(hints)};
  };
  switch (why.why) {
    case Why::asked_before:
      return answer_before(asked, why);
    case Why::undone:
      if (undoes) return undone_before(asked, why);
      return refuse(engine::Refused::Why::wrong_state,
                    origin +
                        " cannot be rerun from a step: what it would keep is undone, or being "
                        "undone, by job " +
                        other + "; rerun the whole job (--again), which repeats its effects");
    case Why::relied_on:
      return refuse(engine::Refused::Why::wrong_state,
                    origin + " is not undone while job " + other +
                        ", a rerun, keeps what it did: undo, cancel or delete that one first",
                    {{"show_job", other}});
    case Why::already_rerun:
      return refuse(engine::Refused::Why::already_rerun,
                    origin + " has already been rerun by job " + other, {{"show_job", other}});
    case Why::instance_taken:
      return refuse(engine::Refused::Why::wrong_state,
                    origin + " cannot run again while job " + other + " has the instance " +
                        text::in_quotes(asked.instance) + ": wait for that job, or cancel it",
                    {{"show_job", other}});
    case Why::imported:
      return refuse(engine::Refused::Why::wrong_state,
                    origin + " was imported, and an imported job cannot be rerun or undone: " +
                        "do that in the store where it ran, or submit a new job");
    case Why::gone:
      if (undoes && why.job != asked.origin) {
        return refuse(engine::Refused::Why::wrong_state,
                      origin + " cannot be resumed: job " + other +
                          ", which it undoes, has been removed, and with it what its "
                          "compensations need to know");
      }
      if (why.job == asked.origin) {
        return refuse(engine::Refused::Why::not_found, "there is no " + origin + " any more",
                      {{"list_jobs"}});
      }
      return refuse(engine::Refused::Why::wrong_state,
                    origin + " cannot be rerun from a step: what it would keep ran in job " +
                        other +
                        ", which has been removed, so whether it was undone is not known; rerun "
                        "the whole job (--again), which repeats its effects");
  }
  return engine::Accepted{};
}

SubmitAnswer answer_of(const engine::NewJob& job, const storage::SubmitResult& result) {
  const auto* duplicate = std::get_if<storage::Duplicate>(&result);
  if (!duplicate) return JobAccepted{job.id};
  if (duplicate->reused) return KeyTaken{{}, duplicate->reused};
  const bool same = job.key && job.key->content == duplicate->content;
  if (same) return JobExists{duplicate->id};
  return KeyTaken{duplicate->id};
}

bool are_same(const text::JsonText& one, const text::JsonText& other) {
  return text::are_same(text::value_of(one.view()), text::value_of(other.view()));
}

/// What the store said of a message; the same one again is no other (M2).
EventAnswer answer_of(const engine::SentMessage& message, const storage::EventResult& result) {
  if (const auto* stored = std::get_if<storage::MessageStored>(&result)) {
    return MessageAccepted{message.id, stored->letters, stored->dead, false};
  }
  const storage::MessageLine& first = std::get<storage::MessageRepeated>(result).first;
  if (!storage::is_repeat(first, message)) return EventIdTaken{};
  return MessageAccepted{message.id, first.letters, 0, true};
}

EventAnswer answer_of(const engine::Redelivery& asked, const storage::EventResult& result) {
  if (const auto* stored = std::get_if<storage::MessageStored>(&result)) {
    return MessageAccepted{{}, stored->letters, stored->dead, false};
  }
  if (!std::holds_alternative<storage::NothingThere>(result)) return Done{};
  return NotPossible{"there is no dead letter " + std::to_string(asked.letter.value), true};
}

EventAnswer answer_of(const engine::SubscriptionEdit& edit, const storage::EventResult& result) {
  if (!std::holds_alternative<storage::NothingThere>(result)) return Done{};
  const engine::Subscription& subscription = edit.subscription;
  return NotPossible{subscription.subscriber + " does not subscribe to " + subscription.hears.type,
                     true};
}

EventAnswer answer_of(const engine::JobImport&, const storage::EventResult& result) {
  return std::get<storage::JobsImported>(result);
}

EventAnswer answer_of(const engine::DefinitionEdit&, const storage::EventResult& result) {
  if (!std::holds_alternative<storage::NothingThere>(result)) return Done{};
  return NotPossible{"the definitions have changed"};
}

EventAnswer answer_of(const engine::StateWrite&, const storage::EventResult& result) {
  if (!std::holds_alternative<storage::NothingThere>(result)) return Done{};
  return NotPossible{"the state has another version"};
}

EventAnswer answer_of(const engine::InstanceReset&, const storage::EventResult& result) {
  if (!std::holds_alternative<storage::NothingThere>(result)) return Done{};
  return NotPossible{"the instance awaits no resume"};
}

/// What is left of a firing that has found no room. It names no schedule, so it stores nothing.
engine::ScheduleFiring withdrawn_firing(const std::string& message) {
  return {.progress = {.error = message}};
}

EventAnswer answer_of(const engine::ScheduleFiring& firing, const storage::EventResult& result) {
  if (firing.schedule.name.empty()) return NotStored{firing.progress.error};
  if (!std::holds_alternative<storage::NothingThere>(result)) return Done{};
  return NotPossible{"the schedule has changed", true};
}

EventAnswer answer_of(const engine::AdmissionsDue&, const storage::EventResult&) { return Done{}; }

/// The same event sent again is no other (W2): members in any order, numbers by value.
EventAnswer answer_of(const engine::SentEvent& event, const storage::EventResult& result) {
  if (const auto* stored = std::get_if<storage::EventStored>(&result)) {
    return EventAccepted{.given_to = stored->given_to};
  }
  if (const auto* missed = std::get_if<storage::EventUndeliverable>(&result)) {
    return NoAddressee{missed->settled};
  }
  const storage::EventLine& first = std::get<storage::EventRepeated>(result).first;
  const bool same =
      first.key == event.key && first.job == event.job && are_same(first.data, event.data);
  const bool is_erased = first.key.empty();  // Only its id can be compared (D15).
  if (!same && !is_erased) return EventIdTaken{};
  return EventAccepted{.given_to = first.given_to, .repeated = true};
}

EventAnswer answer_of(const engine::Posting& posting, const storage::EventResult& result) {
  return std::visit([&result](const auto& one) { return answer_of(one, result); }, posting);
}

/// After the clock was set back, the store limits the times of semaphores to the posting's. That
/// must not move back the times that a later turn sets in the same commit (Q4, Q5, Q10).
void catch_up(engine::AdmissionsDue& due, const engine::Turn& later) {
  const auto advance = [&due](const auto& items) {
    for (const auto& item : items) {
      if (item.permits) due.now = std::max(due.now, item.permits->now);
    }
  };
  advance(later.submits);
  advance(later.changes);
}

}  // namespace

void Batch::add(engine::Turn turn, std::vector<engine::JobId> lost) {
  for (engine::Posting& posting : postings_) {
    auto* due = std::get_if<engine::AdmissionsDue>(&posting);
    if (due != nullptr && due->clock_set_back) catch_up(*due, turn);
  }
  Part part;
  part.id = turn.batch;
  part.first_submit = submits_.size();
  part.first_change = changes_.size();
  part.first_posting = postings_.size();
  append(submits_, std::move(turn.submits));
  append(changes_, std::move(turn.changes));
  append(postings_, std::move(turn.postings));
  part.end_submit = submits_.size();
  part.end_change = changes_.size();
  part.effects = std::move(turn.effects);
  part.requests = std::move(turn.requests);
  part.lost = std::move(lost);
  answers_.resize(submits_.size());
  posting_answers_.resize(postings_.size());
  submit_fates_.resize(submits_.size(), Fate::open);
  change_fates_.resize(changes_.size(), Fate::open);
  parts_.push_back(std::move(part));
}

void Batch::commit(storage::Store& store, engine::Epoch epoch, bool is_shared, JobLogs* logs) {
  while (open() != 0) {
    commit_range(store, epoch, is_shared ? end_of_shared_commit() : size(), logs);
  }
}

std::size_t Batch::end_of_shared_commit() const {
  constexpr std::size_t bytes_max = std::size_t{1} << 20U;
  const std::size_t first_posting = submits_.size() + changes_.size();
  std::size_t bytes = 0;
  for (std::size_t at = next_; at < size(); ++at) {
    bytes += at < submits_.size() ? storage::bytes_in(submits_[at])
             : at < first_posting ? storage::bytes_in(changes_[at - submits_.size()])
                                  : storage::bytes_in(postings_[at - first_posting]);
    if (bytes > bytes_max && at != next_) return at;
  }
  return size();
}

void Batch::commit_range(storage::Store& store, engine::Epoch epoch, std::size_t end,
                         JobLogs* logs) {
  const auto first = next_;
  const auto split = submits_.size();
  const auto last_split = split + changes_.size();
  const auto between = [first, end](std::size_t from, std::size_t to) {
    const auto low = std::clamp(first, from, to);
    return std::pair{low - from, std::clamp(end, from, to) - low};
  };
  const auto [submit, submits] = between(0, split);
  const auto [change, changes] = between(split, last_split);
  const auto [posting, postings] = between(last_split, size());
  const auto its_submits = std::span(submits_).subspan(submit, submits);
  const auto its_changes = std::span(changes_).subspan(change, changes);
  const auto its_postings = std::span(postings_).subspan(posting, postings);
  try {
    take_over(logs != nullptr ? logs->commit(store, epoch, its_submits, its_changes, its_postings)
                              : store.commit(epoch, its_submits, its_changes, its_postings),
              end);
  } catch (const storage::StoreError& error) {
    if (error.kind != storage::StoreError::Kind::refused) throw;
    if (end - first == 1) {
      refuse_next(error.what());
      return;
    }
    commit_range(store, epoch, first + (end - first) / 2, logs);
    commit_range(store, epoch, end, logs);
  }
}

void Batch::take_over(storage::BatchResult result, std::size_t end) {
  engine::assert_that(
      result.submits.size() + result.changes.size() + result.postings.size() == end - next_, {},
      "the store gives one result for each item of a commit");
  std::size_t submit = 0;
  std::size_t change = 0;
  std::size_t posting = 0;
  if (!result.started.empty()) mail_.emplace_back(engine::BodiesStarted{std::move(result.started)});
  mail_.insert(mail_.end(), result.mail.begin(), result.mail.end());
  woke_ = woke_ || result.woke;
  if (result.admit_at) admit_at_ = result.admit_at;
  if (result.bundled) bundled_ = result.bundled;
  for (; next_ < end; ++next_) {
    if (next_ < submits_.size()) {
      const auto& said = result.submits.at(submit++);
      answers_[next_] = answer_of(submits_[next_], said);
      const bool stored = std::holds_alternative<storage::Committed>(said);
      if (const auto* why = std::get_if<storage::Underivable>(&said)) {
        underivable_.emplace(next_, *why);
      }
      submit_fates_[next_] = stored ? Fate::committed : Fate::not_committed;
    } else if (const auto at = next_ - submits_.size(); at >= changes_.size()) {
      const auto& said = result.postings.at(posting++);
      posting_answers_[at - changes_.size()] = answer_of(postings_[at - changes_.size()], said);
    } else {
      const auto& said = result.changes.at(change++);
      const bool stored = std::holds_alternative<storage::Committed>(said);
      if (const auto* why = std::get_if<storage::Referred>(&said)) referred_.emplace(at, *why);
      change_fates_[at] = stored ? Fate::committed : Fate::not_committed;
    }
  }
}

void Batch::refuse_next(const std::string& message) {
  if (next_ < submits_.size()) {
    answers_[next_] = NotStorable{"the store does not take this job: " + message};
    submit_fates_[next_] = Fate::not_committed;
  } else if (const auto at = next_ - submits_.size(); at >= changes_.size()) {
    const std::size_t posting = at - changes_.size();
    const std::string why = "the store does not take it: " + message;
    const bool is_firing = std::holds_alternative<engine::ScheduleFiring>(postings_[posting]);
    posting_answers_[posting] = is_firing ? EventAnswer(NotPossible{why}) : NotStored{why};
  } else {
    change_fates_[at] = Fate::refused;
  }
  ++next_;
}

void Batch::give_up_submits(const std::string& message) {
  for (; next_ < submits_.size(); ++next_) {
    answers_[next_] = NotStored{message};
    submit_fates_[next_] = Fate::not_committed;
  }
  // A firing is not held either: it would block retention, and be out of date when there is room.
  const std::size_t first_posting = size() - postings_.size();
  for (std::size_t at = std::max(next_, first_posting); at < size(); ++at) {
    engine::Posting& posting = postings_[at - first_posting];
    if (!std::holds_alternative<engine::ScheduleFiring>(posting)) continue;
    posting = withdrawn_firing(message);
    posting_answers_[at - first_posting] = NotStored{message};
    if (at == next_) ++next_;
  }
}

std::vector<ReplyDesk::Delivery> Batch::submit_answers() const {
  std::vector<ReplyDesk::Delivery> replies;
  for (const Part& part : parts_) {
    for (const engine::CommitEffect& effect : part.effects) {
      const auto* answer = std::get_if<engine::AnswerSubmit>(&effect.action);
      if (!answer) continue;
      replies.emplace_back(answer->reply, answers_.at(part.first_submit + answer->submit));
    }
  }
  return replies;
}

Consequences Batch::conclude(bool with_rows) {
  Consequences to;
  if (bundled_) to.unbundling = {.up_to = *bundled_};
  std::size_t effects = 0;
  for (const Part& part : parts_) effects += part.effects.size();
  to.starts.reserve(effects);
  for (auto& part : parts_) {
    if (part.id != 0) to.outcomes.push_back(outcome_of(part));
    for (auto& effect : part.effects) carry_out(part, effect, to);
    append(to.requests, std::move(part.requests));
  }
  to.events = std::move(mail_);
  if (with_rows) gather_rows(to.rows);
  return to;
}

engine::BatchOutcome Batch::outcome_of(const Part& part) const {
  engine::BatchOutcome outcome{.batch = part.id,
                               .not_committed = part.lost,
                               .refused = std::nullopt,
                               .woke = woke_,
                               .admit_at = admit_at_};
  for (auto at = part.first_submit; at < part.end_submit; ++at) {
    if (submit_fates_[at] != Fate::committed) outcome.not_committed.push_back(submits_[at].id);
  }
  for (auto at = part.first_change; at < part.end_change; ++at) {
    if (change_fates_[at] == Fate::committed) continue;
    // One refused job at a time parks; any other is reloaded, tries the same again and is refused
    // in its turn.
    if (change_fates_[at] == Fate::refused && !outcome.refused) {
      outcome.refused = changes_[at].job;
    } else {
      outcome.not_committed.push_back(changes_[at].job);
    }
  }
  return outcome;
}

bool Batch::allows(const Part& part, const engine::CommitEffect& effect) const {
  switch (effect.on) {
    case engine::CommitEffect::On::nothing:
      return true;
    case engine::CommitEffect::On::submit:
      return submit_fates_.at(part.first_submit + effect.item) == Fate::committed;
    case engine::CommitEffect::On::change:
      return change_fates_.at(part.first_change + effect.item) == Fate::committed;
  }
  return false;
}

bool Batch::is_recorded_by(const Part& part, const engine::CommitEffect& effect,
                           engine::JobId job) const {
  if (effect.on == engine::CommitEffect::On::submit) {
    return submits_.at(part.first_submit + effect.item).id == job;
  }
  return effect.on == engine::CommitEffect::On::change &&
         changes_.at(part.first_change + effect.item).job == job;
}

void Batch::carry_out(Part& part, engine::CommitEffect& effect, Consequences& to) {
  if (auto* answer = std::get_if<engine::AnswerSubmit>(&effect.action)) {
    auto& said = answers_.at(part.first_submit + answer->submit);
    to.replies.emplace_back(answer->reply, std::move(said));
    return;
  }
  if (const auto* answer = std::get_if<engine::AnswerEvent>(&effect.action)) {
    EventAnswer said = SenderOver{};
    if (answer->posting) {
      said = std::move(posting_answers_.at(part.first_posting + *answer->posting));
    } else if (!answer->refusal.empty()) {
      said = NotPossible{answer->refusal};
    }
    const auto* accepted = std::get_if<MessageAccepted>(&said);
    const bool waits =
        to.unbundling && accepted != nullptr && accepted->letters > storage::Bundle::letters_max;
    (waits ? to.unbundling->replies : to.replies).emplace_back(answer->reply, std::move(said));
    return;
  }
  if (const auto* derived = std::get_if<engine::AnswerDerived>(&effect.action)) {
    to.replies.emplace_back(derived->reply, verdict_on(part.first_submit + derived->submit));
    return;
  }
  const bool allowed = allows(part, effect);
  if (auto* start = std::get_if<engine::StartCall>(&effect.action)) {
    engine::assert_that(
        is_recorded_by(part, effect, start->request->id.job) || start->request->is_adopted,
        start->request->id.job, "a call starts only after its own record");
    if (allowed) to.starts.push_back(std::move(start->request));
  } else if (auto* stop = std::get_if<engine::StopCall>(&effect.action)) {
    if (allowed) to.stops.push_back(*stop);
  } else if (auto* told = std::get_if<engine::TellTrouble>(&effect.action)) {
    if (allowed) to.troubles.push_back(std::move(*told->trouble));
  } else if (auto* traced = std::get_if<engine::TellSpan>(&effect.action)) {
    if (allowed) to.spans.push_back(std::move(*traced->span));
  } else if (auto* settled = std::get_if<engine::JobSettled>(&effect.action)) {
    if (allowed) to.settled.push_back(std::move(*settled));
  } else if (auto* verb = std::get_if<engine::AnswerVerb>(&effect.action)) {
    if (!allowed) verb->verdict = refusal_of(part, effect);
    to.replies.emplace_back(verb->reply, std::move(verb->verdict));
  } else if (auto* blob = std::get_if<engine::AnswerBlob>(&effect.action)) {
    to.replies.emplace_back(blob->reply, allowed ? blob->status : engine::BlobStatus::fenced);
  } else if (auto* adoption = std::get_if<engine::AnswerAdoption>(&effect.action)) {
    to.replies.emplace_back(adoption->reply,
                            allowed ? adoption->holder : engine::Holder::other_host);
  }
}

engine::Verdict Batch::verdict_on(std::size_t submit) const {
  const engine::NewJob& job = submits_.at(submit);
  const auto why = underivable_.find(submit);
  if (why != underivable_.end()) return verdict_of(*job.derivation, why->second);
  if (submit_fates_.at(submit) == Fate::committed) return engine::Accepted{job.id};
  const SubmitAnswer& said = answers_.at(submit);
  if (const auto* refused = std::get_if<NotStorable>(&said)) {
    return engine::Refused{engine::Refused::Why::invalid, refused->message};
  }
  const auto* full = std::get_if<NotStored>(&said);
  return engine::Refused{engine::Refused::Why::not_stored, full ? full->message : not_recorded};
}

engine::Refused Batch::refusal_of(const Part& part, const engine::CommitEffect& effect) const {
  const auto why = referred_.find(part.first_change + effect.item);
  if (effect.on != engine::CommitEffect::On::change || why == referred_.end()) {
    return {engine::Refused::Why::wrong_state, not_recorded};
  }
  const std::string job = engine::to_text(changes_.at(why->first).job);
  const std::string by = engine::to_text(why->second.by);
  if (why->second.is_parent) {
    return {engine::Refused::Why::wrong_state,
            "job " + job + " runs a part of job " + by +
                " and is kept as long as that job: delete job " + by + ", and this one goes too",
            {{"show_job", by}}};
  }
  return {
      engine::Refused::Why::wrong_state,
      "job " + job + " is not deleted while job " + by + ", which refers to it, has not settled",
      {{"show_why", by}}};
}

void Batch::gather_rows(std::vector<NewsFeed::Row>& rows) {
  for (std::size_t at = 0; at < submits_.size(); ++at) {
    if (submit_fates_[at] != Fate::committed) continue;
    auto& submit = submits_[at];
    rows.push_back({submit.id, 1, submit.at, std::move(submit.first_row)});
  }
  for (std::size_t at = 0; at < changes_.size(); ++at) {
    auto& change = changes_[at];
    if (change_fates_[at] != Fate::committed || change.row == 0) continue;
    rows.push_back({change.job, change.row, change.at, std::move(change.entries)});
  }
}

}  // namespace stepd::runtime
