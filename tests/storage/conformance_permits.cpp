#include <algorithm>
#include <catch2/catch.hpp>

#include "tests/storage/queue_in_store.hpp"
#include "tests/support/chance.hpp"

namespace stepd::storage::testing {
namespace {

using engine::CallHealth;
using engine::Overlap;
using engine::Permit;
using engine::SemaphorePolicy;

STORE_TEST_CASE("Q2: permits are granted to undos first and then by priority and by request") {
  QueueInStore<TestType> queue(serial);
  Permit urgent = permit_of(4);
  urgent.since = noon;  // The others have waited for an hour.
  urgent = with_priority(urgent, 1);
  queue.ask({permit_of(1)});
  queue.ask({permit_of(2), permit_of(3), urgent, going_first(permit_of(5))});
  CHECK(queue.states() == "GWWWW");
  CHECK(queue.counts() ==
        PermitCounts{.waiting = 4, .waiting_first = 1, .granted = 1, .contending = 5});
  queue.restart();
  queue.apply({permit_use(1), permit_release(1)});
  CHECK(queue.states() == "-WWWG");
  queue.apply({permit_release(5)});
  CHECK(queue.states() == "-WWG-");
  queue.apply({permit_reorder(3, 100), permit_release(4)});
  CHECK(queue.states() == "-WG--");
  queue.apply({permit_release(2), permit_release(3)});
  CHECK_FALSE(queue.semaphore());
}

STORE_TEST_CASE("Q18: a permit whose turn has come is used in the commit that requests it") {
  QueueInStore<TestType> queue({.overall = {.concurrency = 3}, .per_key = {.concurrency = 1}});
  const auto asking = [](const Permit& permit) { return job_asking({permit}); };

  const BatchResult first = queue.commit(
      {asking(permit_of(1, "a")), asking(permit_of(2, "a")), asking(permit_of(3, "b"))},
      {permit_use(2), permit_use(3)});
  CHECK(first.changes == std::vector<ChangeResult>{Conflict{}, Committed{}});
  CHECK(queue.states() == "GKU");

  const BatchResult second =
      queue.commit({asking(permit_of(4, "c")), asking(with_priority(permit_of(5, "d"), 1))},
                   {permit_use(4), permit_use(5), permit_release(3)});
  CHECK(second.changes == std::vector<ChangeResult>{Conflict{}, Committed{}, Committed{}});
  CHECK(queue.states() == "GK-GU");
  CHECK(queue.counts() ==
        PermitCounts{.granted = 2, .used = 1, .waiting_for_keys = 1, .contending = 4});
}

STORE_TEST_CASE("Q2: one busy key does not fill the queue") {
  QueueInStore<TestType> queue({.overall = {.concurrency = 2}, .per_key = {.concurrency = 1}});
  queue.ask({permit_of(1, "a"), permit_of(2, "a"), permit_of(3, ""), permit_of(4, "c")});
  CHECK(queue.states() == "GKGW");
  CHECK(queue.counts() ==
        PermitCounts{.waiting = 1, .granted = 2, .waiting_for_keys = 1, .contending = 4});
  CHECK(queue.counts("") == PermitCounts{.granted = 1, .contending = 1});
  queue.apply({permit_release(1), permit_release(3)});
  CHECK(queue.states() == "-G-G");
  CHECK(queue.backend.reader().key_semaphores(the_queue(), {}, 10).size() == 2);
}

STORE_TEST_CASE("Q2: only the granted request of a job can be used or released") {
  QueueInStore<TestType> queue(serial);
  queue.ask_many(2);
  CHECK(queue.apply({permit_use(2)}).changes[0] == conflict);
  Permit again = permit_of(1);
  again.ticket = 9;
  queue.apply({permit_change(1, {.now = noon, .requests = {{again}}})});
  CHECK(queue.states() == "WG");
  queue.apply({permit_release(2), permit_release(1)});
  CHECK(queue.states() == "G-");
  CHECK(queue.apply({permit_use(1)}).changes[0] == conflict);
  CHECK(queue.counts() == PermitCounts{.granted = 1, .contending = 1});
}

STORE_TEST_CASE("Q2: a commit that is rolled back and a duplicate job change no permit") {
  QueueInStore<TestType> queue(serial_by_key);
  queue.ask_many(2, "a");
  const auto before = queue.semaphore("a");
  Change unstorable = row(2, 2);
  unstorable.dropped_rows = {1};
  CHECK(failure_of([&] {
          return queue.commit({job_asking({permit_of(3, "a"), Overlap::cancel})},
                              {permit_release(1), unstorable});
        }) == StoreError::Kind::refused);
  CHECK(queue.states() == "GK");
  CHECK(queue.semaphore("a") == before);

  std::vector<NewJob> twins{job_asking({permit_of(3, "a")}), job_asking({permit_of(4, "a")})};
  for (NewJob& twin : twins) twin.key = SubmitKey{"same", content('c')};
  queue.commit(twins, {permit_release(1)});
  CHECK(queue.states() == "-GK");
  CHECK(queue.counts("a") == PermitCounts{.waiting = 1, .granted = 1, .contending = 2});
}

STORE_TEST_CASE("Q2: a commit grants a thousand permits at most and says that more are due") {
  const auto key = GENERATE(std::optional<std::string>(), std::optional<std::string>("a"));
  QueueInStore<TestType> queue({.overall = {.concurrency = 1}, .per_key = {.concurrency = 1}});
  queue.ask_many(1003, key);
  CHECK(queue.define(std::nullopt).admit_at == noon);
  CHECK(queue.counts().granted == 1001);
  CHECK_FALSE(queue.admit(noon).admit_at);
  CHECK(queue.counts() == PermitCounts{.granted = 1003, .contending = 1003});
}

STORE_TEST_CASE("Q2: a large backlog leaves grants for the other queues of its commit") {
  QueueInStore<TestType> queue({});
  std::vector<Permit> permits;
  for (std::int64_t number = 1; number <= 1002; ++number) permits.push_back(permit_of(number));
  permits.back().owner.name = "z";
  queue.ask(permits);
  CHECK(queue.states().ends_with("GWG"));
}

STORE_TEST_CASE("Q3: a waiter is not due and a grant makes it due with the turn that it had") {
  QueueInStore<TestType> queue(serial);
  CHECK(queue.ask_many(2).woke);
  CHECK(queue.claim(noon + 24h) == std::vector<std::int64_t>{1});
  queue.commit({job(3, queued(noon - 1min))});
  CHECK(queue.apply({permit_release(1)}).woke);
  CHECK(queue.claim() == std::vector<std::int64_t>{2, 3});
}

STORE_TEST_CASE("Q3 E9: a job in memory gets mail and is due if it leaves with a grant") {
  QueueInStore<TestType> queue(serial);
  queue.ask_many(1);
  queue.commit({claimed_job(2)});
  Permit expected = permit_of(2);
  const Change request = permit_change(2, {.now = noon, .requests = {{expected}}});
  CHECK(queue.apply({request}).mail == std::vector{Mail{.job = id_of(2), .permits = {expected}}});
  expected.state = engine::PermitState::granted;
  CHECK(queue.apply({permit_release(1)}).mail ==
        std::vector{Mail{.job = id_of(2), .permits = {expected}}});

  Change leaving = released(permit_change(2, {.now = noon}));
  leaving.head = waiting(std::nullopt);
  CHECK(queue.apply({leaving}).woke);
  CHECK(queue.claim() == std::vector<std::int64_t>{1, 2});
}

STORE_TEST_CASE("Q4: granted permits count against the burst and the rate outlives a restart") {
  QueueInStore<TestType> queue({.overall = {.interval = 10s, .burst = 2}});
  CHECK_FALSE(queue.ask_many(4).admit_at);
  queue.admit(noon + 1h);
  CHECK(queue.states() == "GGWW");
  const TimePoint used = noon + 1h;
  CHECK(queue.apply({permit_use(1, used), permit_use(2, used)}).admit_at == used + 10s);
  queue.restart();
  CHECK(queue.backend.reader().next_admission() == used + 10s);
  queue.admit(used + 10s - 1us);
  CHECK(queue.states() == "UUWW");
  CHECK(queue.admit(used + 10s).admit_at == used + 20s);
  CHECK(queue.states() == "UUGW");
  queue.commit({job_asking({going_first(permit_of(5))}, used + 10s)});
  CHECK(queue.apply({permit_use(5, used + 10s)}).admit_at == used + 20s);
  CHECK(queue.states() == "UUGWU");
}

STORE_TEST_CASE("Q4: a semaphore is deleted once its burst is full and follows a clock set back") {
  QueueInStore<TestType> queue({.overall = {.interval = 10s, .burst = 1}});
  queue.ask_many(2);
  queue.apply({permit_use(1), permit_release(1)});
  const TimePoint back = noon - 24h;
  CHECK(queue.admit(back, true).admit_at == back + 10s);
  CHECK(queue.apply({permit_release(2, back)}).admit_at == back + 1min);
  CHECK(queue.semaphore());
  CHECK_FALSE(queue.admit(back + 1min).admit_at);
  CHECK_FALSE(queue.semaphore());
}

STORE_TEST_CASE("Q4: the rate of a full semaphore recovers after the clock is set back") {
  QueueInStore<TestType> queue({.overall = {.concurrency = 1, .interval = 10s, .burst = 1}});
  queue.ask_many(2);
  queue.apply({permit_use(1)});
  const TimePoint back = noon - 24h;

  CHECK_FALSE(queue.admit(back, true).admit_at);
  queue.apply({permit_release(1, back + 10s)});

  CHECK(queue.states() == "-G");
}

STORE_TEST_CASE("Q5: an open breaker takes back its grants and admits one call for each pause") {
  QueueInStore<TestType> queue({.overall = {.breaker_failures = 2, .breaker_pause = 30s}});
  queue.ask_many(5);
  queue.apply({permit_use(1), permit_use(2), permit_release(1, noon, CallHealth::failing)});
  CHECK(queue.backend.reader().open_breakers(9).empty());
  queue.apply({permit_release(2, noon, CallHealth::failing)});
  CHECK(queue.backend.reader().open_breakers(9).size() == 1);
  const BatchResult refused = queue.apply({permit_use(3), permit_use(4), permit_use(5)});
  CHECK(refused.changes == std::vector{conflict, conflict, conflict});
  CHECK(refused.admit_at == noon + 30s);

  queue.restart();
  CHECK_FALSE(queue.admit(noon + 30s).admit_at);
  CHECK(queue.states() == "--GWW");
  CHECK(queue.apply({permit_use(3, noon + 30s), permit_release(3, noon + 31s)}).admit_at ==
        noon + 61s);
  queue.admit(noon + 61s);
  queue.apply({permit_use(4, noon + 61s), permit_release(4, noon + 62s, CallHealth::healthy)});
  CHECK(queue.states() == "----G");
  CHECK(queue.backend.reader().open_breakers(9).empty());
}

STORE_TEST_CASE("L1: a call that was not made costs neither rate nor a pause of the breaker") {
  QueueInStore<TestType> queue(
      {.overall = {.interval = 10s, .burst = 1, .breaker_failures = 1, .breaker_pause = 30s}});
  queue.ask_many(3);
  queue.apply({permit_use(1), permit_release(1, noon, CallHealth::failing)});
  const TimePoint later = noon + 30s;
  queue.admit(later);
  queue.apply({permit_use(2, later), permit_release(2, later, CallHealth::not_made)});
  CHECK(queue.states() == "--G");
}

STORE_TEST_CASE("K4: no firing is skipped while a backfilled one is ahead of it") {
  QueueInStore<TestType> queue(serial);
  std::vector<Permit> firings;
  for (std::int64_t number = 1; number <= 4; ++number) {
    firings.push_back(permit_of(number));
    firings.back().owner.kind = engine::DefinitionKind::schedule;
  }
  firings[0].patient = true;
  queue.ask({firings[0], firings[1], firings[2]}, Overlap::skip);
  queue.apply({permit_release(1)});
  queue.ask({firings[3]}, Overlap::skip);
  CHECK(queue.states() == "-GWD");
}

STORE_TEST_CASE("Q7: a pause does not touch the semaphores of the keys") {
  QueueInStore<TestType> queue(serial_by_key);
  std::vector<Permit> permits;
  for (std::int64_t number = 1; number <= 1001; ++number) {
    permits.push_back(permit_of(number, std::to_string(number)));
  }
  queue.ask(permits);
  CHECK_FALSE(
      queue.define(SemaphorePolicy{.per_key = {.concurrency = 1}, .paused = true}).admit_at);
  CHECK(queue.define(SemaphorePolicy{.per_key = {.concurrency = 2}}).admit_at == noon);
}

STORE_TEST_CASE("Q5: a key forgets its failures a day after its pause") {
  QueueInStore<TestType> queue({.per_key = {.breaker_failures = 1, .breaker_pause = 1min}});
  queue.ask({permit_of(1, "a")});
  queue.apply({permit_use(1), permit_release(1, noon, CallHealth::failing)});
  queue.ask({permit_of(2, "a"), permit_of(3, "b")});
  CHECK(queue.states() == "-KG");
  CHECK(queue.apply({permit_release(2)}).admit_at == noon + 1min + 24h);
  queue.admit(noon + 1min + 24h);
  CHECK_FALSE(queue.semaphore("a"));
}

STORE_TEST_CASE("Q6: the overlap policy decides about the jobs that find their key full") {
  const auto [overlap, expected] =
      GENERATE(table<Overlap, std::string>({{Overlap::queue_all, "UKKGKK"},
                                            {Overlap::queue_one, "UKDGKK"},
                                            {Overlap::skip, "UDDGKK"},
                                            {Overlap::cancel, "CDKGKK"}}));
  QueueInStore<TestType> queue(serial_by_key);
  queue.ask_many(1, "a");
  Change start = released(permit_use(1));
  start.head = waiting(std::nullopt);
  queue.apply({start});
  Permit patient = permit_of(6, "a");
  patient.patient = true;
  queue.ask({permit_of(2, "a"), permit_of(3, "a"), permit_of(4, "b"),
             going_first(permit_of(5, "a")), patient},
            overlap);
  CHECK(queue.states() == expected);
  std::vector<std::int64_t> woken;
  for (std::size_t index = 0; index < expected.size(); ++index) {
    if (expected[index] != 'U' && expected[index] != 'K') woken.push_back(std::int64_t(index) + 1);
  }
  CHECK(queue.claim() == woken);
}

STORE_TEST_CASE("Q7: a pause and lower numbers send granted permits back to waiting") {
  QueueInStore<TestType> queue({.overall = {.concurrency = 3}});
  queue.ask_many(4);
  queue.apply({permit_use(1)});
  queue.define(SemaphorePolicy{.overall = {.concurrency = 3}, .paused = true});
  CHECK(queue.apply({permit_use(2)}).changes[0] == conflict);
  CHECK(queue.states() == "UWGW");
  queue.define(serial);
  CHECK(queue.backend.reader().policy(the_queue()) == serial);
  CHECK(queue.apply({permit_use(3)}).changes[0] == conflict);
  CHECK(queue.states() == "UWWW");
  queue.define(SemaphorePolicy{.overall = {.concurrency = 2}});
  CHECK(queue.states() == "UGWW");
  queue.define(std::nullopt);
  CHECK(queue.states() == "UGGG");
  CHECK_FALSE(queue.backend.reader().policy(the_queue()));
}

/// Makes the commits of the comparison, whether or not they make sense.
class RandomPermitCommits {
 public:
  explicit RandomPermitCommits(std::uint64_t seed) : chance_(seed) {}

