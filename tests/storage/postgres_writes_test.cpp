#include <algorithm>
#include <catch2/catch.hpp>

#include "storage/postgres/transaction.hpp"
#include "storage/postgres/writes.hpp"
#include "tests/storage/backends.hpp"
#include "tests/storage/hot_batches.hpp"
#include "tests/storage/postgres_host.hpp"

using namespace stepd::storage;
using namespace stepd::storage::testing;

namespace {

constexpr std::int64_t full_batch = 256;

/// A transaction that is rolled back, in which the planner believes that every table is empty.
class Rehearsal final : public postgres::WriteTransaction {
 public:
  Rehearsal(std::string url, Epoch epoch)
      : connection_({.url = url.replace(url.find("plain@"), 5, "stepd")}), epoch_(epoch) {
    postgres::begin_transaction(connection_);
    connection_.send(R"(UPDATE pg_class SET reltuples = 0, relpages = 1
                        WHERE relnamespace = current_schema()::regnamespace)");
    totals_ = postgres::read_totals(connection_);
  }

  ~Rehearsal() override { connection_.roll_back(); }

  postgres::Connection& connection() override { return connection_; }
  [[nodiscard]] Epoch epoch() const override { return epoch_; }
  postgres::Totals& totals() override { return totals_; }
  postgres::LogNews& news() override { return news_; }
  void discard() override {}

  void write(const NewJob& job) { std::ignore = write_batch(*this, {.submits = {&job, 1}}); }
  void write(const Change& change) { std::ignore = write_batch(*this, {.changes = {&change, 1}}); }
  void write(const Posting& posting) {
    std::ignore = write_batch(*this, {.postings = {&posting, 1}});
  }

  /// The tables and indexes of which it has read many rows, and the indexes of lists that it has
  /// used at all.
  std::vector<std::string> scanned() {
    return connection_
        .query(R"(SELECT ARRAY(SELECT relname::text FROM pg_class
          WHERE relnamespace = current_schema()::regnamespace
            AND (pg_stat_get_xact_tuples_returned(oid) > 50 OR pg_stat_get_xact_numscans(oid) > 0
                 AND relname ~ '_(tenant|shown|search|correlation)$|^letter_message$')))")
        .front()
        .get<std::vector<std::string>>(0);
  }

 private:
  postgres::Connection connection_;
  Epoch epoch_;
  postgres::Totals totals_;
  postgres::LogNews news_;
};

/// A store that is given full batches.
class BusyStore {
 public:
  /// The round trips of a batch of `item(number)`, all of which must be stored. One such item alone
  /// must be written without a scan, however stale the statistics are, apart from the `expected`.
  template <class Item>
  std::uint64_t round_trips(std::int64_t first, const Item& item,
                            const std::vector<std::string>& expected = {}) {
    {
      Rehearsal rehearsal(backend.schema().url(), epoch);
      rehearsal.write(item(first));
      CHECK_THAT(rehearsal.scanned(), Catch::Equals(expected));
    }
    const std::uint64_t before = backend.store().round_trips();
    commit(batch_of(first, full_batch, item));
    REQUIRE(std::ranges::count(last.submits, SubmitResult{}) == std::ssize(last.submits));
    REQUIRE(std::ranges::count(last.changes, committed) == std::ssize(last.changes));
    return backend.store().round_trips() - before;
  }

  void commit(const std::vector<NewJob>& jobs) { last = backend.store().commit(epoch, jobs, {}); }
  void commit(const std::vector<Change>& all) { last = backend.store().commit(epoch, {}, all); }
  void commit(const std::vector<Posting>& all) {
    last = backend.store().commit(epoch, {}, {}, all);
  }

  InPostgres backend;
  Epoch epoch = backend.store().acquire();
  BatchResult last;
};

}  // namespace

