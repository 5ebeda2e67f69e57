#include <catch2/catch.hpp>
#include <random>

#include "model/shared_catalogue.hpp"
#include "model/worker_pool.hpp"
#include "tests/support/turn_by_turn.hpp"

namespace stepd::testing {
namespace {

/// Pools with higher numbers are younger.
ModuleHash numbered_pool(std::uint64_t number) { return pool_build(number << 32U); }

struct PoolSketch {
  std::uint64_t number = 1;
  std::size_t slots = 1;  // A pool without slots has no worker.
  std::vector<StepSketch> types{saga("a"), plain("b")};
};

Catalogue catalogue_with(const std::vector<PoolSketch>& pools) {
  std::vector<StepType> types;
  for (const PoolSketch& pool : pools) {
    Catalogue described = catalogue_of(pool.types);
    for (auto& [name, type] : described.types) {
      type.module = numbered_pool(pool.number);
      type.pool = pool.slots == 0 ? PoolState::vacant : PoolState::serving;
      type.workers.since = noon + std::chrono::seconds(pool.number);
      types.push_back(type);
    }
  }
  return with_pools(catalogue_of({plain("plugin")}), std::move(types));
}

Outcome returned_as(std::string_view code) {
  return {.kind = OutcomeKind::not_started, .error = {std::string(code), "as the test says", {}}};
}

/// An engine with one plugin type, and with the pools that a test connects.
struct HostWithPools : TurnByTurn {
  HostWithPools() : TurnByTurn({plain("plugin")}) {
    window = 16;
    restart();
  }

