#include <catch2/catch.hpp>
#include <future>

#include "tests/storage/operation_builders.hpp"
#include "tests/storage/postgres_host.hpp"
#include "tests/storage/state_builders.hpp"

using namespace stepd::storage;
using namespace stepd::storage::testing;

namespace {

/// A host's first write after any join is exclusive.
void warm_up(std::initializer_list<JoinedHost*> hosts) {
  for (JoinedHost* host : hosts) host->submit({});
}

/// Makes the commits of one host wait, with all their locks, until `release`.
class HeldCommits {
 public:
  HeldCommits(const std::string& url, Epoch epoch) : connection_({.url = url}) {
    connection_.send(R"sql(
      CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql SET lock_timeout = 0 AS $$ BEGIN
        PERFORM pg_advisory_xact_lock(7); RETURN NULL; END $$)sql");
    connection_.send(
        "CREATE TRIGGER hold AFTER INSERT ON commit_log FOR EACH ROW WHEN (NEW.epoch = " +
        std::to_string(epoch.value) + ") EXECUTE FUNCTION hold()");
    connection_.query("SELECT pg_advisory_lock(7) IS NULL");
  }

  template <class T>
  void await_waiters(std::int64_t count, const std::future<T>& last) {
    const char* const select = "SELECT count(*) FROM pg_locks WHERE NOT granted";
    while (connection_.query(select).front().get<std::int64_t>(0) < count) {
      REQUIRE(last.wait_for(1ms) == std::future_status::timeout);
    }
  }
  void release() { connection_.query("SELECT pg_advisory_unlock(7)"); }

 private:
  postgres::Connection connection_;
};

}  // namespace

TEST_CASE("N21: a host runs a job while another one commits but a burial waits", "[postgres]") {
  const std::string url = new_schema_url();
  JoinedHost slow(url);
  JoinedHost fast(url);
  warm_up({&slow, &fast, &slow});
  std::future<BatchResult> submit;
  std::future<bool> burial;
  HeldCommits commits(url, slow.epoch);
  submit = std::async(std::launch::async, [&] { return slow.submit({claimed_job(9)}); });
  commits.await_waiters(1, submit);

  fast.submit({keyed_job(1, {.key = "k", .content = content('a')})});
  CHECK(fast.claim() == JobNumbers{1});
  CHECK(fast.change(row(1, 2, settled(JobWord::succeeded))) == committed);
  burial = std::async(std::launch::async, [&] { return fast.hosts.bury(slow.epoch, 0); });
  commits.await_waiters(2, burial);
  commits.release();

  CHECK(submit.get().submits == std::vector<SubmitResult>{Committed{}});
  CHECK(burial.get());
  CHECK(fast.news().has_due_jobs);
  CHECK(fast.claim(10, far_future) == JobNumbers{9});
  CHECK(fast.store.highest_id() == id_of(9));
  CHECK(PostgresReader(url).counts() ==
        std::vector<Count>{{JobWord::queued, 1}, {JobWord::succeeded, 1}});
}

TEST_CASE("N21 J3: a submit waits for a host that is committing the same key", "[postgres]") {
  const std::string url = new_schema_url();
  JoinedHost first(url);
  JoinedHost second(url);
  warm_up({&first, &second, &first});
  const SubmitKey key{.key = "k", .content = content('a')};
  std::future<BatchResult> earlier;
  std::future<BatchResult> later;
  HeldCommits commits(url, first.epoch);
  earlier = std::async(std::launch::async, [&] { return first.submit({keyed_job(1, key)}); });
  commits.await_waiters(1, earlier);

  later = std::async(std::launch::async, [&] { return second.submit({keyed_job(2, key)}); });
  commits.await_waiters(2, later);
  commits.release();

  CHECK(earlier.get().submits == std::vector<SubmitResult>{Committed{}});
  CHECK(later.get().submits == std::vector<SubmitResult>{Duplicate{id_of(1), content('a')}});
  CHECK(second.store.lock_use().repeated == 1);
}