  SemaphorePolicy policy() { return {level(), level(), chance_.below(5) == 0}; }

  void next(std::uint64_t revision) {
    jobs.clear();
    changes.clear();
    postings.clear();
    const bool is_set_back = chance_.below(20) == 0;
    now += is_set_back ? -10'000ms : std::chrono::milliseconds(chance_.below(700));
    for (std::uint64_t more = chance_.below(3); more != 0; --more) add_job();
    for (std::uint64_t more = chance_.below(8); more != 0 && count_ != 0; --more) add_change();
    if (is_set_back || chance_.coin())
      postings.emplace_back(engine::AdmissionsDue{now, is_set_back});
    if (chance_.below(12) != 0) return;
    const auto numbers = chance_.below(5) == 0 ? std::nullopt : std::optional(policy());
    postings.push_back(policy_edit(revision, numbers, now));
  }

  TimePoint now = noon;
  std::vector<NewJob> jobs;
  std::vector<Change> changes;
  std::vector<Posting> postings;

 private:
  std::uint32_t below(std::uint32_t bound) {
    return static_cast<std::uint32_t>(chance_.below(bound));
  }

  engine::SemaphoreLevel level() {
    const std::uint32_t burst = below(3);
    return {below(4), burst == 0 ? 0s : 1s, burst, below(3), 2s};
  }

