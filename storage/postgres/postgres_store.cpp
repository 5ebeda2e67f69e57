#include "storage/postgres/postgres_store.hpp"

#include "model/checksum.hpp"
#include "storage/postgres/failures/claimed_jobs.hpp"
#include "storage/postgres/job_loading.hpp"
#include "storage/postgres/logs/log_rows.hpp"
#include "storage/postgres/membership.hpp"
#include "storage/postgres/pieces/piece_rows.hpp"
#include "storage/postgres/schema.hpp"
#include "storage/postgres/sharing/batch_access.hpp"
#include "storage/postgres/transaction.hpp"
#include "storage/postgres/writes.hpp"

namespace stepd::storage {
namespace {

constexpr const char* select_holders = R"sql(
SELECT asked.place - 1, found.* FROM unnest($1) WITH ORDINALITY AS asked (id, place), LATERAL (
  SELECT holder, settled_at IS NOT NULL, tenant, priority, target FROM job WHERE id = asked.id
  OFFSET 0) AS found)sql";

}  // namespace

using postgres::Access;
using LogTransaction = postgres::CommitLog::Transaction;

PostgresStore::PostgresStore(postgres::Url url, const PostgresOptions& options)
    : connection_({.url = std::move(url),
                   .interrupted = &interrupted_,
                   .listeners = options.listeners,
                   .spares = options.spares}),
      was_copy_(postgres::open_store(connection_, options)),
      log_(
          connection_,
          [this](Epoch writer, const postgres::LogNews& news) { take_news(writer, news); },
          options.log_rows_kept, options.shares_eagerly) {}

/// Like a restart on SQLite, it frees the jobs and leaves their due times alone.
Epoch PostgresStore::acquire(engine::StoreName name) {
  Membership membership;
  log_.write_as_nobody([&](LogTransaction& transaction) {
    connection_.send("DELETE FROM host");
    connection_.send("DELETE FROM host_message");
    connection_.send("UPDATE job SET holder = NULL WHERE holder IS NOT NULL");
    membership = postgres::add_host(transaction, {}, name);
  });
  begin_epoch(membership);
  return epoch_;
}

Membership PostgresStore::join(const HostIdentity& identity, engine::StoreName name) {
  Membership membership;
  log_.limit_silence(identity.lease / 2);
  postgres::Rows restore;  // A host needs this before it serves (D19).
  log_.write_as_nobody([&](LogTransaction& transaction) {
    membership = postgres::add_host(transaction, identity, name);
    restore = postgres::note_failover(connection_);
  });
  log_.take_restore(restore);
  begin_epoch(membership);
  return membership;
}

void PostgresStore::begin_epoch(const Membership& membership) {
  epoch_ = membership.epoch;
  log_.set_host_number(membership.number);
  due_.forget();
  backlogs_.forget();
  taken_.reset();
  held_.clear();
  unreported_ = {};
  settings_reported_ = membership.settings_revision;
}

void PostgresStore::leave(Epoch epoch) {
  require_own(epoch);
  log_.write_as_nobody([&](LogTransaction& transaction) {
    const postgres::Rows deleted = connection_.query("DELETE FROM host WHERE epoch = $1", epoch);
    if (deleted.affected() == 0) return transaction.discard();
    postgres::clear_up_after(transaction, {epoch});
  });
  begin_epoch({});
}

void PostgresStore::require_own(Epoch epoch) const {
  if (epoch != epoch_ || epoch == Epoch{}) throw postgres::buried_error(epoch);
}

void PostgresStore::write(Epoch epoch, const postgres::CommitLog::Work& work, Access needed) {
  require_own(epoch);
  log_.write(epoch, work, needed);
}

std::vector<engine::Era> PostgresStore::eras() {
  std::vector<engine::Era> eras;
  for (const auto& row : connection_.query("SELECT first_job, name FROM era ORDER BY first_job")) {
    eras.push_back({row.get<JobId>(0), row.get<engine::StoreName>(1)});
  }
  return eras;
}

engine::StoreName PostgresStore::lineage() {
  return connection_.query("SELECT lineage FROM store").front().get<engine::StoreName>(0);
}

JobId PostgresStore::highest_id() { return postgres::read_totals(connection_).highest_id; }

std::optional<engine::EventNumber> PostgresStore::last_bundled() {
  const postgres::Rows last = connection_.query("SELECT max(message) FROM bundle");
  return last.front().get<std::optional<engine::EventNumber>>(0);
}

