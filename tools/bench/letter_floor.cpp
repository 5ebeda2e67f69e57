#include "tools/bench/letter_floor.hpp"

#include <algorithm>
#include <functional>
#include <string>

#include "storage/sqlite/sqlite_store.hpp"
#include "tools/bench/bare_sqlite.hpp"
#include "tools/bench/trial.hpp"

namespace stepd::bench {
namespace {

constexpr std::size_t payload_bytes = 100;

struct Letter {
  std::int64_t number = 0;
  std::int64_t saga = 0;
  bool is_first = false;  // of its saga
};
struct Writes {
  std::int64_t together = 0;  // letters in one transaction
  std::function<void(const Letter&)> publish;
  std::function<void(const Letter&)> answer;
};

/// Each saga gets two letters, and the second ones are timed. A transaction publishes some and
/// records the answers to others.
double rate_of(BareSqlite& file, std::size_t letters, const Writes& writes) {
  const auto sagas = static_cast<std::int64_t>(letters);
  double seconds = 0;
  for (const std::int64_t before : {std::int64_t{0}, sagas}) {
    const auto each_from = [&](std::int64_t first, const auto& write) {
      const std::int64_t last = std::min(first + writes.together - 1, sagas);
      for (std::int64_t saga = std::max<std::int64_t>(first, 1); saga <= last; ++saga) {
        write({.number = before + saga, .saga = saga, .is_first = before == 0});
      }
    };
    const auto begin = Clock::now();
    for (std::int64_t first = 1; first <= sagas + writes.together; first += writes.together) {
      file.run("BEGIN");
      each_from(first, writes.publish);
      each_from(first - writes.together, writes.answer);
      file.run("COMMIT");
    }
    seconds = seconds_since(begin);
  }
  return static_cast<double>(letters) / seconds;
}

}  // namespace

// Values are as long as those of `demo.counter`, and a transaction has all that one call publishes.
double measure_same_writes(const std::filesystem::path& folder, std::size_t letters) {
  const storage::SqliteOptions options;
  static_cast<void>(storage::SqliteStore(folder, options));  // makes the tables
  BareSqlite file(storage::sqlite_file(folder));
  file.run("PRAGMA secure_delete = FAST; PRAGMA cache_size = -" +
           std::to_string(options.cache_bytes / 1024));
  auto* const job = file.prepare(R"sql(
    INSERT INTO job (id, word, wait, needs, attention, tenant, name, accepted_at, first_row,
      definition)
    VALUES (?, 3, 0, '', 0, 'default', 'demo.counter', ?, zeroblob(15), zeroblob(89)))sql");
  auto* const message = file.prepare(R"sql(
    INSERT INTO message (tenant, id, type, correlation, body, at, chain, by_job)
    VALUES ('default', ?, 'demo.tick', ?, '{"by":1}', ?, 0, ?))sql");
  auto* const letter = file.prepare(R"sql(
    INSERT INTO letter (message, subscriber, starts, state, job, given_call)
    VALUES (?, 'demo.counter', 1, 1, ?, 1))sql");
  auto* const end_wait = file.prepare("DELETE FROM wait WHERE job = ? AND step = 0");
  auto* const due = file.prepare("UPDATE job SET due = nullif(?, 0) WHERE id = ?");
  auto* const take = file.prepare("UPDATE letter SET state = 2 WHERE number = ?");
  auto* const journal = file.prepare("INSERT INTO journal VALUES (?, ?, ?, zeroblob(56))");
  auto* const state = file.prepare(R"sql(
    INSERT INTO step_blob VALUES (?, 0, 0, 0, '', CAST(? AS BLOB))
    ON CONFLICT DO UPDATE SET bytes = excluded.bytes)sql");
  auto* const wait = file.prepare("INSERT INTO wait (job, step, call) VALUES (?, 0, 1)");
  constexpr std::int64_t far = std::int64_t{1} << 60U;  // as ids and times are
  const std::string key(49, 'k');
  const auto publish = [&](const Letter& one) {
    const std::int64_t id = far + one.saga;
    const std::int64_t now = far + one.number;
    if (one.is_first) file.step(job, id, now);
    file.step(message, key + std::to_string(now), std::to_string(one.saga), now, far);
    file.step(letter, one.number, id);
    file.step(end_wait, id);
    file.step(due, now, id);
  };
  const auto answer = [&](const Letter& one) {
    const std::int64_t id = far + one.saga;
    const std::int64_t row = one.is_first ? 2 : 4;
    file.step(take, one.number);
    file.step(journal, id, row, far);
    file.step(journal, id, row + 1, far);
    file.step(due, std::int64_t{0}, id);
    file.step(state, id, std::string(one.is_first ? R"({"total":1})" : R"({"total":2})"));
    file.step(wait, id);
  };
  return rate_of(file, letters, {.together = 1000, .publish = publish, .answer = answer});
}

double measure_least_writes(const std::filesystem::path& folder, std::size_t letters) {
  BareSqlite file(folder / "letters.sqlite");
  file.run(
      "CREATE TABLE message (number INTEGER PRIMARY KEY, id TEXT UNIQUE, type TEXT, body TEXT)");
  file.run("CREATE TABLE letter (number INTEGER PRIMARY KEY, message INTEGER, taken INTEGER)");
  file.run("CREATE INDEX letter_message ON letter (message)");
  file.run("CREATE TABLE saga (name TEXT PRIMARY KEY, state TEXT) WITHOUT ROWID");
  file.run("CREATE TABLE journal (number INTEGER PRIMARY KEY, entries TEXT)");
  sqlite3_stmt* const message = file.prepare("INSERT INTO message VALUES (?, ?, 'type', ?)");
  sqlite3_stmt* const letter = file.prepare("INSERT INTO letter VALUES (?, ?, 0)");
  sqlite3_stmt* const take = file.prepare("UPDATE letter SET taken = 1 WHERE number = ?");
  sqlite3_stmt* const journal = file.prepare("INSERT INTO journal VALUES (?, ?)");
  sqlite3_stmt* const state = file.prepare("REPLACE INTO saga VALUES (?, ?)");
  const std::string payload(payload_bytes, 's');
  const auto publish = [&](const Letter& one) {
    file.step(message, one.number, "message " + std::to_string(one.number), payload);
    file.step(letter, one.number, one.number);
  };
  const auto answer = [&](const Letter& one) {
    file.step(take, one.number);
    file.step(journal, one.number, payload);
    file.step(state, std::to_string(one.saga), payload);
  };
  return rate_of(file, letters, {.together = 46, .publish = publish, .answer = answer});
}

}  // namespace stepd::bench
