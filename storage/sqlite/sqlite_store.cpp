#include "storage/sqlite/sqlite_store.hpp"

#include <sqlite3.h>

#include <algorithm>
#include <system_error>
#include <utility>

#include "storage/sqlite/exchange_rows.hpp"
#include "storage/sqlite/file_mark.hpp"
#include "storage/sqlite/job_columns.hpp"
#include "storage/sqlite/letter_rows.hpp"
#include "storage/sqlite/schema.hpp"

namespace stepd::storage {
namespace {

using sqlite::Purpose;
using sqlite::Rows;
using sqlite::Transaction;

constexpr std::string_view select_epoch = "SELECT epoch FROM host";

constexpr std::string_view raise_epoch = "UPDATE host SET epoch = epoch + 1 RETURNING epoch";

// One under which no job was accepted gives way to the next.
constexpr std::string_view begin_era = "INSERT OR REPLACE INTO era (first_job, name) VALUES (?, ?)";

constexpr std::string_view drop_eras = R"sql(
DELETE FROM era WHERE first_job < (
  SELECT max(first_job) FROM era
  WHERE first_job <= (SELECT coalesce(min(id), 9223372036854775807) FROM job)
    AND first_job <= (SELECT coalesce(min(first_job), 9223372036854775807) FROM bundle)))sql";

constexpr std::string_view begin_lineage = "UPDATE host SET lineage = ? WHERE lineage = 0";

constexpr std::string_view select_lineage = "SELECT lineage FROM host";

constexpr std::string_view select_eras = "SELECT first_job, name FROM era ORDER BY first_job";

constexpr std::string_view select_highest_id = R"sql(
SELECT max(highest_removed, coalesce((SELECT max(id) FROM job), 0),
  coalesce((SELECT max(last_job) FROM bundle), 0))
FROM host)sql";

constexpr std::string_view select_last_bundled = "SELECT max(message) FROM bundle";

/// Takes back what a failed transaction noted outside the file; nothing once that is kept.
class UndoUnlessKept {
 public:
  explicit UndoUnlessKept(sqlite::JobWriter& jobs) : jobs_(jobs) {}
  ~UndoUnlessKept() { jobs_.undo(); }
  UndoUnlessKept(const UndoUnlessKept&) = delete;
  UndoUnlessKept& operator=(const UndoUnlessKept&) = delete;

 private:
  sqlite::JobWriter& jobs_;
};

Purpose purpose_of(std::span<const NewJob> submits, std::span<const Change> changes,
                   std::span<const Posting> postings) {
  const auto is_new = [](const Posting& each) {
    const auto* write = std::get_if<engine::StateWrite>(&each);
    if (write != nullptr) return !write->state.empty();  // A deletion makes room.
    return !std::holds_alternative<engine::AdmissionsDue>(each);
  };
  // A posting stays in a held batch, and must not keep the jobs beside it from their share.
  const bool has_only_news = changes.empty() && std::ranges::any_of(postings, is_new);
  if (!submits.empty() || has_only_news) return Purpose::new_work;
  return postings.empty() && std::ranges::all_of(changes, &Change::remove) ? Purpose::upkeep
                                                                           : Purpose::progress;
}

}  // namespace

std::filesystem::path sqlite_file(const std::filesystem::path& folder) {
  return folder / "stepd.db";
}

void require_usable(const std::filesystem::path& folder, bool is_moved) {
  const auto file = sqlite_file(folder);
  std::error_code unknown;  // then it is for whoever opens it to say why
  if (!std::filesystem::exists(file, unknown)) return;
  sqlite::Database database(file, sqlite::Database::Access::read);
  sqlite::require_ours(database, sqlite::migrations());
  // An older file has no mark yet.
  const bool is_newest =
      database.number("PRAGMA user_version") == sqlite::migrations().back().version;
  if (is_newest && !is_moved) sqlite::require_original(database);
}