TEST_CASE("N21: only a child whose parent another host holds is settled exclusively",
          "[postgres]") {
  const PostgresSchema schema;
  JoinedHost parent(schema.url());
  JoinedHost other(schema.url());
  warm_up({&parent, &other, &parent});
  parent.submit({claimed_job(1)});
  REQUIRE(parent.change(starts_operations({operation(2), operation(3)})) == committed);
  REQUIRE(other.claim() == JobNumbers{2, 3});
  const auto settle = [&other](std::int64_t number) {
    Change change = row(number, 2, settled(JobWord::succeeded));
    change.for_parent = stepd::engine::ForParent{operation_link(number), {{JobWord::succeeded}}};
    return other.change(change);
  };

  CHECK(settle(2) == committed);
  CHECK(other.store.lock_use().repeated == 1);
  REQUIRE(parent.change(released(row(1, 3, waiting(std::nullopt)))) == committed);
  CHECK(settle(3) == committed);

  CHECK(other.store.lock_use().repeated == 1);
  CHECK(parent.store.lock_use().repeated == 0);
  CHECK(other.claim(10, far_future) == JobNumbers{1});
}

TEST_CASE("N21 R9: the logs of children on two hosts are listed in the order of their commits",
          "[postgres]") {
  const std::string url = new_schema_url();
  JoinedHost first(url);
  JoinedHost second(url);
  warm_up({&first, &second, &first});
  first.submit({claimed_job(1, waiting(std::nullopt))});
  REQUIRE(first.change(released(starts_operations({operation(2), operation(3)}))) == committed);
  REQUIRE((first.claim(1) == JobNumbers{2} && second.claim(1) == JobNumbers{3}));
  const auto log = [](JoinedHost& host, std::int64_t number) {
    const LogChunk chunk{{id_of(number), 1}, 1, 0, "line"};
    return host.store.commit_with_logs(host.epoch, {&chunk, 1}, {}, {}, {});
  };
  std::future<BatchResult> earlier;
  std::future<BatchResult> later;
  HeldCommits commits(url, first.epoch);
  earlier = std::async(std::launch::async, [&] { return log(first, 2); });
  commits.await_waiters(1, earlier);

  later = std::async(std::launch::async, [&] { return log(second, 3); });
  commits.await_waiters(2, later);
  commits.release();
  earlier.get();
  later.get();

  const std::vector<ListedChunk> listed = PostgresReader(url).log_chunks({id_of(1)}, 9);
  REQUIRE(listed.size() == 2);
  CHECK(listed[0].chunk.call.job == id_of(2));
  CHECK(listed[0].number < listed[1].number);
  CHECK(first.store.lock_use().repeated == 0);
}

TEST_CASE("N21: a send holds up no other jobs even in a batch that waits for its lock",
          "[postgres]") {
  const std::string url = new_schema_url();
  JoinedHost first(url);
  JoinedHost second(url);
  JoinedHost third(url);
  warm_up({&first, &second, &third, &first});
  std::future<BatchResult> earlier;
  std::future<BatchResult> later;
  HeldCommits commits(url, first.epoch);
  earlier = std::async(std::launch::async,
                       [&] { return first.post(send_to_function("a", "cart", job(1))); });
  commits.await_waiters(1, earlier);

  later = std::async(std::launch::async, [&] {
    const Posting send = send_to_function("b", "cart", job(3));
    return second.store.commit(second.epoch, std::array{job(2)}, {}, {&send, 1});
  });
  commits.await_waiters(2, later);
  third.submit({job(4)});
  const postgres::Rows writers = postgres::Connection({.url = url})
                                     .query(
                                         "SELECT pid FROM pg_locks WHERE relation = "
                                         "'journal'::regclass AND mode = 'RowExclusiveLock'");
  commits.release();
  earlier.get();
  later.get();

  CHECK(writers.size() == 2);
  PostgresReader reader(url);
  const std::vector<EventLine> events = reader.events({"default"}, {}, 9);
  REQUIRE(events.size() == 2);
  CHECK((events[0].id.starts_with("b") && events[0].job == id_of(1)));
  CHECK(reader.counts() == std::vector<Count>{{JobWord::queued, 3}});
  CHECK(second.store.lock_use().repeated == 0);
}

