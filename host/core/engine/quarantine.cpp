#include "host/core/engine/quarantine.hpp"

#include <algorithm>
#include <utility>

#include "host/core/engine/job_permits.hpp"
#include "host/core/engine/verb_answers.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"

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

/// The record keeps its number of rows, so that the job's next row fits.
std::optional<ReplacementRecord> write_off_record(LoadedJob& loaded, const VerbRequested& asked) {
  if (!writes_off(asked, loaded)) return std::nullopt;
  ReplacementRecord record{encode(*asked.verb.replacement),
                           encode(first_row_of_written_off(*asked.verb.replacement, loaded.mail))};
  loaded.definition = record.definition;
  loaded.rows = {{loaded.rows.back().number, loaded.rows.front().at, record.first_row}};
  loaded.shared_values = {};
  loaded.mail.posts.clear();
  return record;
}

void Quarantine::report_parking(const LoadedJob& loaded, std::string_view reason, Error error) {
  StepTrouble trouble{.kind = StepTrouble::Kind::attention,
                      .job = loaded.id,
                      .reason = reason,
                      .error = std::move(error),
                      .tenant = loaded.tenant};
  output_.effects.push_back({CommitEffect::On::change, output_.changes.size() - 1,
                             TellTrouble{std::make_unique<StepTrouble>(std::move(trouble))}});
}

/// A damaged or newer record parks its job; other jobs continue.
void Quarantine::set_unreadable_aside(const LoadedJob& loaded) {
  if (is_settled(loaded.head.word)) return;
  // A write-off needs the job and its permits as they were loaded.
  const auto asks_for_it = [&loaded](const Event& event) {
    const auto* asked = std::get_if<VerbRequested>(&event);
    return asked != nullptr && writes_off(*asked, loaded);
  };
  if (std::ranges::any_of(loads_.deferred(loaded.id), asks_for_it)) return;
  output_.changes.push_back(parking_of(loaded, JobWord::parked, host_.now.wall));
  const auto damage = damage_of(loaded);
  report_parking(loaded, "record_unreadable", damage ? damage->error() : Error{});
}

/// The store may also refuse the row that parks a job. The job is then parked by its head alone. If
/// even that is refused, the job rests with this host until a verb loads it again (N18).
bool Quarantine::gives_up_recording(const LoadedJob& loaded) {
  constexpr int refusals_max = 4;
  const auto count = refusals_.find(loaded.id);
  if (count == refusals_.end()) return false;
  const bool is_fresh = refused_.contains(loaded.id);
  if (is_fresh && (count->second < refusals_max || calls_.has_alive(loaded.id))) return false;
  if (is_fresh && count->second < 2 * refusals_max && !is_settled(loaded.head.word)) {
    count->second = 2 * refusals_max;
    output_.changes.push_back(parking_of(loaded, JobWord::parked, host_.now.wall));
    report_parking(loaded, "not_stored", {});
    return true;
  }
  refusals_.erase(count);
  return is_fresh;
}

bool Quarantine::keep(const LoadedJob& loaded, JobState& job) {
  if (job.settled) return false;
  const auto suspect = std::ranges::find_if(host_.settings.suspects, [&job](const Suspect& each) {
    return each.job == job.id && !(job.failure_ids && job.failure_ids->contains(each.failure_id));
  });
  const bool is_new = suspect != host_.settings.suspects.end();
  if (!is_new && !job.quarantine) return false;
  // A claim leaves the job to a load that follows it, which decides together with the verbs.
  if (loads_.is_loading(job.id)) return true;
  if (!is_new && is_released_by_verb(job)) return false;

  const JobWord word = is_prepared(job) ? JobWord::prepared : JobWord::parked;
  output_.changes.push_back(parking_of(loaded, word, host_.now.wall));
  if (is_new) {
    const JournalRow row{
        job.rows + 1,
        std::max(host_.now.wall, job.last_at),
        {Quarantined{.failure_id = suspect->failure_id, .assertion = suspect->message}}};
    apply(job, row);
    Change& change = output_.changes.back();
    change.row = row.number;
    change.at = row.at;
    change.entries = encode(row.entries);
    report_parking(loaded, "quarantined", {.message = suspect->message});
  }
  refuse_deferred_verbs(job);
  return true;
}

bool Quarantine::is_released_by_verb(const JobState& job) const {
  return std::ranges::any_of(loads_.deferred(job.id), [&](const Event& event) {
    const auto* asked = std::get_if<VerbRequested>(&event);
    return asked != nullptr && is_of_tenant(*asked, job) &&
           std::holds_alternative<Entries>(decide(job, asked->verb, host_.rulebook()));
  });
}

void Quarantine::refuse_deferred_verbs(const JobState& job) {
  loads_.erase_deferred_if(job.id, [&](const Event& event) {
    const auto* asked = std::get_if<VerbRequested>(&event);
    if (asked == nullptr) return false;
    Verdict verdict = not_found(job.id);
    if (is_of_tenant(*asked, job)) {
      const Decision decision = decide(job, asked->verb, host_.rulebook());
      const auto* refused = std::get_if<Refused>(&decision);
      verdict = refused != nullptr ? *refused : refusal_in_quarantine(job);
    }
    output_.answer(asked->reply, std::move(verdict));
    return true;
  });
}

}  // namespace stepd::engine
