#include <algorithm>
#include <catch2/catch.hpp>
#include <random>
#include <set>

#include "tests/storage/backends.hpp"

using namespace stepd::storage;
using namespace stepd::storage::testing;

namespace {

using Order = std::vector<std::int64_t>;

NewJob job_of_tenant(std::string tenant, std::int64_t number, JobHead head = queued(),
                     std::int32_t priority = 0) {
  NewJob made = job(number, std::move(head));
  made.tenant = std::move(tenant);
  made.head.priority = priority;
  return made;
}

/// Makes jobs due in every way that a store has, and checks each claim against the jobs' heads.
class RandomClaims {
 public:
  RandomClaims(Store& store, Reader& reader) : store_(store), reader_(reader) {}

  void act() {
    now_ += std::chrono::seconds(below(3));
    const std::int64_t number = 1 + below(jobs_ + 1);
    const std::int64_t action = below(20);
    if (action < 4 || number > jobs_) {
      ++jobs_;
      submit(store_, epoch_, {job_of_tenant(tenant_of(jobs_), jobs_, any_head())});
    } else if (action < 9) {
      set_aside(number, any_head());
    } else if (action < 11) {
      wake(number);
    } else if (action < 12) {
      if (store_.load(epoch_, id_of(number))) claimed_.insert(id_of(number));
    } else if (action < 13) {
      act_on_all(number);
    } else {
      check_claim(static_cast<std::size_t>(below(4)));
    }
  }

  void check_claim(std::size_t limit) {
    std::set<JobId> due;
    std::optional<TimePoint> next_due;
    for (const JobLine& line : reader_.page({}, std::nullopt, 1000)) {
      if (!line.head.due || claimed_.contains(line.id)) continue;
      const TimePoint at = *line.head.due;
      if (at <= now_) due.insert(line.id);
      if (at > now_) next_due = std::min(next_due.value_or(at), at);
    }
    const Claim claim = store_.claim(epoch_, now_, limit);
    REQUIRE(claim.next_due == next_due);
    REQUIRE(claim.jobs.size() == std::min(limit, due.size()));
    for (const LoadedJob& each : claim.jobs) {
      REQUIRE(due.erase(each.id) == 1);
      claimed_.insert(each.id);
    }
  }

 private:
  std::int64_t below(std::int64_t bound) { return static_cast<std::int64_t>(random_()) % bound; }
  static std::string tenant_of(std::int64_t number) { return "t" + std::to_string(number % 7); }

  JobHead any_head() {
    const TimePoint due = now_ + std::chrono::seconds(below(40) - 10);
    JobHead head = below(5) == 0 ? waiting_for_type("type") : queued(due);
    if (head.due && below(2) == 0) head.wait = 30s;
    return head;
  }

  void set_aside(std::int64_t number, JobHead head,
                 std::vector<stepd::engine::StepWait> waits = {}) {
    head.priority = static_cast<std::int32_t>(below(2));
    const Change aside{
        .job = id_of(number), .at = now_, .head = head, .waits = std::move(waits), .release = true};
    if (change(store_, epoch_, {aside}).changes.at(0) == committed) claimed_.erase(id_of(number));
  }

  void wake(std::int64_t number) {
    const std::string key = "key" + std::to_string(++events_);
    set_aside(number, waiting(std::nullopt), {{.call = events_, .key = key, .is_new = true}});
    check_claim(0);
    const Posting event = SentEvent{.tenant = tenant_of(number),
                                    .id = key,
                                    .key = key,
                                    .data = stepd::text::JsonText("1"),
                                    .at = now_};
    static_cast<void>(store_.commit(epoch_, {}, {}, {&event, 1}));
  }

  void act_on_all(std::int64_t number) {
    const std::int64_t action = below(5);
    if (action == 0) store_.offer(epoch_, {"type"}, now_, 2);
    if (action == 1) store_.move_waits(epoch_, now_, -8s);
    if (action == 2) now_ -= 15s;
    if (action == 3) {
      epoch_ = store_.acquire();
      claimed_.clear();
    }
    if (action != 4) return;
    const Change settles{.job = id_of(number), .head = settled(JobWord::succeeded)};
    Change refused{.job = id_of(jobs_), .head = queued()};
    refused.head.value().priority = 1000;
    REQUIRE(failure_of([&] { return change(store_, epoch_, {settles, refused}); }));
  }

  Store& store_;
  Reader& reader_;
  Epoch epoch_ = store_.acquire();
  std::minstd_rand random_{31};  // NOLINT(bugprone-random-generator-seed): the run must repeat
  TimePoint now_ = noon;
  std::int64_t jobs_ = 0;
  std::uint64_t events_ = 0;
  std::set<JobId> claimed_;
};

}  // namespace