BatchResult PostgresStore::commit(Epoch epoch, std::span<const NewJob> submits,
                                  std::span<const Change> changes,
                                  std::span<const Posting> postings) {
  return commit_with_logs(epoch, {}, submits, changes, postings);
}

BatchResult PostgresStore::commit_with_logs(Epoch epoch, std::span<const LogChunk> chunks,
                                            std::span<const NewJob> submits,
                                            std::span<const Change> changes,
                                            std::span<const Posting> postings) {
  const postgres::BatchItems items{submits, changes, postings};
  const auto plan = log_.may_share() ? postgres::plan_access(items, held_) : postgres::AccessPlan{};
  BatchResult result;
  const auto work = [&](LogTransaction& transaction) {
    if (!chunks.empty()) postgres::write_logs(transaction, chunks);
    const bool is_as_planned = transaction.access() == plan.first;
    result =
        postgres::write_batch(transaction, items, is_as_planned ? plan.early : std::vector<bool>{});
  };
  write(epoch, work, plan.first);
  note_holders(submits, changes, result);
  return result;
}

void PostgresStore::note_holders(std::span<const NewJob> submits, std::span<const Change> changes,
                                 const BatchResult& result) {
  for (std::size_t at = 0; at < submits.size(); ++at) {
    const NewJob& job = submits[at];
    const bool is_stored = std::holds_alternative<Committed>(result.submits.at(at));
    if (is_stored && job.claimed && !job.head.settled_at) held_.insert(job.id.value);
  }
  for (const LoadedJob& child : result.started) held_.insert(child.id.value);
  for (const JobId child : result.started_in_memory) held_.insert(child.value);
  for (std::size_t at = 0; at < changes.size(); ++at) {
    const Change& change = changes[at];
    if (!std::holds_alternative<Committed>(result.changes.at(at))) continue;
    // A job that nobody holds may have lost its due time.
    if (change.head && !held_.contains(change.job.value)) due_.forget();
    const bool settles = change.head && change.head->settled_at;
    if (change.release || change.remove || settles) held_.erase(change.job.value);
  }
}

void PostgresStore::keep_pieces(Epoch epoch, std::span<const Piece> pieces, TimePoint now) {
  const auto work = [&](LogTransaction& transaction) {
    postgres::RowBuffer buffer(transaction);
    postgres::PieceRows rows(buffer);
    write_pieces(rows, pieces, now);
    buffer.queue_writes();
  };
  write(epoch, work, Access::jobs);
}

bool PostgresStore::open_bundle(Epoch epoch, engine::EventNumber up_to) {
  bool found = false;
  write(epoch,
        [&](LogTransaction& transaction) { found = postgres::open_bundle(transaction, up_to); });
  return found;
}

/// If the jobs cannot be loaded, they stay taken, and the next call loads them.
Claim PostgresStore::claim(Epoch epoch, TimePoint now, const engine::ClaimJobs& ask) {
  require_own(epoch);
  const bool asks_backlogs = !ask.backlogs.empty();
  if (!taken_) {
    if (asks_backlogs && !backlogs_.prepare(connection_, ask)) return {};
    if (!asks_backlogs && !due_.prepare(connection_, now, ask)) {
      return {.next_due = due_.next_due(ask)};
    }
    taken_ = take_jobs(epoch, ask);
  }
  Taken& taken = *taken_;
  const std::vector<JobId> ids = ids_of(taken);
  Claim claim{.jobs = postgres::load_each_readable(connection_, ids), .next_due = {}};
  const bool is_partial = ids.size() < taken.chosen().size();
  claim.is_cut_short = is_partial || taken.leaves_jobs;
  if (taken.is_of_backlogs) {
    taken.waiting.jobs = ids;
    backlogs_.keep(taken.waiting);
  } else {
    if (is_partial) {
      taken.due.rest.clear();
      taken.due.order.keep_only(ids);
    }
    due_.keep(std::move(taken.due));
  }
  taken_.reset();
  for (const JobId id : ids) held_.insert(id.value);
  if (!asks_backlogs) claim.next_due = due_.next_due(ask);
  return claim;
}