  void add_job() {
    Permit permit = permit_of(++count_);
    if (below(4) != 0) permit.key = std::string(below(3), 'k');
    permit.since = now;
    permit.turn = now - below(3) * 1s;
    permit.attempts = below(3);
    permit.first = below(8) == 0;
    permit.patient = below(8) == 0;
    jobs.push_back(job_asking({permit, static_cast<Overlap>(chance_.coin() ? 0 : below(4))}, now));
    jobs.back().claimed = chance_.coin();
  }

  void add_change() {
    const std::int64_t number = std::max<std::int64_t>(1, count_ - below(12));
    changes.push_back(below(3) != 0 ? permit_use(number, now)
                                    : permit_release(number, now, CallHealth(below(4))));
    if (below(8) == 0) changes.back() = permit_reorder(number, chance_.coin() ? 1 : 0, now);
    if (below(4) != 0) return;
    changes.back().head = waiting(std::nullopt);
    changes.back().release = true;
  }

  tests::Chance chance_;
  std::int64_t count_ = 0;
};

/// Everything that a reader can see of the queue.
template <class Backend>
auto permit_records(QueueInStore<Backend>& queue) {
  Reader& reader = queue.backend.reader();
  std::vector<Semaphore> semaphores = reader.key_semaphores(the_queue(), {}, 99);
  if (const auto overall = queue.semaphore()) semaphores.push_back(*overall);
  std::vector<Permit> permits;
  for (const Semaphore& semaphore : semaphores) {
    for (const Permit& waiter : reader.waiters(semaphore.name, 999)) permits.push_back(waiter);
    std::vector<Permit> holders = reader.holders(semaphore.name, 999);
    std::ranges::sort(holders, {}, &Permit::job);
    permits.insert(permits.end(), holders.begin(), holders.end());
  }
  return std::tuple(semaphores, permits, reader.page({}, {}, 999), reader.open_breakers(99),
                    reader.next_admission(), reader.policy(the_queue()));
}

TEST_CASE("Q2: SQLite and the memory store grant the same permits in random commits") {
  std::size_t news = 0;
  for (std::uint64_t seed = 1; seed <= 12; ++seed) {
    RandomPermitCommits random(seed);
    const SemaphorePolicy policy = random.policy();
    QueueInStore<InMemory> memory(policy);
    QueueInStore<InSqlite> sqlite(policy);
    for (int commit = 0; commit < 60; ++commit) {
      INFO("seed " << seed << ", commit " << commit);
      random.next(memory.backend.reader().definitions_revision());
      const BatchResult expected = memory.commit(random.jobs, random.changes, random.postings);
      const BatchResult found = sqlite.commit(random.jobs, random.changes, random.postings);
      REQUIRE(found.changes == expected.changes);
      REQUIRE(found.mail == expected.mail);
      REQUIRE(found.woke == expected.woke);
      REQUIRE(found.admit_at == expected.admit_at);
      REQUIRE((permit_records(sqlite) == permit_records(memory)));
      news += expected.mail.size();
    }
    CHECK(sqlite.states() == memory.states());
    CHECK(sqlite.claim(random.now) == memory.claim(random.now));
  }
  CHECK(news > 300);
}

}  // namespace
}  // namespace stepd::storage::testing