TEST_CASE("N21 I16: requests on two hosts send to each other without an exclusive write",
          "[postgres]") {
  const PostgresSchema schema;
  JoinedHost first(schema.url());
  JoinedHost second(schema.url());
  warm_up({&first, &second, &first});
  const auto exclusive = [&] {
    const LockUse one = first.store.lock_use();
    const LockUse other = second.store.lock_use();
    return std::pair(one.acquisitions - one.shared + other.acquisitions - other.shared,
                     one.repeated + other.repeated);
  };
  const auto before = exclusive();

  first.post(send_to_method(1, "ada"));
  second.post(send_to_method(2, "bob"));
  first.post(send_to_method(3, "bob"));
  std::ignore = second.news();
  REQUIRE(first.claim(1) == JobNumbers{1});
  REQUIRE(second.claim() == JobNumbers{2});
  Change ada = request_end(1, state_write("ada", 0, "{}"));
  ada.messages = {send_to_method(4, "bob")};
  Change bob = request_end(2, state_write("bob", 0, "{}"));
  bob.messages = {send_to_method(5, "ada")};
  CHECK(first.change(ada) == committed);
  CHECK(second.change(bob) == committed);
  CHECK(first.post(state_write("bob", 1, "")).postings.at(0) == EventResult{Committed{}});
  CHECK(second.claim() == JobNumbers{3, 5});
  CHECK(second.change(request_end(3, state_write("bob", 1, "{}"))) == conflict);

  CHECK(exclusive() == before);
}

TEST_CASE("N21: a host stops sharing when no other one writes", "[postgres]") {
  const PostgresSchema schema;
  JoinedHost host(schema.url());
  host.submit({job(1)});
  host.submit({job(2)});
  CHECK(host.store.lock_use().shared == 0);

  JoinedHost idle(schema.url());
  for (std::int64_t number = 3; number < 110; ++number) host.submit({job(number)});
  const std::uint64_t shared = host.store.lock_use().shared;
  host.submit({job(110)});

  CHECK(shared > 90);
  CHECK(host.store.lock_use().shared == shared);
}

TEST_CASE("N13 N21: a host is fenced if a shared row that it has read is gone", "[postgres]") {
  PostgresSchema schema;
  JoinedHost writer(schema.url());
  JoinedHost reader(schema.url());
  JoinedHost unaware(schema.url());
  warm_up({&writer, &reader, &unaware});
  writer.submit({job(1)});
  REQUIRE(reader.news().rows.size() == 1);

  REQUIRE(schema.connection().query("DELETE FROM commit_log WHERE ordinal = 0").affected() == 1);

  CHECK(failure_of([&] { return writer.submit({job(2)}); }) == StoreError::Kind::fenced);
  CHECK_THAT(message_of([&] { return reader.news(); }), Catch::Contains("has lost commits"));
  CHECK(failure_of([&] { return unaware.news(); }) == std::nullopt);
}

TEST_CASE("N13 N21: shared rows are pruned and stay in the counts", "[postgres]") {
  PostgresSchema schema;
  JoinedHost host(schema.url(),
                  {.needs_fsync = false, .log_rows_kept = 200, .shares_eagerly = true});

  for (std::int64_t number = 1; number <= 260; ++number) host.submit({job(number)});

  CHECK(host.store.lock_use().shared > 150);
  CHECK(schema.number("SELECT count(*) FROM commit_log") / 10 == 20);
  CHECK(PostgresReader(schema.url()).counts() == std::vector<Count>{{JobWord::queued, 260}});
}
