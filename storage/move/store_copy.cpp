#include "storage/move/store_copy.hpp"

#include <array>

#include "model/checksum.hpp"
#include "storage/move/table_copy.hpp"
#include "storage/postgres/postgres_access.hpp"
#include "storage/sqlite/job_columns.hpp"
#include "storage/sqlite/job_rows.hpp"
#include "storage/sqlite/sqlite_access.hpp"
#include "storage/sqlite/sqlite_store.hpp"

namespace stepd::storage::move {
namespace {

using postgres::Connection;
using sqlite::Database;
using sqlite::Statement;

/// A PostgreSQL table, its columns as `TableCopy` takes them, and the SQLite query of its rows.
struct TableSource {
  const char* table;
  const char* columns;
  const char* select;
};

static_assert(static_cast<int>(engine::PermitState::used) == 3);

/// All but `job` and `journal`.
constexpr std::array<TableSource, 30> table_sources{{
    {"era", "first_job name", "SELECT first_job, name FROM era"},
    {"retention", "kind$ seconds", "SELECT kind, seconds FROM retention"},
    {"step_blob", "job step phase kind key$ bytes$ checksum",
     "SELECT job, step, phase, kind, key, bytes, checksum FROM step_blob"},
    {"job_tag", "job tenant$ tag$", "SELECT job, tenant, tag FROM job_tag"},
    {"job_log", "job number call lines dropped written bytes$",
     "SELECT job, number, call, lines, dropped, written, bytes FROM job_log"},
    {"job_log_link", "ancestor number job step",
     "SELECT ancestor, number, job, step FROM job_log_link CROSS JOIN job_log USING (number)"},
    {"piece", "owner digest$ checksum bytes$", "SELECT owner, digest, checksum, bytes FROM piece"},
    {"piece_owner", "owner tenant$ unlinked_since released?",
     "SELECT owner, tenant, unlinked_since, released FROM piece_owner"},
    {"piece_link", "job owner", "SELECT job, owner FROM piece_link"},
    {"backlog", "type$ tenant$ priority job", "SELECT type, tenant, priority, job FROM backlog"},
    {"job_key", "tenant$ key$ job content$ word settled_at",
     "SELECT tenant, key, job, content, word, settled_at FROM job_key"},
    {"derived", "origin request$ kind job content$",
     "SELECT origin, request_id, kind, job, content FROM derived_job"},
    {"reliance", "origin job", "SELECT job, rerun FROM kept_from"},
    {"removed_parent", "job",
     "SELECT job FROM removed_parent UNION SELECT job FROM removed_body_parent"},
    {"brood",
     "parent step spawned settled unsuccessful beyond turned_back? marks has_discarded? "
     "requests_until",
     R"(SELECT parent, step, spawned, settled, unsuccessful, beyond, cancelled, marks,
          has_discarded, requests_until FROM brood)"},
    {"child",
     "parent step key$ job number word output$ error_code$ error_message$ error_details$ "
     "settled_at checksum operation$ discarded?",
     R"(SELECT parent, step, key, job, coalesce(number, 0), word, output, error_code, error_message,
          error_details, settled_at, checksum, operation, discarded
        FROM child)"},
    {"event",
     "number tenant$ id$ key$ data$ at addressee sender given_to step call recorded? checksum",
     R"(SELECT number, tenant, id, key, data, at, job, by_job, given_to, coalesce(given_step, 0),
          coalesce(given_call, 0), recorded, checksum FROM event)"},
    {"event_wait", "job step number tenant$ key$ call outermost",
     R"(SELECT job, step, coalesce(number, 0),
          coalesce(tenant, (SELECT tenant FROM job WHERE id = wait.job)), key, call, outermost
        FROM wait)"},
    {"message",
     "number tenant$ id$ type$ correlation$ body$ headers$ at sender recipient$ chain may_repeat? "
     "letters keyed_by_id? checksum generation",
     R"(SELECT number, tenant, id, type, correlation, body, headers, at, by_job, addressee, chain,
          may_repeat, coalesce(letters, 0), keyed_by_id, checksum, generation FROM message)"},
    {"expired_id", "digest uses", "SELECT digest, uses FROM expired_id"},
    {"letter",
     "number message subscriber$ starts? state job given_call reason awaits$ error_code$ "
     "error_message$ error_details$ died_at replayed? keys_spent? tenant$",
     R"(SELECT number, message, subscriber, starts, state, job, given_call, reason, awaits,
          error_code, error_message, '', died_at, replayed, keys_spent,
          (SELECT tenant FROM message WHERE message.number = letter.message) FROM letter)"},
    {"bundle", "message first_job last_job letters bytes$",
     "SELECT message, first_job, last_job, letters, bytes FROM bundle"},
    {"instance", "tenant$ saga$ correlation$ job ended_at awaits_resume?",
     "SELECT tenant, saga, correlation, job, ended_at, awaits_resume FROM instance"},
    {"instance_state", "tenant$ saga$ correlation$ version changed_at checksum state$",
     "SELECT tenant, saga, correlation, version, changed_at, checksum, state FROM instance_state"},
    {"observation", "job tenant$ saga$ type$ value$",
     "SELECT job, tenant, saga, type, value FROM observed"},
    {"subscription",
     "number tenant$ subscriber$ type$ starts? joins? restarts? only_there? named_by$ observed_in$ "
     "workflow$ saga? once? by_plugin? silenced? ordered?",
     R"(SELECT number, tenant, subscriber, type, starts, joins, restarts, only_there, named_by,
          observed_in, workflow, saga, once, by_plugin, silenced, ordered FROM subscription)"},
    {"definition",
     "tenant$ kind name$ version content$ applied? at deleted_at paused? writes due last_at "
     "last_job unbroken_since missed error$ skipped retimed? checksum",
     R"(SELECT tenant, (SELECT number FROM definition_kind WHERE word = kind),
          name, version, content, applied, at, deleted_at, paused, writes, due, last_at, last_job,
          unbroken_since, missed, error, skipped, retimed, checksum FROM definition)"},
    {"semaphore_policy",
     "tenant$ kind name$ paused? concurrency spacing burst breaker_failures breaker_pause "
     "key_concurrency key_spacing key_burst key_breaker_failures key_breaker_pause",
     R"(SELECT tenant, kind, name, whole.paused, whole.concurrency, whole.interval, whole.burst,
          whole.breaker_failures, whole.breaker_pause, keyed.concurrency, keyed.interval,
          keyed.burst, keyed.breaker_failures, keyed.breaker_pause
        FROM semaphore_policy AS whole JOIN semaphore_policy AS keyed USING (tenant, kind, name)
        WHERE whole.per_key = 0 AND keyed.per_key = 1)"},
    {"semaphore",
     "tenant$ kind name$ has_key? key$ waiting waiting_first granted used waiting_for_keys "
     "contending full_at failures failed_at open? trial due failed_by vacant",
     R"(SELECT tenant, kind, name, key <> '', substr(CAST(key AS BLOB), 2), waiting, waiting_first,
          granted, used, waiting_for_keys, contending, full_at, failures, failed_at, open, trial,
          due, failed_by, vacant FROM semaphore)"},
    {"permit",
     "job slot ticket tenant$ kind name$ has_key? key$ state since turn first? patient? cancelled? "
     "round passed_at attempts place caller",
     R"(SELECT job, slot, ticket, tenant, kind, name, key IS NOT NULL, key, iif(used, 3, stage),
          since, turn, NOT later, patient, cancelled, round, passed_at, attempts, place, caller
        FROM permit)"},
}};

/// What a `LoadedJob` does not have.
constexpr std::string_view select_job_links = R"sql(
SELECT id, job.parent, parent_step, outermost, made_by IS NOT NULL, made_by, has_log
FROM job LEFT JOIN body_job ON body_job.job = job.id ORDER BY id)sql";

constexpr std::string_view select_highest_job = R"sql(
SELECT max(highest_removed, coalesce((SELECT max(id) FROM job), 0),
  coalesce((SELECT max(last_job) FROM bundle), 0))
FROM host)sql";

