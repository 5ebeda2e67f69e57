#include <catch2/catch.hpp>
#include <cstdlib>
#include <functional>

#include "tests/cluster/cluster_story.hpp"
#include "tests/cluster/test_cluster.hpp"
#include "tests/support/seeds.hpp"

using namespace stepd::cluster_tests;
using namespace std::chrono_literals;
using stepd::engine::JobId;

namespace {

std::uint64_t from_environment(const char* name, std::uint64_t otherwise) {
  const char* text = std::getenv(name);  // NOLINT(concurrency-mt-unsafe)
  return text == nullptr ? otherwise : std::stoull(text);
}

/// Plays the stories, which by default must reach each of the situations five times.
void check_stories(const std::function<StoryResult(std::uint64_t)>& play, std::uint64_t by_default,
                   const std::vector<std::string>& situations) {
  const std::uint64_t first = from_environment("STEPD_SEED", 0);
  const std::uint64_t stories = from_environment("STEPD_SEEDS", first == 0 ? by_default : 1);
  std::map<std::string, std::size_t> seen;
  for (std::uint64_t seed = first; seed < first + stories; ++seed) {
    const StoryResult result = play(seed);
    INFO("STEPD_SEED=" << seed << ": " << result.breach);
    CHECK(result.breach.empty());
    for (const auto& [situation, count] : result.seen) seen[situation] += count;
  }

  if (stories < by_default || !stepd::tests::uses_default_seeds()) return;
  for (const std::string& situation : situations) {
    INFO(situation);
    CHECK(seen[situation] >= 5);
  }
}

/// The job runs on the first of two hosts, which is the fixed address of the only worker.
struct JobOnWorker {
  void begin(const Job& definition) {
    cluster.run_for(1s);
    cluster.submit(definition, [this](JobId id) { job = id; });
    cluster.run_for(1s);
    REQUIRE(is_held_by(0));
    cluster.start_host(1);
    cluster.run_for(1s);
  }
  [[nodiscard]] bool is_held_by(std::size_t place) {
    return cluster.world().shared.holder(job) == cluster.host(place).epoch();
  }
  void run_until_held_by(std::size_t place) {
    for (int ticks = 0; ticks < 500 && !is_held_by(place); ++ticks) cluster.run_for(20ms);
    REQUIRE(is_held_by(place));
  }

  TestCluster cluster{1, 1};
  Worker& worker = cluster.start_worker(0);
  Judge& judge = cluster.world().judge;
  JobId job;
};

}  // namespace

TEST_CASE("N1 N2 N4 N5 N6 N7 N8 N9 N14: random stories of several hosts keep every rule") {
  check_stories([](std::uint64_t seed) { return play_story(seed); }, 48,
                {"burials", "changes of holder", "compensations", "conflicts", "fenced hosts",
                 "forwarded verbs", "full limits", "heard notes", "jobs of draining hosts",
                 "kills by the kernel", "mail for held jobs", "orderly ends", "unheard notes"});
}

TEST_CASE("U6 U12 U15 U16 U17: random stories of workers have one call of a step at a time") {
  check_stories([](std::uint64_t seed) { return play_worker_story(seed); }, 24,
                {"adoptions", "burials", "calls ended by their lease", "calls kept through a stop",
                 "failed adoptions", "fenced hosts", "repeated calls", "requests to a holder",
                 "stops sent on adoption", "undos on workers"});
}

TEST_CASE("every bug that is planted in the worker protocol is found by a random story") {
  const auto [bug, complaint] = GENERATE(table<WorkerBug, const char*>({
      {WorkerBug::records_session_lease, "overlap"},
      {WorkerBug::records_session_lease, "begins before its call has ended"},
      {WorkerBug::outlives_lease, "overlap"},
      {WorkerBug::acknowledges_at_receipt, "is repeated"},
      {WorkerBug::never_asks_holder, "is repeated"},
      {WorkerBug::stops_kept_calls, "is repeated"},
  }));
  std::string breach;
  for (std::uint64_t seed = 0; seed < 48 && breach.find(complaint) == std::string::npos; ++seed) {
    breach = play_worker_story(seed, bug).breach;
  }
  CHECK_THAT(breach, Catch::Contains(complaint));
}

