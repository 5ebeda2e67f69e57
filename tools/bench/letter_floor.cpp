#include "tools/bench/letter_floor.hpp"

#include <algorithm>
#include <functional>
#include <string>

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
  std::function<void(const Letter&)> publish;
  std::function<void(const Letter&)> answer;
};

/// A transaction publishes some letters and records the answers to others.
MessageRates rates_of(BareSqlite& file, std::size_t letters, const Writes& writes) {
  constexpr auto together = static_cast<std::int64_t>(published_together);
  const auto sagas = static_cast<std::int64_t>(letters);
  const auto pass = [&](std::int64_t before) {
    const auto each_from = [&](std::int64_t first, const auto& write) {
      const std::int64_t last = std::min(first + together - 1, sagas);
      for (std::int64_t saga = std::max<std::int64_t>(first, 1); saga <= last; ++saga) {
        write({.number = before + saga, .saga = saga, .is_first = before == 0});
      }
    };
    const auto begin = Clock::now();
    for (std::int64_t first = 1; first <= sagas + together; first += together) {
      file.begin();
      each_from(first, writes.publish);
      each_from(first - together, writes.answer);
      file.commit();
    }
    return static_cast<double>(letters) / seconds_since(begin);
  };
  return {.to_new_sagas = pass(0), .to_waiting_sagas = pass(sagas)};
}

}  // namespace

// Values are as long as those of `demo.counter`.
MessageRates measure_same_writes(const std::filesystem::path& folder, std::size_t letters) {
  BareSqlite file(folder);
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
    INSERT INTO step_blob (job, step, phase, kind, key, bytes)
    VALUES (?, 0, 0, 0, '', CAST(? AS BLOB))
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
  return rates_of(file, letters, {.publish = publish, .answer = answer});
}

MessageRates measure_least_writes(const std::filesystem::path& folder, std::size_t letters) {
  BareSqlite file(folder);
  file.run(
      "CREATE TABLE bare_message (number INTEGER PRIMARY KEY, id TEXT UNIQUE, type TEXT,"
      " body TEXT)");
  file.run("CREATE TABLE bare_letter (number INTEGER PRIMARY KEY, message INTEGER, taken INTEGER)");
  file.run("CREATE INDEX bare_letter_message ON bare_letter (message)");
  file.run("CREATE TABLE bare_saga (name TEXT PRIMARY KEY, state TEXT) WITHOUT ROWID");
  file.run("CREATE TABLE bare_journal (number INTEGER PRIMARY KEY, entries TEXT)");
  sqlite3_stmt* const message = file.prepare("INSERT INTO bare_message VALUES (?, ?, 'type', ?)");
  sqlite3_stmt* const letter = file.prepare("INSERT INTO bare_letter VALUES (?, ?, 0)");
  sqlite3_stmt* const take = file.prepare("UPDATE bare_letter SET taken = 1 WHERE number = ?");
  sqlite3_stmt* const journal = file.prepare("INSERT INTO bare_journal VALUES (?, ?)");
  sqlite3_stmt* const state = file.prepare("REPLACE INTO bare_saga VALUES (?, ?)");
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
  return rates_of(file, letters, {.publish = publish, .answer = answer});
}

}  // namespace stepd::bench
