#include "storage/memory/memory_edit.hpp"

#include <algorithm>
#include <limits>
#include <tuple>
#include <utility>

#include "storage/job_streams.hpp"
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
         mail.parent_turned_back || mail.discarded;
}

std::optional<KeyHolder> holder_of_key(const MemoryRecord& record, const std::string& tenant,
                                       const engine::SubmitKey& key) {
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
  return holder;
}

}  // namespace

std::optional<Duplicate> job_of_key(const MemoryRecord& record, const std::string& tenant,
                                    const engine::SubmitKey& key, TimePoint now) {
  const auto holder = holder_of_key(record, tenant, key);
  return holder && !gives_way(*holder, key, now) ? std::optional(holder->job) : std::nullopt;
}

std::optional<Duplicate> MemoryEdit::duplicate_of(const NewJob& submit) {
  if (!submit.key) return std::nullopt;
  const auto uses = [this](std::int64_t digest) {
    return record_.expired_ids.contains(digest) ? record_.expired_ids.at(digest) : 0;
  };
  return answer_to_key(holder_of_key(record_, submit.tenant, *submit.key), submit, uses);
}

MemoryRecord::Job& MemoryEdit::edit(JobId id) {
  const auto copy = std::make_shared<Job>(*record_.jobs.at(id));
  record_.jobs.at(id) = copy;
  return *copy;
}

std::optional<JobOutline> MemoryEdit::outline(JobId id) {
  const auto found = record_.jobs.find(id);
  if (found == record_.jobs.end()) return std::nullopt;
  const Job& job = *found->second;
  return JobOutline{
      job.kept.head.word,        job.kept.head.settled_at,
      job.kept.imported_at,      job.parent ? std::optional(job.parent->job) : std::nullopt,
      job.outermost.has_value(), job.kept.head.attention};
}

std::vector<DerivedRow> MemoryEdit::derived(JobId origin) {
  const auto found = record_.derived.find(origin);
  return found == record_.derived.end() ? std::vector<DerivedRow>{} : found->second;
}

std::optional<JobId> MemoryEdit::undone_by(JobId undo) {
  for (const auto& [origin, rows] : record_.derived) {
    const auto made = std::ranges::find(rows, undo, &DerivedRow::job);
    if (made != rows.end() && made->kind == engine::Origin::Kind::undo) return origin;
  }
  return std::nullopt;
}

std::vector<JobId> MemoryEdit::relying_on(JobId origin) {
  std::vector<JobId> relying;
  for (const auto& [id, job] : record_.jobs) {
    if (std::ranges::find(job->relies_on, origin) != job->relies_on.end()) relying.push_back(id);
  }
  return relying;
}

void MemoryEdit::copy_compensation_blobs(JobId origin, JobId undo) {
  Job& to = edit(undo);
  for (const StepBlob& blob : record_.jobs.at(origin)->blobs) {
    if (blob.phase == engine::Phase::compensate) to.blobs.push_back(blob);
  }
}

void MemoryEdit::move_events(JobId origin, JobId rerun) {
  for (auto& [number, event] : record_.events) {
    if (event.line.job == origin && !event.line.given_to) event.line.job = rerun;
  }
}

void MemoryEdit::share_key(JobId origin, JobId rerun) {
  const LoadedJob& from = record_.jobs.at(origin)->kept;
  if (from.key.empty()) return;
  edit(rerun).kept.key = from.key;
  const engine::ContentHash content = record_.keys.at({from.key, from.tenant, origin}).content;
  record_.keys[{from.key, from.tenant, rerun}].content = content;
}

void MemoryEdit::insert(const NewJob& submit) {
  auto job = std::make_shared<Job>();
  job->parent = submit.parent;
  if (submit.parent) job->outermost = submit.outermost;
  job->tags.insert(submit.tags.begin(), submit.tags.end());
  if (submit.derivation) {
    const engine::Derivation& from = *submit.derivation;
    job->relies_on = from.relies_on;
    job->made_by = from.request_id;
    record_.derived[from.origin].push_back({from.request_id, from.kind, submit.id, from.content});
  }
  job->kept = {.id = submit.id,
               .tenant = submit.tenant,
               .name = submit.name,
               .key = submit.key ? submit.key->key : std::string{},
               .head = submit.head,
               .definition = submit.definition,
               .rows = {{.number = 1, .at = submit.at, .entries = submit.first_row}}};
  if (submit.key) {
    record_.keys[{submit.key->key, submit.tenant, submit.id}].content = submit.key->content;
  }
  if (!record_.jobs.emplace(submit.id, std::move(job)).second) {
    refuse(submit.id, "there is a job of this id already");
  }
  record_.highest_id = std::max(record_.highest_id, submit.id);
  if (submit.claimed && !engine::is_settled(submit.head.word)) claimed_.insert(submit.id);
}