/// If the server refuses the claim, it is halved. A single job that is refused is passed over.
PostgresStore::Taken PostgresStore::take_jobs(Epoch epoch, engine::ClaimJobs ask) {
  Taken taken{.is_of_backlogs = !ask.backlogs.empty()};
  const auto work = [&](LogTransaction& transaction) {
    transaction.await_lock();
    taken.due = {};
    taken.waiting = {};
    if (taken.is_of_backlogs) {
      taken.waiting = backlogs_.choose(connection_, ask);
    } else {
      taken.due = due_.choose(connection_, ask);
    }
    if (taken.chosen().empty()) return transaction.discard();
    taken.ids = postgres::send_take(connection_, epoch, taken.chosen());
  };
  while (true) {
    try {
      log_.write(epoch, work, Access::claims);
      return taken;
    } catch (const StoreError& error) {
      const std::vector<JobId>& jobs = taken.chosen();
      if (error.kind != StoreError::Kind::refused || jobs.empty()) throw;
      taken.leaves_jobs = true;
      ask.limit = jobs.size() / 2;
      if (ask.limit != 0) continue;
      connection_.warn("job " + engine::to_text(jobs.front()) +
                       " cannot be claimed, and is passed over: " + error.what());
      if (taken.is_of_backlogs) {
        backlogs_.keep(std::exchange(taken.waiting, {}));
      } else {
        taken.due.pass_over();
      }
      return taken;
    }
  }
}

/// In the order of the choice.
std::vector<JobId> PostgresStore::ids_of(const Taken& taken) {
  std::vector<JobId> ids = taken.chosen();
  if (ids.empty()) return ids;
  const postgres::Rows held =
      !taken.ids.empty()
          ? taken.ids
          : postgres::run_without_lock(
                connection_, "SELECT id FROM job WHERE id = ANY ($1) AND holder = $2", ids, epoch_);
  ids.resize(held.size());
  return ids;
}

std::optional<LoadedJob> PostgresStore::load(Epoch epoch, JobId id) {
  return load_shared(epoch, id).job;
}

SharedLoad PostgresStore::load_shared(Epoch epoch, JobId id) {
  return std::move(load_first(epoch, {&id, 1}).front());
}

std::vector<SharedLoad> PostgresStore::load_first(Epoch epoch, std::span<const JobId> ids) {
  require_own(epoch);
  ids = ids.first(postgres::count_loadable(connection_, ids));
  std::vector<SharedLoad> loads;
  std::vector<JobId> readable;
  std::map<JobId, postgres::ClaimGroup> taken;
  const auto work = [&](LogTransaction& transaction) {
    loads.assign(ids.size(), {});
    readable.clear();
    taken.clear();
    for (const postgres::Row& row : connection_.query(select_holders, ids)) {
      std::size_t place = 0;
      std::optional<Epoch> holder;
      bool is_settled = false;
      postgres::ClaimGroup group;
      row.read(0, place, holder, is_settled, group.tenant, group.priority, group.target);
      loads.at(place).held_elsewhere = holder && holder != epoch;
      if (!loads[place].held_elsewhere) readable.push_back(ids[place]);
      if (!holder && !is_settled) taken.emplace(ids[place], std::move(group));
    }
    if (taken.empty()) return transaction.discard();
    connection_.send("UPDATE job SET holder = $1, target = 0 WHERE id = ANY ($2)", epoch,
                     std::views::keys(taken));
  };
  write(epoch, work, Access::claims);
  for (const auto& [id, group] : taken) {
    held_.insert(id.value);
    due_.doubt(group);
  }
  for (LoadedJob& job : postgres::load_each_readable(connection_, readable)) {
    const auto place = static_cast<std::size_t>(std::ranges::find(ids, job.id) - ids.begin());
    loads.at(place).job = std::move(job);
  }
  return loads;
}

std::vector<engine::StepRecords> PostgresStore::step_records(std::span<const StepOfJob> steps) {
  return postgres::load_step_records(connection_, steps);
}

void PostgresStore::move_waits(Epoch epoch, TimePoint now, engine::Duration leap) {
  write(epoch, [&](LogTransaction& transaction) { postgres::move_waits(transaction, now, leap); });
  due_.forget();
}

std::size_t PostgresStore::offer(Epoch epoch, const std::set<std::string>& types, TimePoint now,
                                 std::size_t limit) {
  std::size_t found = 0;
  write(epoch, [&](LogTransaction& transaction) {
    found = postgres::offer(transaction, types, now, limit);
  });
  return found;
}

std::size_t PostgresStore::expire(Epoch epoch, const Expiry& expiry, std::size_t limit) try {
  require_own(epoch);
  const auto candidates = postgres::find_expired(connection_, epoch, expiry, limit);
  std::size_t removed = 0;
  write(epoch, [&](LogTransaction& transaction) {
    removed = postgres::expire(transaction, expiry, candidates, limit);
  });
  return removed;
} catch (const postgres::DatabaseError& error) {
  if (error.kind != StoreError::Kind::refused) throw;
  connection_.warn(std::string("expired records are not removed: ") + error.what());
  return 0;
}