/// SQLite numbers each kind of row by itself, and never reuses those in `sqlite_sequence`.
constexpr std::string_view select_highest_number = R"sql(
SELECT max(coalesce((SELECT max(seq) FROM sqlite_sequence), 0),
  coalesce((SELECT max(number) FROM wait), 0)))sql";

/// SQLite stores the kind of a definition as a word, and PostgreSQL as its number.
std::string query_of(const TableSource& table) {
  std::string kinds;
  for (std::size_t number = 0; const auto word : engine::enumerators<engine::DefinitionKind>) {
    kinds.append(number == 0 ? "('" : ", ('").append(word).append("', ");
    kinds.append(std::to_string(number++)).append(")");
  }
  return "WITH definition_kind (word, number) AS (VALUES " + kinds + ") " + table.select;
}

void copy_table(Database& source, Connection& connection, const TableSource& table) {
  TableCopy copy(connection, table.table, table.columns);
  Statement select(source, query_of(table));
  for (sqlite::Rows found = select.query(); found.next();) {
    copy.add_rest(found);
    copy.end_row();
  }
  copy.flush();
}

/// A damaged record keeps its broken seal (D10).
std::string resealed(const std::string& record, engine::RecordPlace place) {
  return engine::is_damaged(record) ? record : engine::sealed(record, place);
}