TEST_CASE("a full batch of plain submits or steps takes two round trips", "[postgres]") {
  BusyStore busy;
  const auto rows_of_jobs = [&busy] {
    return busy.backend.schema().number("SELECT sum(xmin::text::bigint)::bigint FROM job");
  };

  CHECK(busy.round_trips(1000, [](auto number) { return claimed_job(number); }) == 2);
  CHECK(busy.round_trips(0, with_own_key) == 2);
  CHECK(busy.round_trips(0, [](auto number) { return row(number, 2); }) == 2);
  const auto versions = rows_of_jobs();
  CHECK(busy.round_trips(0, [](auto number) { return row(number, 3); }) == 2);
  CHECK(rows_of_jobs() == versions);
  CHECK(busy.round_trips(0, [](auto n) { return row(n, 4, settled(JobWord::succeeded)); }) == 2);
  CHECK(busy.round_trips(0, removal) == 3);
}

TEST_CASE("a full batch of children or events takes few round trips", "[postgres]") {
  BusyStore busy;
  busy.commit(batch_of(0, 3 * full_batch, [](auto number) { return claimed_job(number); }));

  CHECK(busy.round_trips(0, [](auto number) { return spawning(number, number + 1000); }) == 2);
  CHECK(busy.round_trips(0, [](auto number) { return settling_child(number + 1000, number); }) ==
        2);
  CHECK(busy.last.woke);

  CHECK(busy.round_trips(full_batch, awaiting_own_event) == 3);
  CHECK(busy.round_trips(full_batch, event_for) == 3);
  CHECK(busy.last.mail.size() == full_batch);
  CHECK(busy.round_trips(2 * full_batch, event_for) == 2);
  CHECK(busy.round_trips(2 * full_batch, awaiting_own_event) == 3);
  CHECK(busy.last.mail.size() == full_batch);
}

TEST_CASE("a full batch of sends to the instances of functions takes few round trips",
          "[postgres]") {
  BusyStore busy;
  const auto sending = [](const std::string& id) {
    return [id](std::int64_t number) -> Posting {
      const std::string name = std::to_string(number % (full_batch / 2));
      return send_to_function(id + std::to_string(number), name, claimed_job(number));
    };
  };
  const auto waiting_in = [&busy](std::uint64_t call) {
    return [call, mail = busy.last.mail](std::int64_t number) {
      Change change = row(number, call + 1);
      if (number >= full_batch / 2) return Change{.job = id_of(number - full_batch / 2)};
      change.waits = {{.call = call, .key = "k"}};
      if (call > 1)
        change.taken = {mail.at(static_cast<std::size_t>(number)).posts[0].event.number};
      return change;
    };
  };

  // Each instance gets two sends in a batch. A kept event's letter is found by its message.
  CHECK(busy.round_trips(0, sending("starts ")) == 2);
  CHECK(busy.round_trips(0, waiting_in(1), {"letter_message"}) == 4);
  CHECK(busy.round_trips(0, waiting_in(2), {"letter_message"}) == 4);
  REQUIRE(busy.last.mail.size() == full_batch / 2);
  CHECK(busy.round_trips(0, waiting_in(3)) == 3);
  CHECK(busy.round_trips(0, sending("wakes ")) == 4);
  CHECK(busy.last.mail.size() == full_batch / 2);
}

TEST_CASE("a full batch of messages to sagas takes few round trips", "[postgres]") {
  BusyStore busy;
  const auto taking = [&busy](std::uint64_t row_number) {
    return [&busy, row_number, mail = busy.last.mail](std::int64_t number) {
      const auto posts = mail.empty() ? busy.backend.reader().find(id_of(number))->mail.posts
                                      : mail.at(static_cast<std::size_t>(number)).posts;
      return taking_letter(number, row_number, posts.at(0).event.number);
    };
  };

  CHECK(busy.round_trips(0, [](auto number) { return saga_message(number, 1); }) == 2);
  CHECK(busy.round_trips(0, [](auto number) { return saga_message(number, 2); }) == 3);
  CHECK(busy.round_trips(0, taking(2)) == 3);
  REQUIRE(busy.last.mail.size() == full_batch);
  CHECK(busy.round_trips(0, taking(3)) == 2);
  CHECK(busy.round_trips(0, [](auto number) { return saga_message(number, 3); }) == 3);
  CHECK(busy.last.mail.size() == full_batch);
}

