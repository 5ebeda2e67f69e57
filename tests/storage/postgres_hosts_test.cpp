#include <catch2/catch.hpp>
#include <future>
#include <random>
#include <set>

#include "storage/postgres/schema.hpp"
#include "tests/storage/operation_builders.hpp"
#include "tests/storage/permit_builders.hpp"
#include "tests/storage/postgres_host.hpp"

using namespace stepd::storage;
using namespace stepd::storage::testing;

TEST_CASE("N1: hosts that claim at once never get the same job", "[postgres]") {
  const PostgresSchema schema;
  JoinedHost submitter(schema.url());
  std::vector<NewJob> jobs;
  for (std::int64_t number = 1; number <= 200; ++number) jobs.push_back(job(number));
  submitter.submit(jobs);
  const auto claim_all = [&schema] {
    JoinedHost host(schema.url());
    JobNumbers all;
    for (JobNumbers some = host.claim(3); !some.empty(); some = host.claim(3)) {
      all.insert(all.end(), some.begin(), some.end());
    }
    return all;
  };

  std::array claimers{std::async(std::launch::async, claim_all),
                      std::async(std::launch::async, claim_all),
                      std::async(std::launch::async, claim_all)};

  std::multiset<std::int64_t> claimed;
  for (auto& claimer : claimers) {
    for (const std::int64_t number : claimer.get()) claimed.insert(number);
  }
  CHECK(claimed.size() == 200);
  CHECK(std::set(claimed.begin(), claimed.end()).size() == 200);
}

TEST_CASE("N1 N5: only the holder changes a job and each new holder has a higher token",
          "[postgres]") {
  const PostgresSchema schema;
  JoinedHost first(schema.url());
  JoinedHost second(schema.url());
  first.submit({job(1)});
  REQUIRE(first.claim() == JobNumbers{1});
  const Epoch first_token = first.store.fencing_token();

  CHECK(second.claim().empty());
  CHECK(second.change(row(1, 2)) == conflict);
  CHECK(second.change(removal(1)) == conflict);
  const SharedLoad elsewhere = second.store.load_shared(second.epoch, id_of(1));
  CHECK((elsewhere.held_elsewhere && !elsewhere.job));
  CHECK(second.hosts.holder(id_of(1)) == first.epoch);

  REQUIRE(first.change(released(row(1, 2, waiting(std::nullopt)))) == committed);
  CHECK_FALSE(second.hosts.holder(id_of(1)));
  REQUIRE(second.store.load_shared(second.epoch, id_of(1)).job);
  const Epoch second_token = second.store.fencing_token();
  CHECK(second_token > first_token);
  CHECK(first.change(row(1, 3)) == conflict);

  second.store.leave(second.epoch);
  CHECK(first.news().has_due_jobs);
  REQUIRE(first.claim(10, far_future) == JobNumbers{1});
  CHECK(first.store.fencing_token() > second_token);
}

TEST_CASE("N2 N3: a burial fences the host and makes its jobs due", "[postgres]") {
  PostgresSchema schema;
  JoinedHost silent(schema.url());
  JoinedHost watcher(schema.url());
  JobHead sleeping = waiting(far_future + 1h);
  sleeping.wait = 1h;
  silent.submit({claimed_job(1, waiting(std::nullopt)), claimed_job(2, sleeping)});
  watcher.submit({claimed_job(3)});
  watcher.hosts.send({{watcher.epoch, silent.epoch, "verb"}});
  REQUIRE(watcher.claim(10, far_future).empty());
  REQUIRE(watcher.hosts.list().hosts.at(0).jobs_held == 2);
  REQUIRE(silent.hosts.beat(silent.epoch, 0).hosts.at(0).beat == 1);

  CHECK_FALSE(watcher.hosts.bury(silent.epoch, 0));
  CHECK(watcher.hosts.bury(silent.epoch, 1));

  const auto fenced = std::optional{StoreError::Kind::fenced};
  CHECK(failure_of([&] { return silent.submit({job(4)}); }) == fenced);
  CHECK(failure_of([&] { return silent.news(); }) == fenced);
  CHECK(failure_of([&] { return silent.hosts.beat(silent.epoch, 0); }) == fenced);
  CHECK(failure_of([&] { silent.store.confirm_settings(silent.epoch, 1); }) == fenced);
  CHECK(watcher.news().has_due_jobs);
  const Claim claim = watcher.store.claim(watcher.epoch, far_future, 10);
  REQUIRE(numbers_of(claim.jobs) == JobNumbers{1, 2});
  CHECK(claim.jobs[1].head.wait == 0s);
  watcher.hosts.send({{watcher.epoch, silent.epoch, "late verb"}});
  CHECK(schema.number("SELECT count(*) FROM host_message") == 0);
  CHECK(schema.number("SELECT count(*) FROM job") == 3);
}