void copy_journal(TableCopy& journal, const LoadedJob& job) {
  journal.add(job.id, 0, job.rows.front().at, resealed(job.definition, {job.id, 0}));
  journal.end_row();
  for (const engine::StoredRow& row : job.rows) {
    journal.add(job.id, row.number, row.at, resealed(row.entries, {job.id, row.number}));
    journal.end_row();
  }
}

/// Arrays do not pass through `unnest`, so each job that has one takes a statement.
void copy_needs(Database& source, Connection& connection) {
  constexpr std::size_t statements_max = 1000;
  Statement needing(source, "SELECT id, needs FROM job WHERE needs <> ''");
  Statement also(source, "SELECT type FROM also_needed WHERE job = ? ORDER BY type");
  std::size_t sent = 0;
  for (sqlite::Rows job = needing.query(); job.next();) {
    std::vector<std::string> needs{job.bytes(1)};
    for (sqlite::Rows more = also.query(job.integer(0)); more.next();) {
      needs.push_back(more.bytes(0));
    }
    connection.send("UPDATE job SET needs = $2 WHERE id = $1", job.integer(0), needs);
    if (++sent % statements_max == 0) connection.sync();
  }
  connection.sync();
}

void copy_job_rows(Database& source, Connection& connection, postgres::Totals& totals) {
  sqlite::UnfiledLines ends(source);
  sqlite::JobRows rows(source, ends);
  TableCopy heads(connection, "job",
                  "id tenant$ name$ key$ word shown due wait attention? settled_at priority target "
                  "imported_at parent parent_step outermost made_by$ has_log?");
  TableCopy journal(connection, "journal", "job number at bytes$");
  Statement select(source, select_job_links);
  for (sqlite::Rows links = select.query(); links.next();) {
    const std::optional<LoadedJob> job = rows.load({links.integer(0)});
    if (!job) continue;
    const engine::JobHead& head = job->head;
    const engine::JobWord shown = sqlite::shown_word(head.word, job->rows.back().number);
    ++totals.jobs.at(static_cast<std::size_t>(shown));
    heads.add(job->id, job->tenant, job->name, job->key, head.word, shown, head.due, head.wait,
              head.attention, head.settled_at, head.priority, head.target, job->imported_at,
              links.maybe_integer(1), links.maybe_integer(2), links.maybe_integer(3),
              links.integer(4) != 0 ? std::optional(links.view(5)) : std::nullopt,
              links.integer(6) != 0);
    heads.end_row();
    copy_journal(journal, *job);
  }
  heads.flush();
  journal.flush();
  copy_needs(source, connection);
}

/// A folder from before there were tokens has no such file.
void copy_access(const std::filesystem::path& folder, Connection& connection) {
  if (!std::filesystem::exists(access_file(folder))) return;
  for (const TokenRow& token : SqliteAccess(folder, Database::Access::read).tokens()) {
    postgres::send_token(connection, token);
  }
  connection.sync();
  Database source(access_file(folder), Database::Access::read);
  copy_table(source, connection,
             {"audit",
              "number at actor$ on_behalf_of$ door$ tenant$ verb$ object$ details$ request$ "
              "reason$ outcome$ answers previous$ hash$",
              "SELECT * FROM audit"});
}

}  // namespace

postgres::Totals copy_store(const std::filesystem::path& folder, Connection& connection) {
  Database source(sqlite_file(folder), Database::Access::read);
  postgres::Totals totals{
      .last_number = static_cast<std::uint64_t>(source.number(select_highest_number)),
      .highest_id = {source.number(select_highest_job)},
      .definitions_revision = static_cast<std::uint64_t>(
          source.number("SELECT max(revision) FROM definition WHERE kind <> 'position'"))};
  copy_job_rows(source, connection, totals);
  for (const TableSource& table : table_sources) copy_table(source, connection, table);
  copy_access(folder, connection);
  return totals;
}

std::map<std::string, std::int64_t> count_source_rows(Database& source) {
  std::map<std::string, std::int64_t> counts{{"job", source.number("SELECT count(*) FROM job")}};
  for (const TableSource& table : table_sources) {
    counts[table.table] = source.number("SELECT count(*) FROM (" + query_of(table) + ")");
  }
  return counts;
}

}  // namespace stepd::storage::move