TEST_CASE_METHOD(JobOnWorker, "U12: a call is adopted after a stop and again after a burial") {
  begin(part(60s, "pay"));

  worker.address = 1;
  cluster.host(0).shut_down();
  cluster.run_for(3s);
  CHECK(judge.seen["adoptions"] == 1);
  cluster.start_host(0);
  worker.address = 0;
  cluster.host(1).kill();
  cluster.run_to_end();

  CHECK(judge.seen["further adoptions"] == 1);
  CHECK(judge.seen["calls on workers"] == 1);
}

TEST_CASE_METHOD(JobOnWorker, "U12: a host that stops while it adopts a call does not end it") {
  begin(part(20s, "pay"));
  worker.address = 1;
  worker.cut_off(3s);
  cluster.host(0).shut_down();
  cluster.run_for(2900ms);
  cluster.host(1).cut_off(400ms);  // The engine adopts the call, but its answer has to wait.
  cluster.run_for(300ms);

  cluster.host(1).shut_down();
  cluster.start_host(0);
  worker.address = 0;
  cluster.run_for(300ms);
  REQUIRE(judge.seen["failed adoptions"] == 1);
  cluster.run_to_end();

  CHECK(judge.seen["stops sent on adoption"] == 0);
  CHECK(judge.seen["calls on workers"] == 1);
}

TEST_CASE_METHOD(JobOnWorker, "U17: a call leaves a healthy host that its worker cannot reach") {
  begin(part(60s, "pay"));

  worker.cut_off(session_lease / 2);
  worker.address = 1;
  run_until_held_by(1);
  cluster.run_to_end();

  CHECK(judge.seen["calls moved from a live host"] == 1);
  CHECK(judge.seen["calls on workers"] == 1);
}

TEST_CASE_METHOD(JobOnWorker, "U16: a result survives a host that dies before it commits") {
  begin(part(2100ms, "pay"));
  REQUIRE(judge.calls_running() == 1);
  cluster.host(0).cut_off(60s);
  cluster.run_for(3s);
  REQUIRE(judge.calls_running() == 0);

  cluster.host(0).kill();
  worker.address = 1;
  cluster.run_to_end();

  CHECK(judge.seen["adoptions"] == 1);
  CHECK(judge.seen["calls on workers"] == 1);
}

TEST_CASE_METHOD(JobOnWorker, "U17: a job that leaves and returns waits for a whole lease again") {
  const bool leaves = GENERATE(false, true);
  begin(part(10s, "pay"));
  worker.cut_off(worker_outage + 10s);
  worker.address = 1;
  cluster.host(0).shut_down();
  cluster.run_for(20s);
  REQUIRE(is_held_by(1));

  if (leaves) cluster.host(1).post(stepd::engine::JobsWanted{{job}});
  cluster.run_for(500ms);
  CHECK(is_held_by(1) != leaves);
  cluster.run_to_end();

  CHECK(judge.seen["calls on workers"] == (leaves ? 1U : 2U));
}

TEST_CASE_METHOD(JobOnWorker,
                 "U17: a reservation ends and a wanted job waits for its holder's call") {
  begin(parallel_transfer(60s, "debit", 15s));
  cluster.host(0).kill();
  run_until_held_by(1);

  cluster.run_for(session_lease / 2 - 200ms);
  CHECK(judge.calls_running() == 1);
  cluster.run_for(600ms);
  CHECK(judge.calls_running() == 2);

  cluster.start_host(0);
  cluster.run_for(14s);
  CHECK(judge.seen["requests to a holder"] != 0);
  CHECK(is_held_by(1));
  cluster.run_for(3s);
  CHECK(is_held_by(0));
  cluster.run_to_end();
  CHECK(judge.seen["calls on workers"] == 1);
}