SqliteStore::SqliteStore(const std::filesystem::path& folder, const SqliteOptions& options)
    : lock_(folder),
      file_(sqlite_file(folder), options),
      commits_(file_.database()),
      transactions_(file_.database()),
      jobs_(file_.database()),
      rows_(file_.database(), jobs_.journal().unfiled()),
      letters_(sqlite::letter_rows(file_.database(), rows_.letters())),
      exchange_(sqlite::exchange_rows(file_.database(), jobs_, rows_, *letters_)),
      epoch_(file_.database(), select_epoch),
      raise_epoch_(file_.database(), raise_epoch),
      highest_id_(file_.database(), select_highest_id),
      restored_at_(engine::Duration(file_.database().number("SELECT restored_at FROM host"))) {}

template <typename Work>
auto SqliteStore::unless_broken(const Work& work) {
  if (!broken_.empty()) throw StoreError{StoreError::Kind::broken, broken_};
  try {
    return work();
  } catch (const StoreError& error) {
    if (error.is_for_good()) broken_ = error.what();
    throw;
  }
}

template <typename Work>
auto SqliteStore::read(Epoch epoch, const Work& work) {
  return unless_broken([&] {
    const UndoUnlessKept undo{jobs_};
    Transaction transaction{transactions_, Transaction::Kind::read};
    require_current(epoch);
    auto result = work();
    transaction.commit();
    jobs_.keep();
    return result;
  });
}

template <typename Work>
auto SqliteStore::with_room(Purpose purpose, const Work& work, Sync sync) {
  return unless_broken([&] {
    if (sync != sync_) {
      file_.database().run(sync == Sync::at_commit ? "PRAGMA synchronous = FULL"
                                                   : "PRAGMA synchronous = NORMAL");
      sync_ = sync;
    }
    return file_.with_room(purpose, work);
  });
}

template <typename Work>
auto SqliteStore::write(Epoch epoch, Purpose purpose, const Work& work) {
  auto result = with_room(purpose, [&] {
    const UndoUnlessKept undo{jobs_};
    Transaction transaction{transactions_, Transaction::Kind::write};
    require_current(epoch);
    const std::int64_t changes = sqlite3_total_changes64(file_.database().handle());
    auto written = work();
    jobs_.write_rest();
    const bool has_written = sqlite3_total_changes64(file_.database().handle()) != changes;
    if (has_written) commits_.count();
    file_.require_blocks(purpose);
    transaction.commit();
    jobs_.keep();
    if (has_written) commits_.acknowledge();
    return written;
  });
  checkpoint_after_commit();
  return result;
}

void SqliteStore::require_current(Epoch epoch) {
  Rows found = epoch_.query();
  const std::int64_t current = found.next() ? found.integer(0) : 0;
  if (epoch.value > 0 && epoch.value == current) return;
  throw StoreError{StoreError::Kind::fenced,
                   "another host has taken over: the record is at epoch " +
                       std::to_string(current) + ", this host's is " + std::to_string(epoch.value)};
}

void SqliteStore::checkpoint_after_commit() {
  try {
    file_.checkpoint_when_large();
  } catch (const StoreError& error) {
    // The commit itself stands, synced, in the WAL. Where there is no room the next one tries
    // again; where the file is broken the next one says so.
    if (error.is_for_good()) broken_ = error.what();
  }
}

RetentionChange SqliteStore::adopt_retention(const RetentionPeriods& stated) {
  RetentionChange change;
  sqlite::Statement select{file_.database(), "SELECT kind, seconds FROM retention"};
  for (Rows row = select.query(); row.next();) change.before.emplace(row.bytes(0), row.integer(1));
  change.after = adopt_periods(change.before, {.own = stated});
  if (change.after == change.before) return change;
  return with_room(Purpose::upkeep, [&] {
    Transaction transaction{transactions_, Transaction::Kind::write};
    file_.database().run("DELETE FROM retention");
    sqlite::Statement insert{file_.database(), "INSERT INTO retention VALUES (?, ?)"};
    for (const auto& [kind, period] : change.after) insert.run(kind, period.count());
    file_.require_blocks(Purpose::upkeep);
    transaction.commit();
    return change;
  });
}