  void connect(const std::vector<PoolSketch>& pools) {
    SlotsChanged slots;
    for (const PoolSketch& pool : pools) {
      slots.pools.push_back({numbered_pool(pool.number), pool.slots == 0 ? 0U : 1U, pool.slots});
    }
    turn(CatalogueChanged{std::make_shared<const Catalogue>(catalogue_with(pools))});
    turn(std::move(slots));
    settle();
  }
  std::vector<JobId> submit_many(std::size_t count, const std::vector<StepSketch>& steps) {
    std::vector<JobId> ids(count);
    for (JobId& id : ids) id = submit(job_of(steps));
    return ids;
  }
  void finish(std::size_t call, const Outcome& outcome = ok(), Duration took = 1s) {
    turn(CallReported{started.at(call).id, outcome, took});
    settle();
  }
  JobHead head(JobId job) { return reader().find(job).value_or(LoadedJob{}).head; }
};

TEST_CASE("U3: jobs beyond the slots wait on disk and start in order") {
  HostWithPools host;
  host.connect({{.slots = 2}});
  const auto jobs = host.submit_many(30, {plain("b")});

  CHECK(host.started.size() == 2);
  CHECK(host.load().jobs == 2);
  CHECK(host.head(jobs.back()).word == JobWord::waiting);
  for (std::size_t call = 0; call < jobs.size(); ++call) {
    CHECK(host.started.at(call).id.job == jobs[call]);
    CHECK(host.started.size() == std::min(call + 2, jobs.size()));
    host.finish(call);
  }
  CHECK(host.head(jobs.back()).word == JobWord::succeeded);
}

TEST_CASE("U3: more running calls than the window holds do not delay a plugin's job") {
  HostWithPools host;
  host.connect({{.slots = 100}});
  host.submit_many(120, {plain("b")});
  REQUIRE(host.started.size() == 100);

  const JobId job = host.submit();

  CHECK(host.started.back().id.job == job);
  CHECK_FALSE(host.started.back().on_worker);
}

TEST_CASE("U3: a job in a backlog keeps its deadline") {
  HostWithPools host;
  host.connect({{.slots = 1}});
  host.submit_many(3, {plain("b")});
  auto urgent = std::make_shared<JobDefinition>(*job_of({plain("b")}));
  urgent->deadline = 2s;
  const JobId job = host.submit(urgent);
  CHECK(host.load().jobs == 1);

  host.pass(3s);

  CHECK(host.head(job).word == JobWord::failed);
}

TEST_CASE("U3 Q8: another tenant or type or a higher priority passes a backlog") {
  HostWithPools host;
  host.connect({{.slots = 2}});
  host.submit_many(20, {plain("b")});
  auto other = std::make_shared<JobDefinition>(*job_of({plain("b")}));
  SECTION("tenant") { other->tenant = "other"; }
  SECTION("type") { *other = *job_of({saga("a")}); }
  SECTION("priority") { other->priority = 50; }
  const JobId job = host.submit(other);

  host.finish(0);

  CHECK(host.started.at(2).id.job == job);
}

TEST_CASE("U3 Q8: an urgent job passes the parallel steps of a job in memory") {
  HostWithPools host;
  host.connect({{.slots = 2}});
  host.submit(job_of(std::vector(20, StepSketch{.id = "b", .after = std::vector<StepIndex>{}})));
  auto urgent = std::make_shared<JobDefinition>(*job_of({plain("b")}));
  urgent->priority = 50;
  const JobId job = host.submit(urgent);

  host.finish(0);
  host.finish(1);

  CHECK(host.started.at(3).id.job == job);
}

TEST_CASE("U3: compensations that wait for a full pool hold up neither other pools nor plugins") {
  HostWithPools host;
  host.connect({{.number = 1, .slots = 40}});
  host.submit_many(40, {saga("a")});
  host.connect({{.number = 1}, {.number = 2}});
  for (std::size_t call = 1; call < 40; ++call) host.finish(call, ends(OutcomeKind::failed));
  REQUIRE(host.started.size() == 40);

  host.submit_many(1, {saga("a")});
  host.submit();

  CHECK(host.started.at(40).module == numbered_pool(2));
  CHECK(host.started.at(41).step == "plugin");
}

TEST_CASE("U3: only short repeatable calls are sent ahead and only until a worker returns one") {
  StepSketch step = plain("b");
  step.not_repeatable = GENERATE(false, true);
  HostWithPools host;
  host.connect({{.slots = 1, .types = {step}}});
  host.submit_many(300, {step});

  host.finish(0, ok(), 10us);

  REQUIRE(host.load().calls == (step.not_repeatable ? 1 : 1 + calls_ahead_max));
  if (step.not_repeatable) return;
  host.finish(2, returned_as(worker_busy_code));
  host.pass(1s);
  CHECK(host.load().calls == calls_ahead_max);
  CHECK(host.on_disk(host.started[2].id.job).steps[0].attempts == 0);
}

TEST_CASE("U2: a compensation waits for the pool that executed until that has no worker") {
  HostWithPools host;
  host.connect({{.number = 1}});
  const JobId job = host.submit(job_of({saga("a"), plain("plugin")}));
  host.finish(0);
  host.submit_many(1, {plain("b")});
  host.connect({{.number = 1}, {.number = 2}});

  host.finish(1, ends(OutcomeKind::refused));
  CHECK(host.started.size() == 3);
  host.connect({{.number = 1, .slots = 0}, {.number = 2}});

  CHECK(host.started.at(3).id.job == job);
  CHECK(host.started.at(3).phase == Phase::compensate);
  CHECK(host.started.at(3).module == numbered_pool(2));
}

TEST_CASE("U2: a compensation that no pool has waits without claims until one does") {
  HostWithPools host;
  host.connect({{.number = 1, .types = {plain("a")}}});
  const JobId job = host.submit(job_of({saga("a")}));
  host.finish(0, ends(OutcomeKind::failed));
  const std::size_t claims = host.claims;

  host.pass(1min);
  CHECK(host.claims == claims);
  host.connect({{.number = 1, .types = {plain("a")}}, {.number = 2}});
  host.finish(1);

  CHECK(host.head(job).word == JobWord::compensated);
}

TEST_CASE("U2: the youngest pool with a worker describes a type on every host") {
  const std::vector<Catalogue> others{decode_catalogue(
      encode_catalogue(catalogue_with({{.number = 1}, {.number = 2}, {.number = 3, .slots = 0}})))};

  const Catalogue merged = with_other_hosts(catalogue_with({{.number = 1}}), others);

  CHECK(merged.find("type.a")->module == numbered_pool(2));
  CHECK(merged.find("type.a")->elsewhere);
  REQUIRE(merged.earlier_builds("type.a").size() == 2);
  CHECK_FALSE(merged.earlier_builds("type.a").front().type.elsewhere);
}

TEST_CASE("U4: a call that no pool can read asks for attention and then runs on a new pool") {
  HostWithPools host;
  host.connect({{.number = 1, .slots = 8}});
  const JobId job = host.submit(job_of({saga("a")}));
  while (host.now.wall < noon + 11min) {
    if (host.load().calls != 0) host.finish(host.started.size() - 1, returned_as(pool_unfit_code));
    if (host.now.wall < noon + 10min) REQUIRE_FALSE(host.head(job).attention);
    host.pass(5s);
  }
  host.finish(host.started.size() - 1, returned_as(pool_unfit_code));
  CHECK(host.head(job).attention);

  host.connect({{.number = 1, .slots = 8}, {.number = 2}});
  host.pass(1min);

  CHECK(host.started.back().module == numbered_pool(2));
  CHECK(host.started.back().attempt == 1);
}

TEST_CASE("J8: an outbox's job asks for attention when no worker has had its step for long") {
  HostWithPools host;
  const JobId submitted = host.submit(job_of({plain("b")}));
  const auto definition = std::make_shared<JobDefinition>(*job_of({plain("b")}));
  definition->from_outbox = true;
  const JobId enqueued = host.submit(definition);
  host.pass(9min);
  CHECK_FALSE(host.head(enqueued).attention);

  host.pass(2min);
  CHECK(host.head(enqueued).attention);
  CHECK_FALSE(host.head(submitted).attention);

  host.connect({{.slots = 2}});
  CHECK(host.started.size() == 2);
  CHECK_FALSE(host.head(enqueued).attention);
}

TEST_CASE("U6: after a restart a worker's call counts as running for a whole lease") {
  HostWithPools host;
  host.connect({{.slots = 2}});
  const JobId job = host.submit(job_of({saga("a")}));

  host.restart();
  host.connect({{.slots = 2}});
  host.ask(job, {.kind = Verb::Kind::cancel});
  host.pass(worker_lease - 1s);
  CHECK(host.started.size() == 1);
  host.pass(2s);

  CHECK(host.started.at(1).phase == Phase::compensate);
}

TEST_CASE("U6: a pool runs one at a time of the steps that were lost three times") {
  HostWithPools host;
  host.connect({{.slots = 3}});
  host.submit_many(2, {plain("b")});
  for (std::size_t call = 0; call < 6; ++call) {
    host.finish(call, ends(OutcomeKind::lost));
    host.pass(2s);
  }
  CHECK(host.load().calls == 1);

  host.submit_many(1, {plain("b")});
  CHECK(host.load().calls == 2);
  host.finish(6);
  CHECK(host.load().calls == 2);
}

/// Random events for a host whose commits lag behind its turns.
struct PoolStory {
  explicit PoolStory(unsigned seed) : chance(seed) {}

