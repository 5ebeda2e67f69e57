#include "storage/sqlite/sqlite_reader.hpp"

#include <sqlite3.h>

#include <algorithm>
#include <string>
#include <system_error>
#include <utility>

#include "storage/checksums.hpp"
#include "storage/derivations.hpp"
#include "storage/pages.hpp"
#include "storage/sqlite/definition_rows.hpp"
#include "storage/sqlite/erasure/link_lines.hpp"
#include "storage/sqlite/job_columns.hpp"
#include "storage/sqlite/job_lines.hpp"
#include "storage/sqlite/job_rows.hpp"
#include "storage/sqlite/key_lookup.hpp"
#include "storage/sqlite/logs/log_rows.hpp"
#include "storage/sqlite/pieces/piece_rows.hpp"
#include "storage/sqlite/sqlite_store.hpp"
#include "storage/sqlite/survey_lines.hpp"
#include "storage/sqlite/tenant_lines.hpp"

namespace stepd::storage {
namespace {

using engine::StepBlob;
using sqlite::Database;
using sqlite::Rows;
using sqlite::Statement;
using sqlite::Transaction;

constexpr std::string_view select_blobs = R"sql(
SELECT kind, phase, key, bytes, checksum FROM step_blob WHERE job = ? AND step = ?
ORDER BY phase, kind, key)sql";

// With ORDER BY and LIMIT, SQLite would make a temporary table even where it finds nothing.
constexpr std::string_view select_derived = "SELECT kind, job FROM derived_job WHERE origin = ?";

std::uint64_t size_of(const std::filesystem::path& file) {
  std::error_code absent;
  const std::uintmax_t size = std::filesystem::file_size(file, absent);
  return absent ? 0 : size;
}

}  // namespace

/// What one thread reads with.
class SqliteReader::Connection {
 public:
  Connection(const std::filesystem::path& file, Source source)
      : database_(file, Database::Access::read),
        ends(database_),
        transactions(database_),
        rows(database_, ends),
        lines(database_),
        tenants(database_),
        survey(database_),
        definitions(database_),
        key_holder(database_, sqlite::select_key_holder),
        blobs(database_, select_blobs),
        derived(database_, select_derived) {
    if (source == Source::backup) database_.run("PRAGMA locking_mode = EXCLUSIVE");
  }

 private:
  Database database_;

 public:
  sqlite::UnfiledLines ends;
  sqlite::TransactionWords transactions;
  sqlite::JobRows rows;
  sqlite::JobLines lines;
  sqlite::TenantLines tenants;
  sqlite::SurveyLines survey;
  sqlite::DefinitionRows definitions;
  Statement key_holder;
  Statement blobs;
  Statement derived;
};

/// A connection and one moment's view of the record; both are given back at the end.
class SqliteReader::Borrowed {
 public:
  explicit Borrowed(SqliteReader& reader) : reader_(reader), connection_(reader.take()) {
    connection_->ends.forget();
    try {
      view_.emplace(connection_->transactions, Transaction::Kind::read);
    } catch (const StoreError&) {
      reader_.give_back(std::move(connection_));
      throw;
    }
  }
  ~Borrowed() {
    view_.reset();
    reader_.give_back(std::move(connection_));
  }
  Borrowed(const Borrowed&) = delete;
  Borrowed& operator=(const Borrowed&) = delete;

  Connection* operator->() const { return connection_.get(); }

 private:
  SqliteReader& reader_;
  std::unique_ptr<Connection> connection_;
  std::optional<Transaction> view_;
};

SqliteReader::SqliteReader(const std::filesystem::path& folder, std::size_t connections_max,
                           Source source)
    : file_(sqlite_file(folder)), connections_max_(connections_max), source_(source) {}

SqliteReader::~SqliteReader() = default;

std::unique_ptr<SqliteReader::Connection> SqliteReader::take() {
  {
    std::unique_lock lock{mutex_};
    given_back_.wait(lock, [&] { return !free_.empty() || connections_ < connections_max_; });
    if (!free_.empty()) {
      auto connection = std::move(free_.back());
      free_.pop_back();
      return connection;
    }
    ++connections_;
  }
  try {
    return std::make_unique<Connection>(file_, source_);
  } catch (const StoreError&) {
    const std::lock_guard lock{mutex_};
    --connections_;
    given_back_.notify_one();
    throw;
  }
}

void SqliteReader::give_back(std::unique_ptr<Connection> connection) {
  const std::lock_guard lock{mutex_};
  free_.push_back(std::move(connection));
  given_back_.notify_one();
}