Epoch SqliteStore::acquire(engine::StoreName name) {
  return with_room(Purpose::upkeep, [&] {
    const UndoUnlessKept undo{jobs_};
    Transaction transaction{transactions_, Transaction::Kind::write};
    Epoch epoch;
    {
      Rows raised = raise_epoch_.query();
      if (raised.next()) epoch.value = raised.integer(0);
    }
    sqlite::Statement{file_.database(), begin_era}.run(highest_id().value + 1,
                                                       static_cast<std::int64_t>(name.value));
    sqlite::Statement{file_.database(), drop_eras}.run();
    sqlite::Statement{file_.database(), begin_lineage}.run(static_cast<std::int64_t>(name.value));
    jobs_.journal().file_all();
    commits_.count();
    file_.require_blocks(Purpose::upkeep);
    transaction.commit();
    jobs_.keep();
    commits_.acknowledge();
    jobs_.claimed().clear();
    jobs_.broods().clear();
    jobs_.due().forget();
    jobs_.types().forget();
    return epoch;
  });
}

std::vector<engine::Era> SqliteStore::eras() {
  return unless_broken([&] {
    std::vector<engine::Era> eras;
    sqlite::Statement select{file_.database(), select_eras};
    Rows found = select.query();
    while (found.next()) {
      eras.push_back({{found.integer(0)}, {static_cast<std::uint64_t>(found.integer(1))}});
    }
    return eras;
  });
}

engine::StoreName SqliteStore::lineage() {
  return {static_cast<std::uint64_t>(
      unless_broken([&] { return file_.database().number(select_lineage); }))};
}

BatchResult SqliteStore::commit(Epoch epoch, std::span<const NewJob> submits,
                                std::span<const Change> changes,
                                std::span<const Posting> postings) {
  return commit_with_logs(epoch, {}, submits, changes, postings);
}

BatchResult SqliteStore::commit_with_logs(Epoch epoch, std::span<const LogChunk> chunks,
                                          std::span<const NewJob> submits,
                                          std::span<const Change> changes,
                                          std::span<const Posting> postings) {
  const Purpose purpose =
      chunks.empty() ? purpose_of(submits, changes, postings) : Purpose::new_work;
  return write(epoch, purpose, [&] {
    append_logs(jobs_.logs(), chunks);
    BatchResult result;
    Exchange exchange{*exchange_, *letters_};
    result.submits.reserve(submits.size());
    result.changes.reserve(changes.size());
    for (const NewJob& submit : submits) {
      result.submits.push_back(accept_job(jobs_, *letters_, submit));
      if (std::holds_alternative<Committed>(result.submits.back())) exchange.accepted(submit);
    }
    for (const Change& change : changes) {
      result.changes.push_back(jobs_.apply(change, exchange));
    }
    for (const Posting& posting : postings) result.postings.push_back(exchange.post(posting));
    exchange.tell(result);
    return result;
  });
}

/// The sync of a later commit covers the whole WAL. This one may be lost, so it is not counted
/// (D10).
void SqliteStore::keep_pieces(Epoch epoch, std::span<const Piece> pieces, TimePoint now) {
  // A result of less than 1 MiB may use the reserve, as its record does (D4).
  const bool is_small_result =
      pieces.size() < engine::readable_bytes_max / engine::piece_bytes &&
      std::ranges::all_of(pieces, [](const Piece& piece) { return piece.job.has_value(); });
  const Purpose purpose = is_small_result ? Purpose::progress : Purpose::new_work;
  const auto work = [&] {
    Transaction transaction{transactions_, Transaction::Kind::write};
    require_current(epoch);
    write_pieces(jobs_.pieces(), pieces, now);
    file_.require_blocks(purpose);
    transaction.commit();
  };
  with_room(purpose, work, Sync::with_next_commit);
  checkpoint_after_commit();
}

bool SqliteStore::open_bundle(Epoch epoch, engine::EventNumber up_to) {
  return write(epoch, Purpose::new_work, [&] {
    return Exchange{*exchange_, *letters_}.open_bundle(up_to);
  });
}

std::optional<engine::EventNumber> SqliteStore::last_bundled() {
  const std::int64_t last =
      unless_broken([&] { return file_.database().number(select_last_bundled); });
  if (last == 0) return std::nullopt;
  return engine::EventNumber{static_cast<std::uint64_t>(last)};
}