TEST_CASE("N2: a host that is buried while it waits for the lock writes nothing", "[postgres]") {
  PostgresSchema schema;
  JoinedHost host(schema.url() + "%20-cdefault_transaction_isolation%3Dserializable");
  schema.connection().send("BEGIN");
  postgres::lock_store(schema.connection());
  schema.connection().query("DELETE FROM host");

  auto failure = std::async(std::launch::async,
                            [&] { return failure_of([&] { return host.submit({job(1)}); }); });
  while (schema.number("SELECT count(*) FROM pg_locks WHERE NOT granted") == 0) {
    REQUIRE(failure.wait_for(1ms) == std::future_status::timeout);
  }
  schema.connection().query("COMMIT");

  CHECK(failure.get() == StoreError::Kind::fenced);
  CHECK(schema.number("SELECT count(*) FROM job") == 0);
}

TEST_CASE("hosts take the lowest free number and only the first begins an era", "[postgres]") {
  const PostgresSchema schema;
  JoinedHost first(schema.url(), without_fsync, {7});
  first.submit({job(1)});
  JoinedHost second(schema.url(), without_fsync, {8});
  first.store.leave(first.epoch);
  JoinedHost third(schema.url(), without_fsync, {9});

  CHECK(std::pair(first.membership.number, first.membership.alone) == std::pair(0U, true));
  CHECK(std::pair(second.membership.number, second.membership.alone) == std::pair(1U, false));
  CHECK(std::pair(third.membership.number, third.membership.alone) == std::pair(0U, false));
  CHECK(third.store.highest_id() == id_of(1));
  CHECK(third.store.eras() == std::vector<stepd::engine::Era>{{{1}, {7}}});
  CHECK(third.store.lineage().value == 7);
  for (int more = 0; more < 62; ++more) static_cast<void>(first.store.join({}, {}));
  CHECK_THAT(message_of([&] { return first.store.join({}, {}); }),
             Catch::Contains("already has 64 hosts"));
}

TEST_CASE("N7: hosts see each other and get each message once", "[postgres]") {
  const PostgresSchema schema;
  JoinedHost other(schema.url());
  PostgresStore store(schema.url(), without_fsync);
  const HostIdentity identity{"name", "place", "1.0", "hash", 10s, 64};
  const Epoch epoch = store.join(identity, {}).epoch;
  Hosts& hosts = other.hosts;
  CHECK_FALSE(hosts.catalogue(epoch));

  hosts.announce(epoch, "types");
  CHECK(hosts.set_draining(epoch, true));
  CHECK_FALSE(hosts.set_draining({epoch.value + 1}, true));
  store.confirm_settings(epoch, 5);
  hosts.send({{other.epoch, epoch, "z"}, {epoch, other.epoch, "y"}, {other.epoch, epoch, "x"}});
  const HostList list = hosts.beat(epoch, 3);

  REQUIRE(list.hosts.size() == 2);
  const HostLine& line = list.hosts[1];
  CHECK(line == HostLine{.epoch = epoch,
                         .identity = identity,
                         .number = 1,
                         .started_at = line.started_at,
                         .beat_at = line.beat_at,
                         .beat = 1,
                         .schema_known = postgres::schema_version(),
                         .draining = true,
                         .settings_revision = 5,
                         .catalogue_revision = 1,
                         .calls_running = 3});
  CHECK((line.started_at < line.beat_at && line.beat_at <= list.now));
  CHECK(hosts.catalogue(epoch) == "types");
  const std::vector<HostMessage> received = hosts.receive(epoch);
  REQUIRE(received.size() == 2);
  CHECK(std::tuple(received[0].from, received[0].body, received[1].body) ==
        std::tuple(other.epoch, "z", "x"));
  CHECK(hosts.receive(epoch).empty());
  CHECK(hosts.receive(other.epoch).size() == 1);
}

TEST_CASE("N7: the log tells other hosts of mail and due jobs and journal rows", "[postgres]") {
  const PostgresSchema schema;
  JoinedHost holder(schema.url());
  JoinedHost sender(schema.url());
  JoinedHost bystander(schema.url());
  holder.submit({claimed_job(1)});
  Change waits = row(1, 2, waiting(std::nullopt));
  waits.waits = {{.step = 0, .call = 1, .key = "paid"}};
  holder.change(waits);
  CHECK(holder.news().rows.empty());

  CHECK(sender.post(event_of_key("e", "paid")).mail.empty());
  sender.submit({job(2, queued(noon + 1h))});
  holder.submit({claimed_job(3)});

  const News news = holder.store.news(holder.epoch, {});
  REQUIRE(news.mail.size() == 1);
  CHECK(news.mail[0].job == id_of(1));
  CHECK(news.mail[0].posts.at(0).event.id == "e");
  CHECK(news.has_due_jobs);
  CHECK(holder.store.claim(holder.epoch, noon, 10).next_due == noon + 1h);
  const News again = holder.news();
  CHECK((again.mail.empty() && again.rows.empty() && !again.has_due_jobs));
  const News others = bystander.news();
  CHECK(others.mail.empty());
  std::vector<std::string> rows;
  rows.reserve(others.rows.size());
  for (const JournalNews& each : others.rows) rows.push_back(each.row.entries);
  CHECK(rows == std::vector<std::string>{"accepted 1", "row 2", "accepted 2", "accepted 3"});
}

