#include <algorithm>

#include "host/core/engine/engine_state.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"

/// Jobs that stay out of memory, so that they cannot stop the others: those whose record cannot be
/// read, and those that a failed assertion has named (D8).
namespace stepd::engine {
namespace {

/// The change that parks a job without consulting its rules.
Change parking_of(const LoadedJob& loaded, JobWord word, TimePoint now) {
  JobPermits permits;
  permits.load(loaded.mail.permits);
  for (const Permit& permit : loaded.mail.permits) {
    // Like any parked job, one that has started keeps its place in its queue (Q1).
    const bool stays = !is_of_call(permit.slot) && permit.state == PermitState::used;
    if (!stays && permits.find(permit.slot) != nullptr)
      permits.release(permit.slot, CallHealth::unknown);
  }
  Change change{.job = loaded.id,
                .head = JobHead{.word = word, .attention = true, .priority = loaded.head.priority},
                .release = true,
                .permits = permits.take_changes(now, true)};
  if (!change.permits) return change;
  for (PermitUpdate& release : change.permits->updates) release.is_forced = true;
  return change;
}

bool writes_off(const VerbRequested& asked, const LoadedJob& loaded) {
  return asked.verb.kind == Verb::Kind::cancel && asked.verb.replacement &&
         (asked.tenant.empty() || asked.tenant == loaded.tenant) && !is_settled(loaded.head.word) &&
         !loaded.rows.empty();
}

/// Each step counts as having left its effect, and the job still waits for its children.
Entries first_row_of_written_off(const JobDefinition& definition, const Mail& mail) {
  Entries entries{Submitted{}};
  for (const ChildCounts& counts : mail.children) {
    if (!counts.all_settled()) entries.emplace_back(ChildrenSpawned{counts.step, counts.spawned});
  }
  for (StepIndex step = 0; step < definition.steps.size(); ++step) {
    entries.emplace_back(StepMoved{.step = step, .effect = Effect::possible, .to = Left{}});
  }
  return entries;
}

}  // namespace

void Engine::State::report_parking(const LoadedJob& loaded, std::string_view reason, Error error) {
  StepTrouble trouble{.kind = StepTrouble::Kind::attention,
                      .job = loaded.id,
                      .reason = reason,
                      .error = std::move(error),
                      .tenant = loaded.tenant};
  effects.push_back({CommitEffect::On::change, changes.size() - 1,
                     TellTrouble{std::make_unique<StepTrouble>(std::move(trouble))}});
}

/// A damaged or newer record parks its job; other jobs continue.
void Engine::State::set_unreadable_aside(const LoadedJob& loaded) {
  if (is_settled(loaded.head.word)) return;
  // A write-off needs the job and its permits as they were loaded.
  if (const auto waiting = deferred.find(loaded.id); waiting != deferred.end()) {
    const auto asks_for_it = [&loaded](const Event& event) {
      const auto* asked = std::get_if<VerbRequested>(&event);
      return asked != nullptr && writes_off(*asked, loaded);
    };
    if (std::ranges::any_of(waiting->second, asks_for_it)) return;
  }
  changes.push_back(parking_of(loaded, JobWord::parked, now.wall));
  const auto damage = damage_of(loaded);
  report_parking(loaded, "record_unreadable", damage ? damage->error() : Error{});
}

/// The record of a job that is written off keeps its number of rows, so that its next row fits.
bool Engine::State::write_off(LoadedJob loaded, const VerbRequested& asked) {
  if (!writes_off(asked, loaded)) return false;
  ReplacementRecord record{encode(*asked.verb.replacement),
                           encode(first_row_of_written_off(*asked.verb.replacement, loaded.mail))};
  loaded.definition = record.definition;
  loaded.rows = {{loaded.rows.back().number, loaded.rows.front().at, record.first_row}};
  loaded.shared_values = {};
  loaded.mail.posts.clear();
  const std::vector<ChildCounts> children = loaded.mail.children;
  take_in(std::move(loaded));
  ActiveJob* active = find(asked.job);
  if (active == nullptr) return false;
  active->draft().replacement.ensure() = std::move(record);
  // This takes back a pause of its bodies (B1).
  for (const ChildCounts& counts : children) active->draft().waits.insert(counts.step);
  answer(*active, asked);
  return true;
}

void Engine::State::answer_for_unreadable(const LoadedJob& loaded, const VerbRequested& asked) {
  if (!asked.tenant.empty() && asked.tenant != loaded.tenant) {
    effects.push_back({.action = AnswerVerb{asked.reply, not_found(loaded.id)}});
  } else if (asked.verb.kind == Verb::Kind::remove && is_settled(loaded.head.word)) {
    changes.push_back({.job = loaded.id, .at = now.wall, .remove = true});
    effects.push_back(
        {CommitEffect::On::change, changes.size() - 1, AnswerVerb{asked.reply, Accepted{}}});
  } else if (!write_off(loaded, asked)) {
    Verdict verdict = unreadable(loaded.id);
    if (const auto damage = damage_of(loaded)) std::get<Refused>(verdict).message = damage->what();
    effects.push_back({.action = AnswerVerb{asked.reply, std::move(verdict)}});
  }
}

/// The store may also refuse the row that parks a job. The job is then parked by its head alone. If
/// even that is refused, the job rests with this host until a verb loads it again (N18).
bool Engine::State::gives_up_recording(const LoadedJob& loaded) {
  constexpr int refusals_max = 4;
  const auto count = refusals.find(loaded.id);
  if (count == refusals.end()) return false;
  const bool is_fresh = refused_records.contains(loaded.id);
  if (is_fresh && (count->second < refusals_max || has_call_alive(loaded.id))) return false;
  if (is_fresh && count->second < 2 * refusals_max && !is_settled(loaded.head.word)) {
    count->second = 2 * refusals_max;
    changes.push_back(parking_of(loaded, JobWord::parked, now.wall));
    report_parking(loaded, "not_stored", {});
    return true;
  }
  refusals.erase(count);
  return is_fresh;
}

bool Engine::State::keep_in_quarantine(const LoadedJob& loaded, JobState& job) {
  if (job.settled) return false;
  const auto suspect = std::ranges::find_if(settings.suspects, [&job](const Suspect& each) {
    return each.job == job.id && !job.request_ids.contains(each.failure_id);
  });
  const bool is_new = suspect != settings.suspects.end();
  if (!is_new && !job.quarantine) return false;
  // A claim leaves the job to a load that follows it, which decides together with the verbs.
  if (loading.contains(job.id)) return true;
  if (!is_new && is_released_by_verb(job)) return false;

  const JobWord word = is_prepared(job) ? JobWord::prepared : JobWord::parked;
  changes.push_back(parking_of(loaded, word, now.wall));
  if (is_new) {
    const JournalRow row{job.rows + 1,
                         std::max(now.wall, job.last_at),
                         {OperatorActed{.verb = std::string(quarantine_verb),
                                        .request_id = suspect->failure_id,
                                        .actor = "stepd",
                                        .reason = suspect->message}}};
    apply(job, row);
    Change& change = changes.back();
    change.row = row.number;
    change.at = row.at;
    change.entries = encode(row.entries);
    report_parking(loaded, "quarantined", {.message = suspect->message});
  }
  refuse_deferred_verbs(job);
  return true;
}

bool Engine::State::is_released_by_verb(const JobState& job) const {
  const auto waiting = deferred.find(job.id);
  if (waiting == deferred.end()) return false;
  return std::ranges::any_of(waiting->second, [&](const Event& event) {
    const auto* asked = std::get_if<VerbRequested>(&event);
    return asked != nullptr && is_of_tenant(*asked, job) &&
           std::holds_alternative<Entries>(decide(job, asked->verb, rulebook()));
  });
}

void Engine::State::refuse_deferred_verbs(const JobState& job) {
  const auto waiting = deferred.find(job.id);
  if (waiting == deferred.end()) return;
  std::erase_if(waiting->second, [&](const Event& event) {
    const auto* asked = std::get_if<VerbRequested>(&event);
    if (asked == nullptr) return false;
    Verdict verdict = not_found(job.id);
    if (is_of_tenant(*asked, job)) {
      const Decision decision = decide(job, asked->verb, rulebook());
      const auto* refused = std::get_if<Refused>(&decision);
      verdict = refused != nullptr ? *refused : refusal_in_quarantine(job);
    }
    effects.push_back({.action = AnswerVerb{asked->reply, std::move(verdict)}});
    return true;
  });
}

}  // namespace stepd::engine