Claim SqliteStore::claim(Epoch epoch, TimePoint now, const engine::ClaimJobs& ask) try {
  if (!ask.backlogs.empty()) return claim_backlogs(epoch, ask);
  return read(epoch, [&] {
    const std::vector<JobId> chosen = jobs_.due().choose(now, ask);
    Claim claim = claim_all(chosen);
    claim.next_due = jobs_.due().next_due();
    if (claim.is_cut_short) jobs_.due().keep_only(std::span(chosen).first(claim.jobs.size()));
    return claim;
  });
} catch (...) {
  jobs_.due().forget();
  throw;
}

Claim SqliteStore::claim_backlogs(Epoch epoch, const engine::ClaimJobs& ask) {
  Backlogs::Choice choice;
  Claim claim = read(epoch, [&] {
    choice = jobs_.types().choose(ask);
    return claim_all(choice.jobs);
  });
  if (claim.is_cut_short) choice.jobs.resize(claim.jobs.size());
  jobs_.types().keep(choice);
  return claim;
}

Claim SqliteStore::claim_all(std::span<const JobId> ids) {
  Claim claim = rows_.load_all(ids);
  for (const LoadedJob& job : claim.jobs) jobs_.claimed().put(job.id, sqlite::standing_of(job));
  return claim;
}

std::optional<LoadedJob> SqliteStore::load(Epoch epoch, JobId id) {
  return read(epoch, [&] { return load_claimed(id); });
}

std::optional<LoadedJob> SqliteStore::load_claimed(JobId id) {
  std::optional<LoadedJob> job = rows_.load(id);
  if (job && !engine::is_settled(job->head.word)) {
    jobs_.claimed().put(id, sqlite::standing_of(*job));
  }
  return job;
}

std::vector<engine::StepRecords> SqliteStore::step_records(std::span<const StepOfJob> steps) {
  return unless_broken([&] {
    Transaction transaction{transactions_, Transaction::Kind::read};
    std::vector<engine::StepRecords> records;
    records.reserve(steps.size());
    for (const auto& [job, step] : steps) records.push_back(rows_.children().records(job, step));
    transaction.commit();
    return records;
  });
}

void SqliteStore::move_waits(Epoch epoch, TimePoint now, engine::Duration leap) {
  write(epoch, Purpose::upkeep, [&] {
    jobs_.move_waits(now, leap);
    return true;
  });
}

std::size_t SqliteStore::offer(Epoch epoch, const std::set<std::string>& types, TimePoint now,
                               std::size_t limit) {
  return write(epoch, Purpose::progress, [&] {
    std::size_t found = 0;
    for (const std::string& type : types) found += jobs_.offer(type, now, limit - found);
    if (found < limit) Exchange{*exchange_, *letters_}.offer_to_instances(types, now);
    return found;
  });
}

std::size_t SqliteStore::expire(Epoch epoch, const Expiry& expiry, std::size_t limit) {
  return write(epoch, Purpose::upkeep, [&] { return jobs_.expire(expiry, limit); });
}

ErasureProgress SqliteStore::erase(Epoch epoch, std::span<const RecordId> records) {
  return write(epoch, Purpose::upkeep, [&] { return jobs_.erase(records); });
}

bool SqliteStore::wipe_files(Epoch epoch) {
  // A row of `unfiled` that a running job needs may also hold journal rows of removed jobs.
  write(epoch, Purpose::upkeep, [&] {
    jobs_.journal().file_all();
    return true;
  });
  return unless_broken([&] { return file_.wipe(); });
}

bool SqliteStore::tidy(Lull lull) {
  return unless_broken([&] {
    if (file_.shrink(lull)) return true;
    file_.checkpoint_when_idle(lull);
    if (lull == Lull::quiet) file_.require_room();
    return false;
  });
}

JobId SqliteStore::highest_id() {
  return unless_broken([&] {
    Rows found = highest_id_.query();
    return JobId{found.next() ? found.integer(0) : 0};
  });
}

}  // namespace stepd::storage