TEST_CASE("a full batch of permits of as many keys takes few round trips", "[postgres]") {
  BusyStore busy;
  busy.commit({policy_edit(0, stepd::engine::SemaphorePolicy{.per_key = {.concurrency = 1}})});

  CHECK(busy.round_trips(0, [](auto number) { return asking_at_key(number, number); }) == 2);
  CHECK(busy.round_trips(1000, [](auto n) { return asking_at_key(n, n - 1000); }) == 2);
  CHECK(busy.round_trips(0, [](auto number) { return permit_use(number); }) == 3);
  CHECK(busy.round_trips(0, [](auto number) { return permit_release(number); }) == 5);
  CHECK(busy.last.mail.size() == full_batch);
}

TEST_CASE("a batch of more than 4 MiB is written in parts", "[postgres]") {
  BusyStore busy;
  const auto large = [](std::int64_t number) {
    NewJob made = with_own_key(number);
    made.key->key.append(40'000, 'k');
    return made;
  };

  CHECK(busy.round_trips(0, large) == 2);
  busy.commit(batch_of(0, full_batch, large));

  CHECK(busy.last.submits == batch_of(0, full_batch, [](std::int64_t number) {
          return SubmitResult{Duplicate{id_of(number), content('a')}};
        }));
}

TEST_CASE("D5: a job that was found expired stays if it is needed by the time of its removal",
          "[postgres]") {
  BusyStore busy;
  busy.commit(batch_of(1, 4, [](auto number) { return job(number, settled(JobWord::failed)); }));
  const Expiry expiry{.unsuccessful_before = noon + 1s};
  const auto found =
      postgres::find_expired(busy.backend.schema().connection(), busy.epoch, expiry, 9);
  REQUIRE(found.jobs.size() == 4);
  NewJob rerun = job(5);
  rerun.derivation = {.origin = id_of(1), .request_id = "again"};
  busy.commit({rerun});
  busy.commit({removal(2), row(3, 2, settled(JobWord::failed, noon + 1h))});

  Rehearsal rehearsal(busy.backend.schema().url(), busy.epoch);

  CHECK(expire(rehearsal, expiry, found, 9) == 1);
  CHECK(numbers_of(PostgresReader(rehearsal.connection()).page({}, {}, 9)) ==
        std::vector<std::int64_t>{5, 3, 1});
}

TEST_CASE("J3: the last job of a key holds it even if its id is lower", "[postgres]") {
  BusyStore busy;
  const SubmitKey key{.key = "k", .content = content('a'), .rerun_unsuccessful = true};
  const auto holder = [&] { return busy.backend.reader().job_of_key("default", key, noon); };
  busy.commit({keyed_job(9, key)});
  busy.commit({row(9, 2, settled(JobWord::failed))});

  busy.commit({keyed_job(5, key), keyed_job(6, key)});
  CHECK(busy.last.submits.at(1) == SubmitResult{Duplicate{id_of(5), content('a')}});
  busy.commit({keyed_job(7, key)});
  CHECK(busy.last.submits.at(0) == SubmitResult{Duplicate{id_of(5), content('a')}});
  CHECK(holder() == Duplicate{id_of(5), content('a')});

  NewJob rerun = job(2);
  rerun.derivation = {.origin = id_of(9), .request_id = "again"};
  busy.commit({rerun});
  CHECK(holder() == Duplicate{id_of(2), content('a')});
}

TEST_CASE("the children of a large parent are removed a few at a time", "[postgres]") {
  BusyStore busy;
  Store& store = busy.backend.store();
  Change spawn = row(0, 2, settled(JobWord::failed));
  spawn.children = batch_of(1, 600, [](std::int64_t number) {
    NewJob child = job(number);
    child.parent = {id_of(0), 0, std::to_string(number)};
    return child;
  });
  busy.commit({job(0)});
  busy.commit({spawn, removal(0)});

  CHECK(store.expire(busy.epoch, {}, 400) == 400);
  CHECK(store.expire(busy.epoch, {}, 400) == 200);
  CHECK(store.expire(busy.epoch, {}, 400) == 0);
  CHECK(busy.backend.schema().number("SELECT count(*) FROM removed_parent") == 0);
}