ChangeResult MemoryEdit::apply(const Change& change, Exchange& exchange) {
  const auto found = record_.jobs.find(change.job);
  if (found == record_.jobs.end()) return Conflict{};
  const std::uint64_t last = found->second->kept.rows.back().number;
  if (change.row != 0 && change.row != last + 1) return Conflict{};
  if (!exchange.allows(change)) return Conflict{};
  require_storable(change, std::max(last, change.row));
  if (change.remove) {
    JobRetention retention(*this, *this);
    if (const auto referred = retention.remove(change.job, change.at)) return *referred;
    retention.remove_bodies(bodies_at_once);
    return Committed{};
  }

  auto job = std::make_shared<Job>(*found->second);
  auto& rows = job->kept.rows;
  if (change.replacement) {
    job->kept.definition = change.replacement->definition;
    rows = {{1, rows.front().at, change.replacement->first_row}};
    std::erase_if(record_.waits,
                  [&change](const auto& wait) { return std::get<0>(wait.first) == change.job; });
  }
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
    key->second.settled_at = key_time(job.key, job.head.settled_at.value_or(at));
  }
  record_.jobs.erase(found);
  const auto is_of_job = [id](const auto& row) { return std::get<0>(row.first) == id; };
  std::erase_if(record_.waits, is_of_job);
  std::erase_if(record_.broods, is_of_job);
  std::erase_if(record_.children, is_of_job);
  std::erase_if(record_.logs,
                [id](const auto& row) { return job_of_key(row.second.chunk.call.job) == id; });
  for (auto& [name, owner] : record_.owners) owner.jobs.erase(id);
  claimed_.erase(id);
}

std::vector<JobId> MemoryEdit::orphans(std::size_t limit) {
  std::vector<JobId> found;
  for (const auto& [id, job] : record_.jobs) {
    const bool is_orphan =
        job->outermost && job->parent && !record_.jobs.contains(job->parent->job);
    if (is_orphan && found.size() < limit) found.push_back(id);
  }
  return found;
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
    if (head.due > now) offered->kept.head.wait = {};  // Its wait does not end now.
    offered->kept.head.due = std::min(head.due.value_or(now), now);
    job = std::move(offered);
    ++count;
  }
  return count;
}

std::size_t MemoryEdit::expire(const Expiry& expiry, std::size_t limit) {
  if (expiry.unused != nullptr) *expiry.unused = {};
  std::vector<JobId> all;
  all.reserve(record_.jobs.size());
  for (const auto& [id, job] : record_.jobs) all.push_back(id);
  JobRetention retention(*this, *this);
  std::size_t count = retention.expire(expiry, all, limit);
  count += retention.remove_bodies(limit - count);
  count += expire_owners(expiry.unlinked_before, limit - count);
  for (auto event = record_.events.begin(); event != record_.events.end() && count < limit;) {
    const MemoryRecord::EventRow& row = event->second;
    const bool outlived = row.line.at < expiry.events_before &&
                          (!row.line.given_to || row.recorded) && !record_.is_unsettled(row.by) &&
                          !record_.is_unsettled(row.line.job);
    const bool is_unused = !row.line.given_to && (!row.by || row.by != row.line.job);
    if (outlived && is_unused && expiry.unused != nullptr) ++expiry.unused->events;
    event = outlived ? (++count, record_.events.erase(event)) : std::next(event);
  }
  for (auto key = record_.keys.begin(); key != record_.keys.end() && count < limit;) {
    const bool outlived = std::ranges::any_of(expired_keys(expiry), [&](const ExpiredKeys& range) {
      return key->second.settled_at >= range.from && key->second.settled_at < range.before;
    });
    const auto digest = digest_of_key(std::get<1>(key->first), std::get<0>(key->first));
    if (outlived && digest) ++record_.expired_ids[*digest];
    key = outlived ? (++count, record_.keys.erase(key)) : std::next(key);
  }
  return count + expire_messages(record_, expiry, limit - count);
}

}  // namespace stepd::storage
