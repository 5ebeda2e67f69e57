#include "storage/memory/memory_store.hpp"

#include <algorithm>
#include <array>
#include <set>
#include <utility>

#include "storage/memory/memory_edit.hpp"

namespace stepd::storage {
namespace {

using engine::JobWord;
using Job = MemoryRecord::Job;

bool passes(const MemoryRecord& record, const JobFilter& filter, const Job& job) {
  const LoadedJob& kept = job.kept;
  if (!filter.tenant.empty() && kept.tenant != filter.tenant) return false;
  if (!filter.name.empty() && kept.name != filter.name) return false;
  if (!filter.key.empty() && kept.key != filter.key) return false;
  if (filter.attention && needs_attention(record, job) != *filter.attention) return false;
  if (filter.child && job.parent.has_value() != *filter.child) return false;
  if (filter.body && job.outermost.has_value() != *filter.body) return false;
  if (filter.successful_undo && is_successful_undo(record, job) != *filter.successful_undo) {
    return false;
  }
  if (!filter.not_made_by.empty() && filter.not_made_by == job.made_by) return false;
  return filter.words.empty() ||
         std::find(filter.words.begin(), filter.words.end(), shown_word(job)) != filter.words.end();
}

JobLine line_of(const MemoryRecord& record, const Job& job) {
  JobLine line{job.kept.id, job.kept.tenant, job.kept.name, job.kept.key, job.kept.head};
  line.is_body = job.outermost.has_value();
  line.head.attention = needs_attention(record, job);
  line.head.also_needs.clear();
  line.head.word = shown_word(job);
  return line;
}

std::uint64_t bytes_of(const Job& job) {
  std::uint64_t bytes = job.kept.definition.size();
  for (const auto& row : job.kept.rows) bytes += row.entries.size();
  for (const auto& blob : job.blobs) bytes += blob.bytes.size();
  return bytes;
}

std::map<std::string, TenantLine> tenants_of(const MemoryRecord& record) {
  std::map<std::string, TenantLine> tenants;
  const auto named = [&tenants](const std::string& name) -> TenantLine& {
    return tenants.try_emplace(name, TenantLine{.name = name}).first->second;
  };
  named("default");
  std::set<JobId> flagged;
  for (const auto& [id, job] : record.jobs) {
    const bool counts =
        job->kept.head.attention && flagged.insert(job->outermost.value_or(id)).second;
    named(job->kept.tenant).attention += counts ? 1 : 0;
  }
  for (const auto& [number, event] : record.events) named(event.tenant);
  for (const auto& [number, message] : record.messages) named(message.tenant);
  for (const auto& [name, state] : record.states) named(std::get<0>(name));
  using enum engine::DefinitionKind;
  for (const auto& [key, row] : record.definitions) {
    const std::array kinds{workflow, subscription, queue, schedule, webhook};
    if (!row.deleted_at && std::ranges::contains(kinds, key.kind)) named(key.tenant);
  }
  for (const auto& [number, letter] : record.letters) {
    if (letter.state != LetterState::dead) continue;
    TenantLine& tenant = named(record.messages.at(letter.message).tenant);
    ++(letter.reason == DeadReason::no_instance ? tenant.early_letters : tenant.dead_letters);
  }
  return tenants;
}

}  // namespace

JobWord shown_word(const MemoryRecord::Job& job) {
  const JobWord word = job.kept.head.word;
  return word == JobWord::queued && job.kept.rows.back().number > 1 ? JobWord::running : word;
}

bool needs_attention(const MemoryRecord& record, const MemoryRecord::Job& job) {
  const auto brood = record.broods.lower_bound({job.kept.id, 0});
  const bool has_children = brood != record.broods.end() && brood->first.first == job.kept.id;
  return job.kept.head.attention || (has_children && troubled_body_in(record, job.kept.id));
}

bool is_successful_undo(const MemoryRecord& record, const MemoryRecord::Job& job) {
  const auto made_it = [&job](const auto& of_origin) {
    return std::ranges::any_of(of_origin.second, [&job](const DerivedRow& row) {
      return row.job == job.kept.id && row.kind == engine::Origin::Kind::undo;
    });
  };
  return job.kept.head.word == JobWord::compensated && std::ranges::any_of(record.derived, made_it);
}

std::vector<JobId> take_from_backlogs(Backlogs& backlogs, const MemoryRecord& record,
                                      const std::set<JobId>& claimed,
                                      const engine::ClaimJobs& ask) {
  std::map<BacklogGroup, std::vector<JobId>> waiting;
  for (const auto& [id, job] : record.jobs) {
    for (const BacklogGroup& group : backlog_groups(job->kept.tenant, job->kept.head)) {
      if (!claimed.contains(id)) waiting[group].push_back(id);
    }
  }
  for (const auto& [group, jobs] : waiting) backlogs.note(group, {jobs.front(), jobs.back()});
  const Backlogs::Choice choice = backlogs.choose(ask, [&](std::span<BacklogRead> reads) {
    for (BacklogRead& read : reads) {
      read.found = waiting[*read.group];
      read.found.resize(std::min(read.found.size(), read.count));
    }
  });
  backlogs.keep(choice);
  return choice.jobs;
}

void MemoryStore::require_current(Epoch epoch) const {
  if (epoch.value > 0 && epoch == record_.epoch) return;
  throw StoreError{StoreError::Kind::fenced,
                   "another host has taken over: the record is at epoch " +
                       std::to_string(record_.epoch.value) + ", this write is of epoch " +
                       std::to_string(epoch.value)};
}

MemoryRecord MemoryStore::snapshot() const {
  const std::lock_guard lock{mutex_};
  return record_;
}

Epoch MemoryStore::acquire(engine::StoreName name) {
  const std::lock_guard lock{mutex_};
  const engine::Era begun{{record_.highest_id.value + 1}, name};
  std::erase_if(record_.eras, [&](const auto& era) { return era.first_job == begun.first_job; });
  record_.eras.push_back(begun);
  if (record_.lineage == engine::StoreName{}) record_.lineage = name;
  ++record_.epoch.value;
  claimed_.clear();
  return record_.epoch;
}

std::vector<engine::Era> MemoryStore::eras() {
  const std::lock_guard lock{mutex_};
  return record_.eras;
}

engine::StoreName MemoryStore::lineage() {
  const std::lock_guard lock{mutex_};
  return record_.lineage;
}

BatchResult MemoryStore::commit(Epoch epoch, std::span<const NewJob> submits,
                                std::span<const Change> changes,
                                std::span<const Posting> postings) {
  return commit_with_logs(epoch, {}, submits, changes, postings);
}

BatchResult MemoryStore::commit_with_logs(Epoch epoch, std::span<const LogChunk> chunks,
                                          std::span<const NewJob> submits,
                                          std::span<const Change> changes,
                                          std::span<const Posting> postings) {
  const std::lock_guard lock{mutex_};
  require_current(epoch);
  MemoryEdit edit{record_, claimed_};
  edit.append(chunks);
  const auto rows = exchange_rows(edit);
  const auto letters = letter_rows(edit);
  Exchange exchange{*rows, *letters};
  BatchResult result;
  for (const NewJob& submit : submits) {
    result.submits.push_back(accept_job(edit, *letters, submit));
    if (std::holds_alternative<Committed>(result.submits.back())) exchange.accepted(submit);
  }
  for (const Change& change : changes) result.changes.push_back(edit.apply(change, exchange));
  for (const Posting& posting : postings) result.postings.push_back(exchange.post(posting));
  exchange.tell(result);
  record_ = std::move(edit.record());
  claimed_ = std::move(edit.claimed());
  return result;
}

bool MemoryStore::open_bundle(Epoch epoch, engine::EventNumber up_to) {
  const std::lock_guard lock{mutex_};
  require_current(epoch);
  MemoryEdit edit{record_, claimed_};
  const bool found = Exchange{*exchange_rows(edit), *letter_rows(edit)}.open_bundle(up_to);
  record_ = std::move(edit.record());
  return found;
}

std::optional<engine::EventNumber> MemoryStore::last_bundled() {
  const std::lock_guard lock{mutex_};
  if (record_.bundles.empty()) return std::nullopt;
  return record_.bundles.back().message;
}

Claim MemoryStore::claim(Epoch epoch, TimePoint now, const engine::ClaimJobs& ask) {
  const std::lock_guard lock{mutex_};
  require_current(epoch);
  Claim claim;
  if (!ask.backlogs.empty()) {
    for (const JobId id : take_from_backlogs(backlogs_, record_, claimed_, ask)) {
      claim.jobs.push_back(loaded(id));
      claimed_.insert(id);
    }
    return claim;
  }
  std::map<std::pair<std::string_view, std::int32_t>, std::vector<DueJob>> due;
  for (const auto& [id, job] : record_.jobs) {
    const auto& when = job->kept.head.due;
    if (!when || claimed_.contains(id)) continue;
    if (*when <= now) {
      due[{job->kept.tenant, job->kept.head.priority}].push_back({*when, id});
    } else {
      claim.next_due = std::min(claim.next_due.value_or(*when), *when);
    }
  }
  std::vector<DueGroup> groups;
  for (auto& [group, jobs] : due) {
    std::sort(jobs.begin(), jobs.end());
    groups.push_back({group.first, group.second, jobs.front().due});
  }
  const auto read = [&](std::size_t group, std::size_t count) {
    std::vector<DueJob> jobs = due.at({groups[group].tenant, groups[group].priority});
    jobs.resize(std::min(jobs.size(), count));
    return jobs;
  };
  for (const JobId id : claim_order_.choose(groups, ask, read)) {
    claim.jobs.push_back(loaded(id));
    claimed_.insert(id);
  }
  return claim;
}

std::optional<LoadedJob> MemoryStore::load(Epoch epoch, JobId id) {
  const std::lock_guard lock{mutex_};
  require_current(epoch);
  const auto found = record_.jobs.find(id);
  if (found == record_.jobs.end()) return std::nullopt;
  if (!engine::is_settled(found->second->kept.head.word)) claimed_.insert(id);
  return loaded(id);
}

void MemoryStore::move_waits(Epoch epoch, TimePoint now, engine::Duration leap) {
  const std::lock_guard lock{mutex_};
  require_current(epoch);
  MemoryEdit edit{record_, claimed_};
  edit.move_waits(now, leap);
  record_ = std::move(edit.record());
}

std::size_t MemoryStore::offer(Epoch epoch, const std::set<std::string>& types, TimePoint now,
                               std::size_t limit) {
  const std::lock_guard lock{mutex_};
  require_current(epoch);
  MemoryEdit edit{record_, claimed_};
  const std::size_t found = edit.offer(types, now, limit);
  if (found < limit) {
    Exchange{*exchange_rows(edit), *letter_rows(edit)}.offer_to_instances(types, now);
  }
  record_ = std::move(edit.record());
  return found;
}

std::size_t MemoryStore::expire(Epoch epoch, const Expiry& expiry, std::size_t limit) {
  const std::lock_guard lock{mutex_};
  require_current(epoch);
  MemoryEdit edit{record_, claimed_};
  const std::size_t removed = edit.expire(expiry, limit);
  record_ = std::move(edit.record());
  return removed;
}

JobId MemoryStore::highest_id() {
  const std::lock_guard lock{mutex_};
  return record_.highest_id;
}

std::vector<JobLine> MemoryStore::page(const JobFilter& filter, std::optional<JobId> before,
                                       std::size_t limit) {
  const std::lock_guard lock{mutex_};
  std::vector<JobLine> lines;
  auto position = before ? record_.jobs.lower_bound(*before) : record_.jobs.end();
  while (position != record_.jobs.begin() && lines.size() < limit) {
    const Job& job = *(--position)->second;
    if (passes(record_, filter, job)) lines.push_back(line_of(record_, job));
  }
  return lines;
}

FoundJobs MemoryStore::search(const JobSearch& search) {
  const std::lock_guard lock{mutex_};
  FoundJobs found;
  auto position = search.before ? record_.jobs.lower_bound(*search.before) : record_.jobs.end();
  while (position != record_.jobs.begin() && found.lines.size() < search.limit) {
    const Job& job = *(--position)->second;
    if (job.kept.id < search.from) break;
    const auto has = [&job](const std::string& tag) { return job.tags.contains(tag); };
    if (!std::ranges::all_of(search.tags, has)) continue;
    if (passes(record_, search.filter, job)) found.lines.push_back(line_of(record_, job));
    if (++found.examined < search.examined_max) continue;
    found.looked_to = job.kept.id;
    break;
  }
  return found;
}

std::optional<LoadedJob> MemoryStore::find(JobId id) {
  const std::lock_guard lock{mutex_};
  const auto found = record_.jobs.find(id);
  if (found == record_.jobs.end()) return std::nullopt;
  return loaded(id);
}

std::vector<engine::StoredRow> MemoryStore::journal(JobId id, std::uint64_t after,
                                                    std::size_t limit) {
  const std::lock_guard lock{mutex_};
  std::vector<engine::StoredRow> rows;
  const auto found = record_.jobs.find(id);
  if (found == record_.jobs.end()) return rows;
  for (const engine::StoredRow& row : found->second->kept.rows) {
    if (rows.size() == limit) break;
    if (row.number > after) rows.push_back(row);
  }
  return rows;
}

std::vector<engine::StepBlob> MemoryStore::blobs(JobId id, engine::StepIndex step) {
  const std::lock_guard lock{mutex_};
  std::vector<engine::StepBlob> blobs;
  const auto found = record_.jobs.find(id);
  if (found == record_.jobs.end()) return blobs;
  for (const engine::StepBlob& blob : found->second->blobs) {
    if (blob.step == step) blobs.push_back(blob);
  }
  return blobs;
}

LoadedJob MemoryStore::loaded(JobId id) const {
  const Job& stored = *record_.jobs.at(id);
  LoadedJob job = stored.kept;
  job.mail = mail_of(record_, id);
  if (!stored.parent || !stored.outermost || !record_.jobs.contains(stored.parent->job)) return job;
  for (const engine::StepBlob& blob : record_.jobs.at(stored.parent->job)->blobs) {
    if (blob.step != stored.parent->step || blob.phase != engine::Phase::execute) continue;
    if (blob.kind == engine::StepBlob::Kind::memo) job.shared_values = text::JsonText(blob.bytes);
  }
  return job;
}

std::vector<EventLine> MemoryStore::events(const EventFilter& filter,
                                           std::optional<engine::EventNumber> before,
                                           std::size_t limit) {
  const std::lock_guard lock{mutex_};
  std::vector<EventLine> lines;
  auto position = before ? record_.events.lower_bound(*before) : record_.events.end();
  while (position != record_.events.begin() && lines.size() < limit) {
    const MemoryRecord::EventRow& row = (--position)->second;
    if (row.tenant != filter.tenant || (filter.kept_only && row.line.given_to)) continue;
    if (filter.kept_for && (row.line.job != filter.kept_for || row.line.given_to)) continue;
    if (row.line.at < filter.since && !record_.is_unsettled(row.line.job)) continue;
    if (filter.key.empty() || row.line.key == filter.key) lines.push_back(row.line);
  }
  return lines;
}

std::vector<DerivedLine> MemoryStore::derived(JobId origin, std::size_t limit) {
  const std::lock_guard lock{mutex_};
  std::vector<DerivedLine> lines;
  const auto found = record_.derived.find(origin);
  if (found == record_.derived.end()) return lines;
  for (const DerivedRow& made : found->second) lines.push_back({made.kind, made.job});
  std::sort(lines.begin(), lines.end(),
            [](const DerivedLine& a, const DerivedLine& b) { return a.job < b.job; });
  lines.resize(std::min(lines.size(), limit));
  return lines;
}

std::optional<JobId> MemoryStore::undo_of(JobId origin) { return last_undo(*this, origin); }

std::vector<Count> MemoryStore::counts() {
  const std::lock_guard lock{mutex_};
  std::map<JobWord, std::uint64_t> jobs;
  for (const auto& [id, job] : record_.jobs) ++jobs[shown_word(*job)];
  std::vector<Count> counts;
  for (const auto& [word, count] : jobs) counts.push_back({word, count});
  return counts;
}

Facts MemoryStore::facts() {
  const std::lock_guard lock{mutex_};
  Facts facts{.backend = "memory", .place = "this process"};
  for (const auto& [id, job] : record_.jobs) {
    facts.bytes += bytes_of(*job);
    if (job->kept.head.attention && !facts.oldest_attention) facts.oldest_attention = id;
  }
  for (const auto& [number, letter] : record_.letters) {
    if (letter.state != LetterState::dead || letter.reason == DeadReason::no_instance) continue;
    auto& oldest = facts.oldest_dead_letter_at;
    if (!oldest || letter.died_at < oldest) oldest = letter.died_at;
  }
  for (const auto& [name, tenant] : tenants_of(record_)) {
    facts.attention += tenant.attention;
    facts.dead_letters += tenant.dead_letters;
    facts.early_letters += tenant.early_letters;
  }
  return facts;
}

std::vector<TenantLine> MemoryStore::tenants(const std::string& after, std::size_t limit) {
  const std::lock_guard lock{mutex_};
  std::vector<TenantLine> lines;
  for (const auto& [name, tenant] : tenants_of(record_)) {
    if (name > after && lines.size() < limit) lines.push_back(tenant);
  }
  return lines;
}

std::optional<JobId> MemoryStore::oldest_unsettled() {
  const std::lock_guard lock{mutex_};
  std::set<JobId> live;
  for (const auto& [id, job] : record_.jobs) {
    if (!job->kept.head.settled_at) live.insert(id);
  }
  for (const Bundle& bundle : record_.bundles) live.insert(bundle.first_job);
  for (std::size_t known = 0; known != live.size();) {
    known = live.size();
    for (const auto& [origin, rows] : record_.derived) {
      const auto is_live = [&live](const DerivedRow& made) { return live.contains(made.job); };
      if (std::ranges::any_of(rows, is_live)) live.insert(origin);
    }
  }
  return live.empty() ? std::nullopt : std::optional(*live.begin());
}

}  // namespace stepd::storage