ErasureProgress PostgresStore::erase(Epoch epoch, std::span<const RecordId> records) {
  ErasureProgress progress;
  write(epoch,
        [&](LogTransaction& transaction) { progress = postgres::erase(transaction, records); });
  return progress;
}

void PostgresStore::confirm_settings(Epoch epoch, std::uint64_t revision) {
  require_own(epoch);
  const postgres::Rows updated = postgres::run_without_lock(
      connection_,
      "UPDATE host SET settings_revision = greatest(settings_revision, $2) WHERE epoch = $1", epoch,
      revision);
  if (updated.affected() == 0) throw postgres::buried_error(epoch);
}

void PostgresStore::take_news(Epoch writer, const postgres::LogNews& news) {
  due_.note(news);
  backlogs_.note(news);
  if (writer == epoch_) return;
  if (!news.due.empty() || !news.backlogs.empty()) unreported_.has_due_jobs = true;
  unreported_.mail.insert(news.mail.begin(), news.mail.end());
  unreported_.marked.insert(news.marked.begin(), news.marked.end());
  unreported_.rows.insert(unreported_.rows.end(), news.rows.begin(), news.rows.end());
}

News PostgresStore::news(Epoch epoch, NewsWanted wanted) {
  require_own(epoch);
  if (wanted.read_log) log_.read(epoch);
  News news{.mail = read_mail(), .has_due_jobs = unreported_.has_due_jobs};
  if (auto marks = read_marks(); !marks.empty())
    news.mail.push_back({.ancestors = std::move(marks)});
  if (wanted.rows) news.rows = read_rows();
  const std::uint64_t revision = log_.totals().settings_revision;
  if (std::exchange(settings_reported_, revision) != revision) news.settings_revision = revision;
  unreported_ = {};
  return news;
}

std::vector<Mail> PostgresStore::read_mail() {
  std::vector<JobId> jobs;
  std::ranges::copy_if(unreported_.mail, std::back_inserter(jobs),
                       [this](JobId job) { return held_.contains(job.value); });
  if (jobs.empty()) return {};
  postgres::begin_transaction(connection_, postgres::Snapshot::one);
  const postgres::MailLoading loading(connection_, jobs);
  connection_.query("COMMIT");
  std::vector<Mail> mail = loading.mail();
  for (Mail& each : mail) {
    std::erase_if(each.permits, [](const engine::Permit& permit) {
      return permit.state != engine::PermitState::granted &&
             permit.state != engine::PermitState::dropped && !permit.cancelled;
    });
  }
  std::erase_if(mail, [](const Mail& each) { return each == Mail{.job = each.job}; });
  return mail;
}

/// The marks are read from their rows, because this host may have changed them since the news.
std::vector<engine::Ancestor> PostgresStore::read_marks() {
  if (unreported_.marked.empty() || held_.empty()) return {};
  const std::vector<JobId> jobs(unreported_.marked.begin(), unreported_.marked.end());
  postgres::begin_transaction(connection_, postgres::Snapshot::one);
  std::vector<engine::Ancestor> marks = postgres::load_marks(connection_, jobs);
  connection_.query("COMMIT");
  return marks;
}

/// Those of a job that has been removed meanwhile are left out. Beyond 32 MiB, rows come without
/// their entries, and the feed counts them as dropped (D14).
std::vector<JournalNews> PostgresStore::read_rows() {
  if (unreported_.rows.empty()) return {};
  const postgres::Rows found = postgres::run_without_lock(connection_, R"sql(
SELECT wanted.job, wanted.number, at,
  CASE WHEN sum(length(bytes)) OVER (ORDER BY n) - length(bytes) < 33554432 THEN bytes ELSE '' END
FROM unnest($1, $2) WITH ORDINALITY wanted(job, number, n), LATERAL (
  SELECT at, bytes FROM journal WHERE job = wanted.job AND number = wanted.number LIMIT 1) found
ORDER BY n)sql",
                                                          std::views::keys(unreported_.rows),
                                                          std::views::values(unreported_.rows));
  std::vector<JournalNews> rows;
  rows.reserve(found.size());
  for (const postgres::Row& row : found) {
    JournalNews& each = rows.emplace_back();
    row.read(0, each.job, each.row.number, each.row.at, each.row.entries);
    engine::unseal(each.row.entries, {each.job, each.row.number});
  }
  return rows;
}

}  // namespace stepd::storage