STORE_TEST_CASE("Q8: tenants take turns within a claim and from one claim to the next") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch,
         {job_of_tenant("a", 11, queued(noon - 1h)), job_of_tenant("a", 12, queued(noon - 2h)),
          job_of_tenant("a", 13, queued(noon - 1h)), job_of_tenant("a", 14, queued(noon - 1h)),
          job_of_tenant("b", 21), job_of_tenant("b", 22), job_of_tenant("c", 31),
          job_of_tenant("c", 32), job_of_tenant("d", 41, queued(noon + 1s))});

  CHECK(numbers_of(store.claim(epoch, noon, 1).jobs) == Order{12});
  CHECK(numbers_of(store.claim(epoch, noon, 1).jobs) == Order{21});
  const Claim rest = store.claim(epoch, noon, 10);
  CHECK(numbers_of(rest.jobs) == Order{31, 11, 22, 32, 13, 14});
  CHECK(rest.next_due == noon + 1s);
}

STORE_TEST_CASE("Q8: a claim prefers the tenants with the fewest jobs in memory") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch,
         {job_of_tenant("a", 11), job_of_tenant("a", 12), job_of_tenant("b", 21),
          job_of_tenant("b", 22), job_of_tenant("b", 23), job_of_tenant("b", 24),
          job_of_tenant("c", 31), job_of_tenant("c", 32)});

  const Claim beyond =
      store.claim(epoch, noon, {.limit = 10, .held = {{"a", 5}, {"c", 1}}, .held_max = 2});
  const Claim next = store.claim(epoch, noon, {.limit = 3, .held = {{"a", 5}, {"b", 2}, {"c", 2}}});

  CHECK(numbers_of(beyond.jobs) == Order{21, 31, 22});
  CHECK(numbers_of(next.jobs) == Order{32, 23, 24});
}

STORE_TEST_CASE("Q8: the earliest turn sets the priority of a claim and higher ones join in") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  const JobHead old = queued(noon - 1h);
  submit(store, epoch,
         {job_of_tenant("a", 11, old, 1), job_of_tenant("a", 12, old, 1),
          job_of_tenant("a", 13, old, 1), job_of_tenant("b", 21, old, 0),
          job_of_tenant("b", 22, queued(noon), 2), job_of_tenant("c", 31, queued(noon), 0)});

  // Job 22 joins in. Jobs 21 and 31 wait for the higher priority, even if its tenant is full.
  CHECK(numbers_of(store.claim(epoch, noon, 2).jobs) == Order{11, 22});
  CHECK(store.claim(epoch, noon, {.limit = 9, .held = {{"a", 1}}, .held_max = 1}).jobs.empty());
  CHECK(numbers_of(store.claim(epoch, noon, 9).jobs) == Order{12, 13, 31, 21});
}

STORE_TEST_CASE("Q12 Q13: a claim keeps each tenant within its quotas") {
  using stepd::engine::ClaimQuotas;
  using stepd::engine::Quotas;
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  submit(store, epoch,
         {job_of_tenant("a", 11, queued(), 100), job_of_tenant("a", 12, queued(), 100),
          job_of_tenant("a", 13, queued(), 100), job_of_tenant("b", 21),
          job_of_tenant("c", 31, queued(), 50), job_of_tenant("c", 32, queued(), 50)});
  const auto quotas = std::make_shared<const Quotas>(
      Quotas{.tenants = {{"a", {.calls_max = 2}}, {"c", {.priority_max = 0}}}});
  const auto one_used =
      std::make_shared<const ClaimQuotas>(ClaimQuotas{.quotas = quotas, .steps = {{"a", 1}}});

  const Claim limited = store.claim(epoch, noon, {.limit = 9, .quotas = one_used});

  CHECK(numbers_of(limited.jobs) == Order{11, 21, 31, 32});
  CHECK(numbers_of(store.claim(epoch, noon, 9).jobs) == Order{12, 13});
}

STORE_TEST_CASE("Q14: unsettled jobs are counted by tenant whatever they wait for") {
  TestType backend;
  Store& store = backend.store();
  const auto epoch = store.acquire();
  const JobHead without_end{.word = JobWord::waiting};
  const JobHead until_later{.word = JobWord::waiting, .due = noon + 1h};
  submit(store, epoch,
         {job_of_tenant("a", 1), job_of_tenant("a", 2, queued(), 7),
          job_of_tenant("a", 3, without_end), job_of_tenant("b", 4, until_later),
          job_of_tenant("b", 5, {.word = JobWord::paused}), job_of_tenant("c", 6)});

  change(store, epoch, {row(6, 2, settled(JobWord::cancelled))});

  CHECK(backend.survey().unsettled_jobs() == JobsByTenant{{"a", 3}, {"b", 2}});
}

STORE_TEST_CASE("Q8: a claim finds every due job of every tenant however it became due") {
  TestType backend;
  RandomClaims claims(backend.store(), backend.reader());

  for (int round = 0; round < 500; ++round) claims.act();

  claims.check_claim(1000);
}