TEST_CASE("N7: mail that the holder has not read yet makes a job due when it is set aside",
          "[postgres]") {
  const PostgresSchema schema;
  JoinedHost holder(schema.url());
  JoinedHost sender(schema.url());
  holder.submit({claimed_job(1)});
  Change waits = row(1, 2, waiting(std::nullopt));
  waits.waits = {{.step = 0, .call = 1, .key = "paid"}};
  holder.change(waits);
  sender.post(event_of_key("e", "paid"));

  waits.row = 3;
  holder.change(released(waits));

  CHECK(holder.news().mail.empty());
  CHECK(sender.news().has_due_jobs);
  CHECK(sender.claim(10, noon + 1h) == JobNumbers{1});
}

TEST_CASE("N7 G3: the host that holds a child learns that it is discarded", "[postgres]") {
  const PostgresSchema schema;
  JoinedHost parent(schema.url());
  JoinedHost holder(schema.url());
  parent.submit({claimed_job(1)});
  parent.change(starts_operations({operation(2), operation(3)}));
  REQUIRE(holder.claim() == JobNumbers{2, 3});

  parent.change(discards(3, {3}));

  const News news = holder.news();
  REQUIRE(news.mail.size() == 1);
  CHECK(news.mail[0].job == id_of(3));
  CHECK(news.mail[0].discarded);
}

TEST_CASE("N7 N14: the log tells of edits and of a permit that another host has freed",
          "[postgres]") {
  const PostgresSchema schema;
  JoinedHost first(schema.url());
  JoinedHost second(schema.url());
  first.post(policy_edit(0, stepd::engine::SemaphorePolicy{.overall = {.concurrency = 1}}));
  CHECK(first.store.news(first.epoch, {}).settings_revision == 1);
  CHECK(second.news().settings_revision == 1);
  CHECK(second.hosts.list().settings_revision == 1);
  first.submit({job_asking({permit_of(1)})});
  NewJob waiter = job_asking({permit_of(2)});
  waiter.claimed = true;
  second.submit({waiter});

  first.change(permit_release(1));

  const News news = second.news();
  CHECK_FALSE(news.settings_revision);
  REQUIRE(news.mail.size() == 1);
  CHECK(news.mail[0].permits.at(0).state == stepd::engine::PermitState::granted);
}

TEST_CASE("strings of any length and with any bytes are kept and told apart", "[postgres]") {
  InPostgres backend;
  JoinedHost host(backend.schema().url());
  std::string prefix("\0\xff'\\", 4);
  std::minstd_rand random(1);  // NOLINT(bugprone-random-generator-seed): the run must repeat
  while (prefix.size() < 30'000) prefix.push_back(static_cast<char>(random()));
  NewJob first = keyed_job(1, {.key = prefix + "a", .content = content('a')});
  NewJob second = keyed_job(2, {.key = prefix + "b", .content = content('a')});
  first.name = prefix;
  first.tags = {"n=" + prefix + "a"};
  second.tags = {"n=" + prefix + "b"};
  REQUIRE(host.submit({first, second}).submits == std::vector<SubmitResult>(2, Committed{}));
  Change waits = released(row(1, 2, waiting(std::nullopt)));
  waits.waits = {{.step = 0, .call = 1, .key = prefix + "a"}};
  host.change(waits);

  const EventResult other = host.post(event_of_key(prefix + "1", prefix + "b")).postings.at(0);
  const EventResult awaited = host.post(event_of_key(prefix + "2", prefix + "a")).postings.at(0);

  CHECK(other == EventResult{EventStored{}});
  CHECK(awaited == EventResult{EventStored{id_of(1)}});
  second.id = id_of(3);
  CHECK(host.submit({second}).submits.at(0) == SubmitResult{Duplicate{id_of(2), content('a')}});
  CHECK((backend.reader().find(id_of(1)).value_or(LoadedJob{}).name == prefix));
  const JobSearch search{.tags = second.tags, .limit = 9, .examined_max = 9};
  CHECK(numbers_of(backend.reader().search(search).lines) == JobNumbers{2});
}