TEST_CASE("every bug that is planted in the shared store is found by a random story") {
  const auto [bug, complaint] = GENERATE(table<StoreBug, const char*>({
      {StoreBug::no_fence, "is held by the buried host"},
      {StoreBug::loses_mail_news, "does not reach"},
      {StoreBug::loses_due_news, "after two calm minutes"},
      {StoreBug::confirms_early, "outdated subscriptions"},
      {StoreBug::burial_loses_mail, "after two calm minutes"},
      {StoreBug::buries_early, "overlap"},
      {StoreBug::stale_fencing_token, "old fencing token"},
      {StoreBug::shared_host_number, "a job of this id already"},
      {StoreBug::ignores_foreign_hold, "overlap"},
  }));
  std::string breach;
  for (std::uint64_t seed = 0; seed < 48 && breach.find(complaint) == std::string::npos; ++seed) {
    breach = play_story(seed, bug).breach;
  }
  CHECK_THAT(breach, Catch::Contains(complaint));
}

TEST_CASE("N7: long subtasks never wait at one host while another has a free worker") {
  TestCluster cluster(1, 4);

  cluster.submit(split(4 * workers, 60s));
  cluster.run_for(1s);

  CHECK(cluster.world().judge.calls_running() == 4 * workers);
}

TEST_CASE("the judge reports an idle host that is not told of due jobs") {
  TestCluster cluster(1, 2, false, StoreBug::loses_due_news);

  cluster.submit(split(2 * workers, 60s));

  CHECK_THROWS_WITH(cluster.run_for(3s), Catch::Contains("is idle"));
}

TEST_CASE("N7: four hosts finish short subtasks more than three times as fast as one") {
  const auto time_with = [](std::size_t hosts) {
    TestCluster cluster(1, hosts);
    const auto began = cluster.world().now.steady;
    cluster.submit(split(40 * workers, 400ms));
    cluster.run_to_end();
    CHECK(cluster.world().judge.calls_by_host.size() == hosts);
    return (cluster.world().now.steady - began) / 1ms;
  };

  CHECK(3 * time_with(4) < time_with(1));
}

TEST_CASE("N7: a host that was alone hands its waiting jobs to one that joins") {
  TestCluster cluster(1, 1);
  for (std::size_t job = 0; job < 3 * workers; ++job) cluster.submit(part(60s));
  cluster.run_for(1s);
  REQUIRE(cluster.world().shared.holders().size() == 3 * workers);

  cluster.start_host(1);
  cluster.run_for(1500ms);

  CHECK(cluster.world().judge.calls_running() == 2 * workers);
  CHECK(cluster.world().shared.holders().size() == 2 * workers);
}

TEST_CASE("N3: the jobs of a killed host continue after its lease and within 1.5 s of that") {
  TestCluster cluster(1, 2);
  JobId job;
  cluster.submit(part(60s), [&job](JobId id) { job = id; });
  cluster.run_for(1s);
  const bool is_on_first = cluster.world().shared.holder(job) == cluster.host(0).epoch();

  cluster.host(is_on_first ? 0 : 1).kill();

  cluster.run_for(lease_length - 500ms);
  CHECK(cluster.world().judge.calls_running() == 0);
  cluster.run_for(2s);
  CHECK(cluster.world().judge.calls_running() == 1);
}

TEST_CASE("N9: a drained host holds nothing and the jobs that it frees keep their place") {
  TestCluster cluster(1, 1);
  SharedRecord& shared = cluster.world().shared;
  for (std::size_t job = 0; job < 2 * workers; ++job) cluster.submit(part(3s));
  cluster.run_for(500ms);
  const auto drained_at = cluster.world().now.wall;

  shared.set_draining(cluster.host(0).epoch(), true);
  cluster.run_for(4s);

  CHECK(shared.holders().empty());
  const auto has_its_place = [drained_at](const auto& job) {
    return job.second->kept.head.due && job.second->kept.head.due < drained_at;
  };
  CHECK(std::ranges::count_if(shared.record().jobs, has_its_place) == workers);
  shared.set_draining(cluster.host(0).epoch(), false);
  cluster.run_to_end();
}