  void end_some_call(const Outcome& outcome) {
    if (host.started.empty()) return;
    std::swap(host.started[chance() % host.started.size()], host.started.back());
    const CallRequest call = std::move(host.started.back());
    host.started.pop_back();
    host.turn(CallReported{call.id, call.phase == Phase::execute ? outcome : ok(),
                           call.step == "a" ? Duration(10us) : Duration(1s)});
  }
  void draw() {
    const std::vector<Outcome> outcomes{ends(OutcomeKind::refused), ends(OutcomeKind::lost),
                                        returned_as(worker_busy_code),
                                        returned_as(pool_unfit_code)};
    const std::vector<Verb::Kind> verbs{Verb::Kind::cancel, Verb::Kind::pause, Verb::Kind::resume};
    const auto roll = chance() % 100;
    if (roll < 20) {
      std::vector<StepSketch> steps{saga("a"), plain("b"), plain("plugin")};
      std::ranges::shuffle(steps, chance);
      steps[chance() % 3].after.emplace();
      jobs.push_back(host.submit(job_of(steps)));
    } else if (roll < 65) {
      end_some_call(roll < 50 ? ok() : outcomes[chance() % outcomes.size()]);
    } else if (roll < 75 && !jobs.empty()) {
      host.ask(jobs[chance() % jobs.size()],
               {.kind = verbs[chance() % verbs.size()], .request_id = std::to_string(chance())});
    } else if (roll < 82) {
      host.connect({{.number = 1, .slots = chance() % 3}, {2 + chance() % 2, chance() % 3}});
    } else if (roll < 83) {
      host.started.clear();
      host.restart();
    } else if (roll < 92) {
      host.commit();
    } else {
      host.pass(700ms);
    }
  }

  std::mt19937 chance;
  HostWithPools host;
  std::vector<JobId> jobs;
};

TEST_CASE("U3: under random deploys and verbs and restarts every job settles and leaves memory") {
  const unsigned seed = GENERATE(range(0U, 12U));
  CAPTURE(seed);
  PoolStory story(seed);
  HostWithPools& host = story.host;
  for (int event = 0; event < 200; ++event) story.draw();

  host.connect({{.number = 1, .slots = 1}});
  for (const JobId job : story.jobs)
    host.ask(job, {.kind = Verb::Kind::resume, .request_id = "end"});
  for (host.pass(1min); !host.started.empty(); host.pass(1min)) story.end_some_call(ok());

  for (const JobId job : story.jobs) CHECK(is_settled(host.head(job).word));
  CHECK(host.load().jobs == 0);
  CHECK(host.load().calls == 0);
}

}  // namespace
}  // namespace stepd::testing