std::vector<JobLine> SqliteReader::page(const JobFilter& filter, std::optional<JobId> before,
                                        std::size_t limit) {
  return Borrowed { *this } -> lines.page(filter, before, limit);
}

FoundJobs SqliteReader::search(const JobSearch& search) {
  return Borrowed { *this } -> lines.search(search);
}

std::optional<LoadedJob> SqliteReader::find(JobId id) {
  return Borrowed { *this } -> rows.load(id);
}

std::vector<engine::StoredRow> SqliteReader::journal(JobId id, std::uint64_t after,
                                                     std::size_t limit) {
  return Borrowed { *this } -> rows.journal(id, after, limit);
}

std::vector<StepBlob> SqliteReader::blobs(JobId id, engine::StepIndex step) {
  const Borrowed connection{*this};
  std::vector<StepBlob> blobs;
  Rows found = connection->blobs.query(id.value, std::int64_t{step});
  while (found.next()) {
    blobs.push_back({.kind = static_cast<StepBlob::Kind>(found.integer(0)),
                     .step = step,
                     .phase = static_cast<engine::Phase>(found.integer(1)),
                     .key = found.bytes(2),
                     .bytes = found.bytes(3)});
    verify(blobs.back(), found.maybe_integer(4));
  }
  return blobs;
}

std::vector<EventLine> SqliteReader::events(const EventFilter& filter,
                                            std::optional<engine::EventNumber> before,
                                            std::size_t limit) {
  return Borrowed { *this } -> rows.events().page(filter, before, limit);
}

std::vector<ChildLine> SqliteReader::children(JobId parent, const std::optional<ChildPlace>& after,
                                              std::size_t limit) {
  return Borrowed { *this } -> rows.children().page(parent, after, limit);
}

std::optional<ChildLine> SqliteReader::child(JobId parent, const ChildPlace& place) {
  return Borrowed { *this } -> rows.children().find(parent, place);
}

std::optional<JobId> SqliteReader::troubled_body(JobId outermost) {
  return Borrowed { *this } -> rows.children().troubled_body(outermost);
}

std::vector<JobId> SqliteReader::unsettled_children(JobId parent, engine::StepIndex step) {
  return Borrowed { *this } -> rows.children().unsettled(parent, step);
}

std::vector<ChildLine> SqliteReader::busy_children(StepOfJob step, TimePoint now) {
  return Borrowed { *this } -> rows.children().busy(step, now);
}

std::vector<ChildLine> SqliteReader::settled_children(JobId parent, engine::StepIndex step,
                                                      std::uint32_t after, std::size_t limit) {
  return Borrowed { *this } -> rows.children().settled(parent, step, after, limit);
}

std::vector<MessageLine> SqliteReader::messages(const MessageFilter& filter,
                                                std::optional<engine::EventNumber> before,
                                                std::size_t limit) {
  return Borrowed { *this } -> rows.letters().messages(filter, before, limit);
}

std::optional<MessageLine> SqliteReader::message(const std::string& tenant, const std::string& id) {
  return Borrowed { *this } -> rows.letters().message(tenant, id);
}

std::vector<LetterLine> SqliteReader::letters(const std::string& tenant, const std::string& message,
                                              std::size_t limit) {
  return Borrowed { *this } -> rows.letters().letters(tenant, message, limit);
}

std::vector<LetterLine> SqliteReader::open_letters(JobId instance, std::size_t limit) {
  return Borrowed { *this } -> rows.letters().open(instance, limit);
}

std::vector<LetterLine> SqliteReader::dead_letters(const LetterFilter& filter,
                                                   std::optional<engine::EventNumber> before,
                                                   std::size_t limit) {
  return Borrowed { *this } -> rows.letters().dead(filter, before, limit);
}

std::optional<LetterLine> SqliteReader::dead_letter(const std::string& tenant,
                                                    engine::EventNumber number) {
  return Borrowed { *this } -> rows.letters().dead(tenant, number);
}

std::vector<InstanceLine> SqliteReader::instances(const InstanceFilter& filter,
                                                  const std::optional<InstancePlace>& after,
                                                  std::size_t limit) {
  return Borrowed { *this } -> rows.letters().instances(filter, after, limit);
}

std::optional<InstanceLine> SqliteReader::instance(const std::string& tenant,
                                                   const InstancePlace& place) {
  return Borrowed { *this } -> rows.letters().instance(tenant, place);
}

std::vector<StateLine> SqliteReader::instance_states(const InstanceFilter& filter,
                                                     const std::optional<InstancePlace>& after,
                                                     std::size_t limit) {
  return Borrowed { *this } -> rows.letters().states(filter, after, limit);
}

