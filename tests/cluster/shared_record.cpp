#include "tests/cluster/shared_record.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "storage/memory/memory_store.hpp"

namespace stepd::cluster_tests {

using engine::TimePoint;
using storage::MemoryEdit;
using storage::StoreError;

namespace {

bool edits_settings(const engine::Posting& posting) {
  return std::holds_alternative<engine::SubscriptionEdit>(posting) ||
         std::holds_alternative<engine::DefinitionEdit>(posting);
}

bool is_no_news(const engine::Permit& permit) {
  return !permit.cancelled && permit.state != engine::PermitState::granted &&
         permit.state != engine::PermitState::dropped;
}

}  // namespace

SharedRecord::Host& SharedRecord::live(Epoch epoch) {
  const auto found = hosts_.find(epoch);
  if (found == hosts_.end()) throw StoreError{StoreError::Kind::fenced, "the epoch has ended"};
  return found->second;
}

storage::HostList SharedRecord::beat(Epoch epoch, std::uint64_t calls_running) {
  storage::HostLine& line = live(epoch).line;
  ++line.beat;
  line.beat_at = clock_;
  line.calls_running = calls_running;
  return list();
}

storage::HostList SharedRecord::list() {
  storage::HostList list{.now = clock_, .settings_revision = settings_revision_};
  for (const auto& [epoch, host] : hosts_) {
    storage::HostLine& line = list.hosts.emplace_back(host.line);
    for (const auto& [job, holder] : holders_) line.jobs_held += holder == epoch ? 1 : 0;
    if (bug_ == StoreBug::confirms_early) line.settings_revision = settings_revision_;
    if (bug_ == StoreBug::buries_early) line.identity.lease = std::chrono::seconds(1);
  }
  return list;
}

bool SharedRecord::bury(Epoch epoch, std::int64_t beat) {
  if (!is_on_record(epoch) || live(epoch).line.beat != beat) return false;
  for (auto& [number, event] : record_.events) {
    const bool is_unread = event.line.given_to && holder(*event.line.given_to) == epoch;
    if (is_unread && bug_ == StoreBug::burial_loses_mail) event.recorded = true;
  }
  end(epoch);
  return true;
}

void SharedRecord::end(Epoch epoch) {
  hosts_.erase(epoch);
  for (const auto& [id, holder] : holders_) {
    if (holder != epoch) continue;
    engine::JobHead& head = head_to_edit(id);
    if (head.due && *head.due <= clock_) continue;
    head.due = clock_;
    head.wait = {};
  }
  std::erase_if(holders_, [epoch](const auto& held) { return held.second == epoch; });
  log_.push_back({.has_due_jobs = true});
}

engine::JobHead& SharedRecord::head_to_edit(JobId id) {
  auto job = std::make_shared<storage::MemoryRecord::Job>(*record_.jobs.at(id));
  record_.jobs.at(id) = job;
  return job->kept.head;
}

bool SharedRecord::set_draining(Epoch epoch, bool draining) {
  if (!is_on_record(epoch)) return false;
  live(epoch).line.draining = draining;
  return true;
}

void SharedRecord::announce(Epoch epoch, const std::string& catalogue) {
  live(epoch).catalogue = catalogue;
  ++live(epoch).line.catalogue_revision;
}

std::optional<std::string> SharedRecord::catalogue(Epoch epoch) {
  return is_on_record(epoch) ? live(epoch).catalogue : std::nullopt;
}

std::optional<Epoch> SharedRecord::holder(JobId job) {
  const auto found = holders_.find(job);
  return found == holders_.end() ? std::nullopt : std::optional(found->second);
}

void SharedRecord::send(const std::vector<storage::HostMessage>& messages) {
  for (const storage::HostMessage& message : messages) {
    if (is_on_record(message.to)) live(message.to).messages.push_back(message);
  }
}

std::vector<storage::HostMessage> SharedRecord::receive(Epoch epoch) {
  if (!is_on_record(epoch)) return {};
  return std::exchange(live(epoch).messages, {});
}

storage::Membership SharedMemoryStore::join(const storage::HostIdentity& identity,
                                            engine::StoreName name) {
  storage::MemoryRecord& record = shared_.record_;
  const bool alone = shared_.hosts_.empty();
  if (alone) {
    const engine::Era begun{{record.highest_id.value + 1}, name};
    std::erase_if(record.eras, [&](const auto& era) { return era.first_job == begun.first_job; });
    record.eras.push_back(begun);
    if (record.lineage == engine::StoreName{}) record.lineage = name;
  }
  std::uint32_t number = 0;
  const auto has_it = [&number](const auto& host) { return host.second.line.number == number; };
  while (shared_.bug_ != StoreBug::shared_host_number &&
         std::ranges::any_of(shared_.hosts_, has_it)) {
    ++number;
  }
  append({});
  rows_reported_ = rows_read_;
  last_row_.value = std::ssize(shared_.log_);
  shared_.hosts_[last_row_].line = {.epoch = last_row_,
                                    .identity = identity,
                                    .number = number,
                                    .started_at = shared_.clock_,
                                    .beat_at = shared_.clock_,
                                    .settings_revision = shared_.settings_revision_};
  return {last_row_, number, alone, shared_.settings_revision_};
}

Epoch SharedMemoryStore::acquire(engine::StoreName name) {
  while (!shared_.hosts_.empty()) shared_.end(shared_.hosts_.begin()->first);
  return join({}, name).epoch;
}

void SharedMemoryStore::check_fence(Epoch epoch) {
  if (shared_.bug_ != StoreBug::no_fence) static_cast<void>(shared_.live(epoch));
}

void SharedMemoryStore::append(SharedRecord::LogRow row) {
  if (row.edits_settings) ++shared_.settings_revision_;
  shared_.log_.push_back(std::move(row));
  rows_read_ = shared_.log_.size();
  if (shared_.bug_ != StoreBug::stale_fencing_token) last_row_.value = std::ssize(shared_.log_);
}

MemoryEdit SharedMemoryStore::begin_edit(Epoch epoch) {
  check_fence(epoch);
  std::set<JobId> held;
  for (const auto& [id, holder] : shared_.holders_) held.insert(id);
  return {shared_.record_, std::move(held)};
}

void SharedMemoryStore::finish(MemoryEdit& edit, SharedRecord::LogRow row) {
  const std::set<JobId>& held = edit.claimed();
  for (const auto& [id, job] : edit.record().jobs) {
    if ((!job->kept.head.due && job->kept.head.needs.empty()) || held.contains(id)) continue;
    const auto before = shared_.record_.jobs.find(id);
    if (before == shared_.record_.jobs.end() || before->second != job) row.has_due_jobs = true;
  }
  std::erase_if(shared_.holders_, [&](const auto& one) { return !held.contains(one.first); });
  for (const JobId id : held) shared_.holders_.try_emplace(id, row.epoch);
  shared_.record_ = std::move(edit.record());
  append(std::move(row));
}

bool SharedMemoryStore::is_held_elsewhere(Epoch epoch, JobId id) const {
  return shared_.holder(id).value_or(epoch) != epoch;
}

storage::BatchResult SharedMemoryStore::commit(Epoch epoch, std::span<const engine::NewJob> submits,
                                               std::span<const engine::Change> changes,
                                               std::span<const engine::Posting> postings) {
  MemoryEdit edit = begin_edit(epoch);
  const auto rows = exchange_rows(edit);
  const auto letters = letter_rows(edit);
  storage::Exchange exchange{*rows, *letters};
  storage::BatchResult result;
  for (const engine::NewJob& submit : submits) {
    result.submits.push_back(storage::accept_job(edit, *letters, submit));
    if (std::holds_alternative<storage::Committed>(result.submits.back())) {
      exchange.accepted(submit);
    }
  }
  for (const engine::Change& change : changes) {
    result.changes.push_back(is_held_elsewhere(epoch, change.job) ? storage::Conflict{}
                                                                  : edit.apply(change, exchange));
  }
  for (const engine::Posting& posting : postings) result.postings.push_back(exchange.post(posting));
  exchange.tell(result);

  SharedRecord::LogRow row{.epoch = epoch,
                           .edits_settings = std::ranges::any_of(postings, edits_settings)};
  std::erase_if(result.mail, [&](const engine::Mail& mail) {
    const bool is_foreign = is_held_elsewhere(epoch, mail.job);
    if (is_foreign) row.mail.push_back(mail.job);
    return is_foreign;
  });
  finish(edit, std::move(row));
  return result;
}

storage::News SharedMemoryStore::news(Epoch epoch, storage::NewsWanted wanted) {
  if (wanted.read_log) rows_read_ = shared_.log_.size();
  storage::News news;
  std::set<JobId> with_mail;
  for (; rows_reported_ < rows_read_; ++rows_reported_) {
    const SharedRecord::LogRow& row = shared_.log_[rows_reported_];
    if (row.edits_settings) news.settings_revision = shared_.settings_revision_;
    if (row.epoch == epoch) continue;
    news.has_due_jobs = news.has_due_jobs || row.has_due_jobs;
    with_mail.insert(row.mail.begin(), row.mail.end());
  }
  if (shared_.bug_ == StoreBug::loses_mail_news) with_mail.clear();
  if (shared_.bug_ == StoreBug::loses_due_news) news.has_due_jobs = false;
  for (const JobId id : with_mail) {
    if (shared_.holder(id) != epoch) continue;
    engine::Mail& mail = news.mail.emplace_back(mail_of(shared_.record_, id));
    mail.job = id;
    std::erase_if(mail.permits, is_no_news);
  }
  return news;
}

void SharedMemoryStore::confirm_settings(Epoch epoch, std::uint64_t revision) {
  shared_.live(epoch).line.settings_revision = revision;
}

engine::LoadedJob SharedMemoryStore::take(Epoch epoch, JobId id) {
  if (shared_.record_.is_unsettled(id)) shared_.holders_[id] = epoch;
  if (shared_.record_.jobs.at(id)->kept.head.target != 0) shared_.head_to_edit(id).target = 0;
  engine::LoadedJob job = shared_.record_.jobs.at(id)->kept;
  job.mail = mail_of(shared_.record_, id);
  return job;
}

storage::Claim SharedMemoryStore::claim(Epoch epoch, TimePoint now, const engine::ClaimJobs& ask) {
  check_fence(epoch);
  storage::Claim claim;
  if (!ask.backlogs.empty()) {
    std::set<JobId> held;
    for (const auto& [id, holder] : shared_.holders_) held.insert(id);
    for (const JobId id : storage::take_from_backlogs(backlogs_, shared_.record_, held, ask)) {
      claim.jobs.push_back(take(epoch, id));
    }
    append({.epoch = epoch});
    return claim;
  }
  std::map<std::pair<std::string, std::int32_t>, std::vector<storage::DueJob>> due;
  for (const auto& [id, job] : shared_.record_.jobs) {
    const engine::JobHead& head = job->kept.head;
    if (!head.due || shared_.holders_.contains(id)) continue;
    if (std::ranges::binary_search(ask.foreign_targets, head.target)) continue;
    if (*head.due <= now) {
      due[{job->kept.tenant, head.priority}].push_back({*head.due, id});
    } else {
      claim.next_due = std::min(claim.next_due.value_or(*head.due), *head.due);
    }
  }
  std::vector<storage::DueGroup> groups;
  for (auto& [group, jobs] : due) {
    std::ranges::sort(jobs);
    groups.push_back({group.first, group.second, jobs.front().due});
  }
  const auto read = [&](std::size_t group, std::size_t count) {
    auto jobs = due.at({std::string(groups[group].tenant), groups[group].priority});
    jobs.resize(std::min(jobs.size(), count));
    return jobs;
  };
  for (const JobId id : claim_order_.choose(groups, ask, read)) {
    claim.jobs.push_back(take(epoch, id));
  }
  append({.epoch = epoch});
  return claim;
}

storage::SharedLoad SharedMemoryStore::load_shared(Epoch epoch, JobId id) {
  check_fence(epoch);
  append({.epoch = epoch});
  if (!shared_.record_.jobs.contains(id)) return {};
  if (is_held_elsewhere(epoch, id) && shared_.bug_ != StoreBug::ignores_foreign_hold) {
    return {.held_elsewhere = true};
  }
  return {.job = take(epoch, id)};
}

bool SharedMemoryStore::open_bundle(Epoch epoch, engine::EventNumber up_to) {
  MemoryEdit edit = begin_edit(epoch);
  const bool found = storage::Exchange{*exchange_rows(edit), *letter_rows(edit)}.open_bundle(up_to);
  finish(edit, {.epoch = epoch});
  return found;
}

std::optional<engine::EventNumber> SharedMemoryStore::last_bundled() {
  const auto& bundles = shared_.record_.bundles;
  return bundles.empty() ? std::nullopt : std::optional(bundles.back().message);
}

void SharedMemoryStore::move_waits(Epoch epoch, TimePoint now, engine::Duration /*leap*/) {
  MemoryEdit edit = begin_edit(epoch);
  edit.move_waits(now, engine::Duration::zero());  // every host sees the same leap (N11)
  finish(edit, {.epoch = epoch});
}

std::size_t SharedMemoryStore::offer(Epoch epoch, const std::set<std::string>& types, TimePoint now,
                                     std::size_t limit) {
  MemoryEdit edit = begin_edit(epoch);
  const std::size_t found = edit.offer(types, now, limit);
  finish(edit, {.epoch = epoch});
  return found;
}

void SharedMemoryStore::keep_pieces(Epoch epoch, std::span<const storage::Piece> pieces,
                                    engine::TimePoint now) {
  MemoryEdit edit = begin_edit(epoch);
  storage::write_pieces(edit, pieces, now);
  finish(edit, {.epoch = epoch});
}

std::size_t SharedMemoryStore::expire(Epoch epoch, const storage::Expiry& expiry,
                                      std::size_t limit) {
  MemoryEdit edit = begin_edit(epoch);
  const std::size_t removed = edit.expire(expiry, limit);
  finish(edit, {.epoch = epoch});
  return removed;
}

}  // namespace stepd::cluster_tests
