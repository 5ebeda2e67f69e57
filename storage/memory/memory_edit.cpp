#include "storage/memory/memory_edit.hpp"

#include <algorithm>
#include <limits>
#include <tuple>
#include <utility>

#include "storage/key_holder.hpp"
#include "storage/storable.hpp"

namespace stepd::storage {
namespace {

using engine::JobWord;
using engine::StepBlob;

auto place_of(const StepBlob& blob) { return std::tie(blob.step, blob.phase, blob.kind, blob.key); }

void keep(std::vector<StepBlob>& blobs, const StepBlob& blob) {
  const auto before = [](const StepBlob& a, const StepBlob& b) {
    return place_of(a) < place_of(b);
  };
  const auto found = std::lower_bound(blobs.begin(), blobs.end(), blob, before);
  if (found == blobs.end() || place_of(*found) != place_of(blob)) {
    blobs.insert(found, blob);
  } else if (blob.kind == StepBlob::Kind::checkpoint) {
    found->bytes = blob.bytes;
  }
}

std::optional<JobId> parent_of(const MemoryRecord::Job& job) {
  return job.parent ? std::optional(job.parent->job) : std::nullopt;
}

bool expired(const MemoryRecord::Job& job, const Expiry& expiry) {
  const engine::JobHead& head = job.kept.head;
  if (!head.settled_at || job.outermost) return false;
  return job.kept.imported_at.value_or(*head.settled_at) <
         (head.word == JobWord::succeeded ? expiry.succeeded_before : expiry.unsuccessful_before);
}

const std::string& definition_of(const MemoryRecord& record, const NewJob& job) {
  if (!job.derivation || job.derivation->later_definition.empty()) return job.definition;
  const bool was_rerun = std::ranges::any_of(record.derived, [&job](const auto& row) {
    return row.first.first == job.derivation->origin &&
           row.second.kind == engine::Origin::Kind::rerun;
  });
  const LetterRow* delivery = dead_delivery(record, job);
  const bool is_spent = was_rerun || (delivery != nullptr && delivery->keys_spent);
  return is_spent ? job.derivation->later_definition : job.definition;
}

/// Its due time may be the moment when it was accepted or woken, and no instant that it waits for.
bool may_be_due_at_once(const MemoryRecord& record, JobId id) {
  const JobWord word = record.jobs.at(id)->kept.head.word;
  const Mail mail = mail_of(record, id);
  const bool has_permit_news = std::ranges::any_of(mail.permits, [](const engine::Permit& permit) {
    return permit.cancelled ||
           (!is_waiting(permit.state) && permit.state != engine::PermitState::used);
  });
  return has_permit_news || word == JobWord::queued || word == JobWord::running ||
         word == JobWord::compensating || !mail.posts.empty() || !mail.children.empty() ||
         mail.parent_turned_back;
}

}  // namespace

std::optional<Duplicate> job_of_key(const MemoryRecord& record, const std::string& tenant,
                                    const engine::SubmitKey& key, TimePoint now) {
  const JobId beyond{std::numeric_limits<std::int64_t>::max()};
  auto found = record.keys.upper_bound({key.key, tenant, beyond});
  if (found == record.keys.begin()) return std::nullopt;
  const auto& [name, row] = *--found;
  const auto& [its_key, its_tenant, id] = name;
  if (its_key != key.key || its_tenant != tenant) return std::nullopt;
  KeyHolder holder{{id, row.content}, row.word, row.settled_at};
  if (const auto job = record.jobs.find(id); job != record.jobs.end() && !row.settled_at) {
    holder.word = job->second->kept.head.word;
    holder.settled_at = job->second->kept.head.settled_at;
  }
  if (gives_way(holder, key, now)) return std::nullopt;
  return holder.job;
}

std::optional<Duplicate> MemoryEdit::holder(const NewJob& submit) const {
  return submit.key ? job_of_key(record_, submit.tenant, *submit.key, submit.at) : std::nullopt;
}

std::optional<JobId> last_undo(const MemoryRecord& record, JobId origin) {
  std::optional<JobId> last;
  for (auto row = record.derived.lower_bound({origin, {}});
       row != record.derived.end() && row->first.first == origin; ++row) {
    if (row->second.kind == engine::Origin::Kind::undo) last = row->second.job;
  }
  if (!last) return std::nullopt;
  const auto later = last_undo(record, *last);
  return later ? later : last;
}

std::optional<Underivable> MemoryEdit::undone(JobId origin) const {
  const auto by = last_undo(record_, origin);
  if (!by) return std::nullopt;
  const auto undo = record_.jobs.find(*by);
  const bool failed = undo != record_.jobs.end() && undo->second->kept.head.word == JobWord::failed;
  return Underivable{.why = Underivable::Why::undone, .job = *by, .failed = failed};
}

std::optional<Underivable> MemoryEdit::objection(const engine::Derivation& derivation) const {
  using Why = Underivable::Why;
  const auto known = record_.derived.find({derivation.origin, derivation.request_id});
  if (known != record_.derived.end()) {
    return Underivable{.why = Why::asked_before,
                       .job = known->second.job,
                       .kind = known->second.kind,
                       .content = known->second.content};
  }
  if (!record_.jobs.contains(derivation.origin)) return Underivable{Why::gone, derivation.origin};
  const auto is_imported = [this](JobId id) { return record_.jobs.at(id)->kept.imported_at; };
  if (is_imported(derivation.origin)) return Underivable{Why::imported, derivation.origin};
  if (derivation.kind == engine::Origin::Kind::undo) {
    if (auto by = undone(derivation.origin)) return by;
  }
  const auto relying = relying_on(derivation.origin);
  if (relying && derivation.kind == engine::Origin::Kind::undo) {
    return Underivable{Why::relied_on, *relying};
  }
  for (const JobId id : derivation.relies_on) {
    if (!record_.jobs.contains(id) || is_imported(id)) return Underivable{Why::gone, id};
    if (derivation.goes_on) continue;
    if (auto by = undone(id)) return by;
  }
  return std::nullopt;
}

std::optional<JobId> MemoryEdit::relying_on(JobId origin) const {
  for (const auto& [id, job] : record_.jobs) {
    const JobWord word = job->kept.head.word;
    const bool counts = !engine::is_settled(word) || word == JobWord::succeeded;
    const auto& kept = job->relies_on;
    const bool relies = std::find(kept.begin(), kept.end(), origin) != kept.end();
    if (counts && relies && !last_undo(record_, id)) return id;
  }
  return std::nullopt;
}

std::optional<JobId> MemoryEdit::unsettled_from(JobId origin) const {
  for (auto row = record_.derived.lower_bound({origin, {}});
       row != record_.derived.end() && row->first.first == origin; ++row) {
    const auto job = record_.jobs.find(row->second.job);
    if (job != record_.jobs.end() && !job->second->kept.head.settled_at) return job->first;
  }
  for (const auto& [id, job] : record_.jobs) {
    const auto& kept = job->relies_on;
    const bool relies = std::find(kept.begin(), kept.end(), origin) != kept.end();
    if (relies && !job->kept.head.settled_at) return id;
  }
  return std::nullopt;
}

/// The job that this one undoes or whose undo it goes on with.
std::optional<JobId> MemoryEdit::undone_by(JobId undo) const {
  for (const auto& [name, row] : record_.derived) {
    if (row.job == undo && row.kind == engine::Origin::Kind::undo) return name.first;
  }
  return std::nullopt;
}

/// The job that this one undoes and the one whose step has started it, and likewise upwards: each
/// may still want to know how it ended, to undo it, or what its undo came to.
std::optional<JobId> MemoryEdit::referring(JobId id) const {
  if (const auto by = unsettled_from(id)) return by;
  const auto job = record_.jobs.find(id);
  const bool is_there = job != record_.jobs.end();  // an undo in the middle may be gone
  for (const auto& above : {is_there ? parent_of(*job->second) : std::nullopt, undone_by(id)}) {
    if (!above) continue;
    const auto there = record_.jobs.find(*above);
    if (there != record_.jobs.end() && !there->second->kept.head.settled_at) return above;
    if (const auto by = referring(*above)) return by;
  }
  return std::nullopt;
}

void MemoryEdit::copy_compensation_blobs(JobId from, Job& to) const {
  for (const StepBlob& blob : record_.jobs.at(from)->blobs) {
    if (blob.phase == engine::Phase::compensate) to.blobs.push_back(blob);
  }
}

/// A rerun stands for what its origin stands for.
void MemoryEdit::share_key(JobId origin, LoadedJob& rerun) {
  rerun.key = record_.jobs.at(origin)->kept.key;
  if (rerun.key.empty()) return;
  const engine::ContentHash content = record_.keys.at({rerun.key, rerun.tenant, origin}).content;
  record_.keys[{rerun.key, rerun.tenant, rerun.id}].content = content;
}

SubmitResult MemoryEdit::insert(const NewJob& submit) {
  if (submit.derivation) {
    if (const auto why = objection(*submit.derivation)) return *why;
  }
  if (submit.key) {
    if (const auto duplicate = holder(submit)) return *duplicate;
  }
  require_storable(submit);
  auto job = std::make_shared<Job>();
  job->parent = submit.parent;
  if (submit.parent) job->outermost = submit.outermost;
  job->tags.insert(submit.tags.begin(), submit.tags.end());
  if (submit.derivation) {
    job->relies_on = submit.derivation->relies_on;
    job->made_by = submit.derivation->request_id;
    if (submit.derivation->goes_on) copy_compensation_blobs(submit.derivation->origin, *job);
  }
  job->kept = {.id = submit.id,
               .tenant = submit.tenant,
               .name = submit.name,
               .key = submit.key ? submit.key->key : std::string{},
               .head = submit.head,
               .definition = definition_of(record_, submit),
               .rows = {{.number = 1, .at = submit.at, .entries = submit.first_row}}};
  if (submit.key) {
    record_.keys[{submit.key->key, submit.tenant, submit.id}].content = submit.key->content;
  } else if (submit.derivation && submit.derivation->kind == engine::Origin::Kind::rerun) {
    share_key(submit.derivation->origin, job->kept);
  }
  if (!record_.jobs.emplace(submit.id, std::move(job)).second) {
    refuse(submit.id, "there is a job of this id already");
  }
  if (submit.derivation) {
    const engine::Derivation& from = *submit.derivation;
    record_.derived[{from.origin, from.request_id}] = {from.kind, submit.id, from.content};
    if (from.kind == engine::Origin::Kind::rerun) {
      revive_letter(record_, submit);
      auto origin = std::make_shared<Job>(*record_.jobs.at(from.origin));
      origin->kept.head.attention = false;
      record_.jobs.at(from.origin) = std::move(origin);
    }
  }
  record_.highest_id = std::max(record_.highest_id, submit.id);
  if (submit.claimed && !engine::is_settled(submit.head.word)) claimed_.insert(submit.id);
  return Committed{};
}

ChangeResult MemoryEdit::apply(const Change& change, Exchange& exchange) {
  const auto found = record_.jobs.find(change.job);
  if (found == record_.jobs.end()) return Conflict{};
  const std::uint64_t last = found->second->kept.rows.back().number;
  if (change.row != 0 && change.row != last + 1) return Conflict{};
  if (!exchange.allows(change)) return Conflict{};
  require_storable(change, std::max(last, change.row));
  if (change.remove) {
    if (const auto parent = keeper_of(*found->second)) return Referred{*parent, true};
    if (const auto by = referring(change.job)) return Referred{*by};
    remove(change.job, change.at);
    remove_bodies(bodies_at_once);
    return Committed{};
  }

  auto job = std::make_shared<Job>(*found->second);
  auto& rows = job->kept.rows;
  if (change.row != 0) rows.push_back({change.row, change.at, change.entries});
  for (const std::uint64_t dropped : change.dropped_rows) {
    std::erase_if(rows, [&](const engine::StoredRow& row) { return row.number == dropped; });
  }
  if (change.head) job->kept.head = *change.head;
  job->tags.insert(change.tags.begin(), change.tags.end());
  for (const StepBlob& blob : change.blobs) keep(job->blobs, blob);
  if (change.release || engine::is_settled(job->kept.head.word)) claimed_.erase(change.job);
  found->second = std::move(job);
  exchange.apply(change);
  return Committed{};
}

void MemoryEdit::remove(JobId id, TimePoint at) {
  const auto found = record_.jobs.find(id);
  const LoadedJob& job = found->second->kept;
  const auto key = record_.keys.find({job.key, job.tenant, id});
  if (key != record_.keys.end() && !job.imported_at) {
    key->second.word = job.head.word;
    key->second.settled_at = job.head.settled_at.value_or(at);
  }
  record_.jobs.erase(found);
  const auto is_of_job = [id](const auto& row) { return std::get<0>(row.first) == id; };
  std::erase_if(record_.waits, is_of_job);
  std::erase_if(record_.broods, is_of_job);
  std::erase_if(record_.children, is_of_job);
  claimed_.erase(id);
  forget_derived(id);
}

std::optional<JobId> MemoryEdit::keeper_of(const Job& job) const {
  const auto parent = job.outermost ? parent_of(job) : std::nullopt;
  return parent && record_.jobs.contains(*parent) ? parent : std::nullopt;
}

/// One that another job still needs becomes an ordinary job, and expires as such.
std::size_t MemoryEdit::remove_bodies(std::size_t limit) {
  std::size_t count = 0;
  for (auto next = record_.jobs.begin(); next != record_.jobs.end() && count < limit;) {
    auto& [id, job] = *next++;
    if (!job->outermost || keeper_of(*job)) continue;
    ++count;
    if (job->kept.head.settled_at && !referring(id)) {
      remove(id, {});
      continue;
    }
    auto ordinary = std::make_shared<Job>(*job);
    ordinary->outermost.reset();
    job = std::move(ordinary);
  }
  return count;
}

/// What has gone on with an undo is told of for as long as the job is there that is undone, so the
/// rows of undos that are gone go with that one.
void MemoryEdit::forget_derived(JobId gone) {
  if (undone_by(gone)) return;
  std::optional<JobId> next;
  for (const auto& [name, row] : record_.derived) {
    if (name.first == gone && row.kind == engine::Origin::Kind::undo) next = row.job;
  }
  std::erase_if(record_.derived, [gone](const auto& row) { return row.first.first == gone; });
  if (next && !record_.jobs.contains(*next)) forget_derived(*next);
}

void MemoryEdit::move_waits(TimePoint now, engine::Duration leap) {
  for (auto& [id, job] : record_.jobs) {
    const engine::JobHead& head = job->kept.head;
    if (!head.due) continue;
    const bool is_span = head.wait != engine::Duration::zero();
    const bool is_ahead = leap <= engine::Duration::zero() && *head.due > now;
    if (!is_span && !(is_ahead && may_be_due_at_once(record_, id))) continue;
    auto moved = std::make_shared<Job>(*job);
    moved->kept.head.due = is_span ? engine::end_after_leap(*head.due, head.wait, leap, now) : now;
    job = std::move(moved);
  }
}

std::size_t MemoryEdit::offer(const std::set<std::string>& types, TimePoint now,
                              std::size_t limit) {
  std::size_t count = 0;
  for (auto& [id, job] : record_.jobs) {
    if (count == limit) break;
    const engine::JobHead& head = job->kept.head;
    const auto is_offered = [&types](const std::string& type) { return types.contains(type); };
    const bool waits = is_offered(head.needs) || std::ranges::any_of(head.also_needs, is_offered);
    if (head.settled_at || head.needs.empty() || !waits) continue;
    auto offered = std::make_shared<Job>(*job);
    offered->kept.head.needs.clear();
    offered->kept.head.also_needs.clear();
    offered->kept.head.due = std::min(head.due.value_or(now), now);
    job = std::move(offered);
    ++count;
  }
  return count;
}

std::size_t MemoryEdit::expire(const Expiry& expiry, std::size_t limit) {
  std::vector<JobId> gone;
  for (const auto& [id, job] : record_.jobs) {
    if (gone.size() == limit) break;
    if (!expired(*job, expiry)) continue;
    if (!referring(id)) gone.push_back(id);
  }
  for (const JobId id : gone) remove(id, {});

  std::size_t count = gone.size() + remove_bodies(limit - gone.size());
  for (auto event = record_.events.begin(); event != record_.events.end() && count < limit;) {
    const MemoryRecord::EventRow& row = event->second;
    const bool outlived = row.line.at < expiry.events_before &&
                          (!row.line.given_to || row.recorded) && !record_.is_unsettled(row.by);
    event = outlived ? (++count, record_.events.erase(event)) : std::next(event);
  }
  for (auto key = record_.keys.begin(); key != record_.keys.end() && count < limit;) {
    const bool outlived = key->second.settled_at && *key->second.settled_at < expiry.keys_before;
    key = outlived ? (++count, record_.keys.erase(key)) : std::next(key);
  }
  return count + expire_messages(record_, expiry, limit - count);
}

}  // namespace stepd::storage