std::optional<StateLine> SqliteReader::instance_state(const std::string& tenant,
                                                      const InstancePlace& place) {
  return Borrowed { *this } -> rows.letters().state(tenant, place);
}

std::vector<engine::Subscription> SqliteReader::subscriptions() {
  return Borrowed { *this } -> rows.letters().subscriptions();
}

std::uint64_t SqliteReader::definitions_revision() {
  return Borrowed { *this } -> definitions.revision();
}

std::vector<engine::StoredDefinition> SqliteReader::definitions(const std::string& tenant,
                                                                engine::DefinitionKind kind) {
  return Borrowed { *this } -> definitions.all(tenant, kind);
}

std::vector<engine::StoredDefinition> SqliteReader::due_schedules(TimePoint until,
                                                                  std::size_t limit) {
  return Borrowed { *this } -> definitions.due(until, limit);
}

std::vector<engine::ScheduleTrouble> SqliteReader::schedule_troubles() {
  return Borrowed { *this } -> definitions.troubles();
}

std::optional<engine::StoredDefinition> SqliteReader::definition(const engine::DefinitionKey& key) {
  return Borrowed { *this } -> definitions.find(key);
}

std::vector<engine::StoredDefinition> SqliteReader::definitions_of_kind(
    engine::DefinitionKind kind) {
  return Borrowed { *this } -> definitions.of_kind(kind);
}

std::optional<engine::SemaphorePolicy> SqliteReader::policy(const engine::SemaphoreOwner& owner) {
  return Borrowed { *this } -> rows.permits().policy(owner);
}

std::optional<Semaphore> SqliteReader::semaphore(const SemaphoreName& name) {
  return Borrowed { *this } -> rows.permits().semaphore(name);
}

std::vector<Semaphore> SqliteReader::key_semaphores(const engine::SemaphoreOwner& owner,
                                                    const std::optional<std::string>& after,
                                                    std::size_t limit) {
  return Borrowed { *this } -> rows.permits().key_semaphores(owner, after, limit);
}

std::vector<Semaphore> SqliteReader::open_breakers(std::size_t limit) {
  return Borrowed { *this } -> rows.permits().open_breakers(limit);
}

std::vector<engine::Permit> SqliteReader::waiters(const SemaphoreName& name, std::size_t limit) {
  return Borrowed { *this } -> rows.permits().waiters(name, limit);
}

std::vector<engine::Permit> SqliteReader::holders(const SemaphoreName& name, std::size_t limit) {
  return Borrowed { *this } -> rows.permits().holders(name, limit);
}

std::optional<TimePoint> SqliteReader::next_admission() {
  return Borrowed { *this } -> rows.permits().next_admission();
}

std::optional<Duplicate> SqliteReader::job_of_key(const std::string& tenant,
                                                  const engine::SubmitKey& key, TimePoint now) {
  const Borrowed connection{*this};
  const auto holder = sqlite::holder_of_key(connection->key_holder, tenant, key.key);
  return holder && !gives_way(*holder, key, now) ? std::optional(holder->job) : std::nullopt;
}

std::vector<DerivedLine> SqliteReader::derived(JobId origin, std::size_t limit) {
  const Borrowed connection{*this};
  std::vector<DerivedLine> lines;
  Rows found = connection->derived.query(origin.value);
  while (found.next()) {
    lines.push_back({static_cast<engine::Origin::Kind>(found.integer(0)), JobId{found.integer(1)}});
  }
  std::ranges::sort(lines, {}, &DerivedLine::job);
  if (lines.size() > limit) lines.resize(limit);
  return lines;
}

std::optional<JobId> SqliteReader::undo_of(JobId origin) { return last_undo(*this, origin); }

std::vector<Count> SqliteReader::counts() {
  return Borrowed { *this } -> lines.counts();
}

Facts SqliteReader::facts() {
  const std::uint64_t bytes = size_of(file_) + size_of(file_.string() + "-wal");
  Borrowed connection{*this};
  const TenantLine all = connection->tenants.total();
  return {.backend = std::string{"sqlite "} + sqlite3_libversion(),
          .place = file_.string(),
          .bytes = bytes,
          .attention = all.attention,
          .dead_letters = all.dead_letters,
          .early_letters = all.early_letters,
          .oldest_attention = connection->tenants.oldest_attention(),
          // Without a dead letter, the search would pass over all the early ones.
          .oldest_dead_letter_at =
              all.dead_letters == 0 ? std::nullopt : connection->tenants.oldest_dead_letter_at()};
}

std::vector<TenantLine> SqliteReader::tenants(const std::string& after, std::size_t limit) {
  return Borrowed { *this } -> tenants.page(after, limit);
}

std::optional<JobId> SqliteReader::oldest_unsettled() {
  return Borrowed { *this } -> lines.oldest_unsettled();
}

std::vector<JobFacts> SqliteReader::job_facts(const JobRange& range, std::size_t limit) {
  return Borrowed { *this } -> survey.job_facts(range, limit);
}

std::vector<RerunLine> SqliteReader::reruns(const std::vector<JobId>& origins) {
  const Borrowed connection{*this};
  return connection->survey.reruns(origins);
}

std::vector<ChildLine> SqliteReader::numbered_children(JobId parent, const ChildFilter& filter,
                                                       const std::optional<ChildPlace>& after,
                                                       std::size_t limit) {
  const Borrowed connection{*this};
  std::vector<ChildLine> lines = connection->survey.child_places(parent, filter, after, limit);
  std::size_t bytes = 0;
  for (std::size_t at = 0; at < lines.size(); ++at) {
    // The line behind a full page shows that there are more (D14).
    if (bytes >= page_bytes_max) lines.resize(at + 1);
    ChildLine& line = lines[at];
    auto whole = connection->rows.children().find(parent, {line.step, line.key});
    if (!whole) continue;
    whole->word = whole->outcome ? whole->outcome->word : line.word;
    line = *std::move(whole);
    bytes += bytes_in(line);
  }
  return lines;
}

std::vector<engine::EventNumber> SqliteReader::dead_letter_numbers(
    const DeadLetterFilter& filter, std::optional<engine::EventNumber> before, std::size_t limit) {
  return Borrowed { *this } -> survey.dead_letter_numbers(filter, before, limit);
}

std::optional<LetterLine> SqliteReader::letter_of_job(JobId job) {
  return Borrowed { *this } -> rows.letters().of_job(job);
}

/// A piece never changes, so the read needs no single snapshot, which would hold on to the WAL.
std::optional<std::string> SqliteReader::pieces(const std::string& tenant, engine::PieceOwner owner,
                                                std::string_view digests) {
  std::string joined;
  joined.reserve(digests.size() / engine::digest_bytes * engine::piece_bytes);
  for (const std::string_view some : split_digests(digests, pieces_at_once)) {
    const Borrowed connection{*this};
    Database& database = connection->transactions.database;
    if (!sqlite::append_pieces(database, joined, tenant, owner, some)) return std::nullopt;
  }
  return joined;
}

std::vector<bool> SqliteReader::has_pieces(engine::PieceOwner owner, std::string_view digests) {
  const Borrowed connection{*this};
  return sqlite::find_pieces(connection->transactions.database, owner, digests);
}

std::set<JobId> SqliteReader::jobs_with_pieces() {
  const Borrowed connection{*this};
  Statement select(connection->transactions.database, "SELECT job FROM piece_link");
  const std::vector<JobId> jobs = sqlite::jobs_in(select.query());
  return {jobs.begin(), jobs.end()};
}

std::vector<ListedChunk> SqliteReader::log_chunks(const LogRange& range, std::size_t limit) {
  const Borrowed connection{*this};
  return sqlite::read_log_chunks(connection->transactions.database, range, limit);
}

std::vector<JobLinks> SqliteReader::job_links(const LinkRange& range) {
  const Borrowed connection{*this};
  return sqlite::read_job_links(connection->transactions.database, range);
}

std::vector<MessageLinks> SqliteReader::message_links(const LinkRange& range) {
  const Borrowed connection{*this};
  return sqlite::read_message_links(connection->transactions.database, range);
}

std::vector<EventLinks> SqliteReader::event_links(const LinkRange& range) {
  const Borrowed connection{*this};
  return sqlite::read_event_links(connection->transactions.database, range);
}

std::vector<BacklogLine> SqliteReader::backlogs() {
  return Borrowed { *this } -> survey.backlogs();
}

Installation SqliteReader::installation() {
  return Borrowed { *this } -> survey.installation();
}

std::optional<TimePoint> SqliteReader::earliest_due(std::span<const JobId> held) {
  return Borrowed { *this } -> survey.earliest_due(held);
}

std::vector<std::vector<JobEnd>> SqliteReader::latest_ends(const std::vector<TenantTag>& tags,
                                                           std::size_t limit) {
  return Borrowed { *this } -> survey.latest_ends(tags, limit);
}

JobsByTenant SqliteReader::unsettled_jobs() {
  return Borrowed { *this } -> survey.unsettled_jobs();
}

}  // namespace stepd::storage
