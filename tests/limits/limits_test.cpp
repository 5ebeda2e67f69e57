#include <catch2/catch.hpp>
#include <cstdlib>
#include <string_view>

#include "host/core/engine/queues_and_limits.hpp"
#include "tests/limits/random_story.hpp"
#include "tests/limits/scenarios.hpp"
#include "tests/planted/planted_bug.hpp"
#include "tests/storage/permit_builders.hpp"
#include "tests/support/seeds.hpp"

namespace stepd::limits_tests {
namespace {

using engine::PlantedBug;

void require_same(const std::string& found, const std::string& expected) {
  if (found != expected) throw Breach("expected " + expected + "\nbut got  " + found);
}

/// What goes wrong without a crash, or with one at any commit; empty: nothing.
std::string breach_in(const Scenario& scenario) {
  CrashPoint crash;
  try {
    const ScenarioResult usual = run_scenario(scenario, {});
    require_same(usual.timeline, scenario.timeline);
    require_same(usual.failures, scenario.failures);
    for (std::uint64_t point = 2; point < 2 * (usual.commits + 1); ++point) {
      crash = {point / 2, point % 2 == 1};
      const ScenarioResult result = run_scenario(scenario, {.crash = crash});
      require_same(result.failures, scenario.failures);
      require_same(std::to_string(result.jobs), std::to_string(usual.jobs));
    }
  } catch (const Breach& breach) {
    if (crash.commit == 0) return breach.what();
    return std::string("with a crash ") + (crash.after ? "after" : "before") + " commit " +
           std::to_string(crash.commit) + ":\n" + breach.what();
  }
  return "";
}

void check_scenarios_of(std::string_view rule) {
  std::size_t count = 0;
  for (const Scenario& scenario : scenarios()) {
    if (!scenario.name.starts_with(std::string(rule) + ":")) continue;
    ++count;
    const std::string breach = breach_in(scenario);
    INFO(scenario.name << "\n" << breach);
    CHECK(breach.empty());
    CHECK(run_scenario(scenario, {.on_sqlite = true}).timeline == scenario.timeline);
  }
  CHECK(count != 0);
}

std::string breach_in(std::uint64_t seed, bool on_sqlite, Tally& seen) {
  try {
    play_random_story(seed, on_sqlite, seen);
  } catch (const Breach& breach) {
    return std::string(breach.what()) + " (seed " + std::to_string(seed) + ")";
  }
  return "";
}

std::uint64_t number_from(const char* variable, std::uint64_t otherwise) {
  // NOLINTNEXTLINE(concurrency-mt-unsafe): these tests have one thread
  const char* text = std::getenv(variable);
  return text != nullptr ? std::strtoull(text, nullptr, 10) : otherwise;
}

Tally check_stories(std::uint64_t usual_count, bool on_sqlite) {
  const std::uint64_t first = number_from("STEPD_SEED", 1);
  const std::uint64_t count = number_from("STEPD_SEEDS", first == 1 ? usual_count : 1);
  Tally seen;
  for (std::uint64_t seed = first; seed < first + count; ++seed) {
    const std::string breach = breach_in(seed, on_sqlite, seen);
    if (!breach.empty()) FAIL_CHECK(breach);
    ++seen["stories"];
  }
  return seen;
}

/// Some random story fails with the bug, and passes without it.
bool is_found(PlantedBug bug) {
  constexpr std::uint64_t seeds_max = 500;
  Tally seen;
  for (std::uint64_t seed = 1; seed <= seeds_max; ++seed) {
    engine::planted_bug = bug;
    const std::string breach = breach_in(seed, false, seen);
    engine::planted_bug = PlantedBug::none;
    if (breach.empty()) continue;
    UNSCOPED_INFO(breach);
    return breach_in(seed, false, seen).empty();
  }
  return false;
}

}  // namespace

TEST_CASE("L1: the permits of calls are handed over with a crash at any commit") {
  check_scenarios_of("L1");
}
TEST_CASE("Q1: children and undos and reruns use their queue with a crash at any commit") {
  check_scenarios_of("Q1");
}
TEST_CASE("Q2: the permits of jobs are handed over with a crash at any commit") {
  check_scenarios_of("Q2");
}
TEST_CASE("Q3: a waiter meets its deadline with a crash at any commit") {
  check_scenarios_of("Q3");
}
TEST_CASE("Q4: a rate holds with a crash at any commit") { check_scenarios_of("Q4"); }
TEST_CASE("Q5: a breaker opens and closes with a crash at any commit") { check_scenarios_of("Q5"); }
TEST_CASE("Q6: overlap policies hold with a crash at any commit") { check_scenarios_of("Q6"); }
TEST_CASE("Q7: changed definitions apply with a crash at any commit") { check_scenarios_of("Q7"); }
TEST_CASE("Q10: debounce holds with a crash at any commit") { check_scenarios_of("Q10"); }
TEST_CASE("K5: a moved start holds with a crash at any commit") { check_scenarios_of("K5"); }
TEST_CASE("K6: jitter holds with a crash at any commit") { check_scenarios_of("K6"); }
TEST_CASE("K1: delayed jobs start on time with a crash at any commit") { check_scenarios_of("K1"); }
TEST_CASE("S1: each instant fires once with a crash at any commit") { check_scenarios_of("S1"); }

TEST_CASE("K1 T1: a leap ahead during a delay does not use up the deadline") {
  using namespace std::chrono_literals;
  const JobSpec job{.name = "a", .steps = {{"local"}}, .delay = 3s, .deadline = 2s};
  const ScenarioResult result = run_scenario({.acts = {{0, job}, {1000, ClockLeap{1h}}}}, {});
  CHECK(result.timeline == "a@3000");
  CHECK(result.failures.empty());
}

TEST_CASE("K5 T1: a leap ahead during a new delay neither ends it nor uses up the deadline") {
  using namespace std::chrono_literals;
  const JobSpec job{.name = "a", .steps = {{"local"}}, .run_at = time_zero + 2s, .deadline = 2s};
  const VerbFor later{"a", {.kind = engine::Verb::Kind::reschedule, .start = {.delay = 3s}}};
  const ScenarioResult result =
      run_scenario({.acts = {{0, job}, {1000, later}, {1500, ClockLeap{1h}}}}, {});
  CHECK(result.timeline == "a@4000");
  CHECK(result.failures.empty());
}

TEST_CASE("K5 T1: a job that waits in memory keeps to its latest start time") {
  using namespace std::chrono_literals;
  TestHost host({});
  host.submit({.name = "a", .steps = {{"local"}}, .delay = 1h});
  host.settle();
  const auto move = [&host](Duration delay) {
    host.ask(host.judge().jobs().begin()->first,
             {.kind = engine::Verb::Kind::reschedule, .start = {.delay = delay}});
    host.settle();
  };
  move(100ms);

  SECTION("a verb in the turn in which the former time comes wins") {
    host.pass(100ms);
    move(100ms);
    CHECK(host.timeline().empty());
  }
  SECTION("a restart with a clock that is set back adds at most the delay") {
    host.crash(100ms, -1h);
    host.settle();
  }
  host.pass(100ms);
  host.settle();
  CHECK(host.timeline() == "a@200");
}

TEST_CASE("Q5 T1: a clock that was set back earlier in the same commit does not shorten a pause") {
  using namespace std::chrono_literals;
  TestHost host({});
  host.define(SemaphoreSpec{.owner = limit_named("net"),
                            .step = "net.*",
                            .overall = {.breaker_failures = 1, .breaker_pause = 1s}});
  host.settle();
  host.submit({.name = "a", .steps = {{"net.get"}}});
  host.settle();

  host.leap(-1h);
  host.turn();
  host.pass(500ms);
  host.end_call(0, engine::OutcomeKind::retry);
  host.settle();
  for (const Duration time : {999ms, 1ms}) {
    host.pass(time);
    host.settle();
  }
  CHECK(host.timeline() == "a@0 a@1500");
}

TEST_CASE("Q7 T1: a rerun whose queue is deleted stays due when the clock is set back") {
  using namespace std::chrono_literals;
  TestHost host({});
  SemaphoreSpec queue{.owner = queue_named("q"), .overall = {.concurrency = 1}};
  host.define(queue);
  host.settle();
  host.submit({.name = "a", .queue = "q", .steps = {{"local"}}});
  host.settle();
  host.end_call(0, engine::OutcomeKind::refused);
  queue.deleted = true;
  host.define(queue);
  host.settle();

  host.ask(host.judge().jobs().begin()->first, {.kind = engine::Verb::Kind::rerun});
  host.turn();
  host.commit(1);
  host.turn();
  host.leap(-1h);
  host.settle();
  CHECK(host.timeline() == "a@0 a@0");
}

TEST_CASE("L1: a limit replaces those with a shorter pattern only in the numbers that it states") {
  engine::QueuesAndLimits limits;
  const auto put = [&limits](const std::string& name, const std::string& fields,
                             const std::string& numbers = R"("concurrency":1)",
                             bool applied = true) {
    const std::string document =
        R"({"kind":"limit","name":")" + name + R"(",)" + fields + "," + numbers + "}";
    limits.put({.key = {"", engine::DefinitionKind::limit, name, 1},
                .content = text::JsonText(document),
                .applied = applied},
               {});
  };
  const auto applies = [&limits](std::string_view type, const std::string& args) {
    std::string names;
    for (const auto& match : limits.limits_for(type, "shop", [&] { return text::JsonText(args); }))
      names += (names.empty() ? "" : " ") + match.name + ":" + match.key.value_or("-");
    return names.empty() ? "none" : names;
  };
  put("b", R"("step":"http.*")");
  put("c", R"("step":"http.*")");
  put("d", R"("step":"http.*","if":"args.slow")");
  put("e", R"("step":"http.get","per_key":{"key":"args.host","concurrency":1})");
  CHECK(applies("mail.send", "{}") == "none");
  CHECK(applies("http.post", R"({"slow":false})") == "b:-");
  CHECK(applies("http.post", R"({"slow":true})") == "d:-");
  CHECK(applies("http.post", "{}") == "b:-");
  CHECK(applies("http.get", R"({"slow":true,"host":"x"})") == "e:x");
  CHECK(applies("http.get", "{}") == "e:");
  put("f", R"("step":"http.put")", R"("rate":"10/s")");
  CHECK(applies("http.put", "{}") == "f:- b:-");
  put("declared", R"("step":"http.post")", R"("concurrency":50)", false);
  CHECK(applies("http.post", "{}") == "declared:- b:-");
  CHECK(applies("http.post", R"({"slow":true})") == "d:- declared:-");
}

TEST_CASE("Q2 Q4 Q5 S1: random stories keep every limit and lose no job or firing") {
  constexpr std::uint64_t stories = 200;
  Tally seen = check_stories(stories, false);
  if (seen["stories"] < stories || !stepd::tests::uses_default_seeds()) return;
  for (const char* what : {"starts at the concurrency",
                           "starts at the rate",
                           "starts in order",
                           "trial calls",
                           "waits for a place",
                           "waits for the rate",
                           "waits for a breaker",
                           "waits for a resume",
                           "dropped jobs",
                           "replaced jobs",
                           "shared permits",
                           "nested queues",
                           "undos",
                           "reruns",
                           "delayed starts",
                           "moved starts",
                           "jittered firings",
                           "waits for a quiet period",
                           "starts after a quiet period",
                           "starts at max_wait",
                           "deadlines after a delay",
                           "firings",
                           "firings caught up",
                           "missed firings",
                           "changed definitions",
                           "crashes",
                           "failed commits",
                           "conflicts",
                           "refused records",
                           "leaps back",
                           "leaps ahead"}) {
    INFO(what);
    CHECK(seen[what] >= 5);
  }
}

TEST_CASE("Q2 Q4 Q5 S1: random stories hold on SQLite too") { check_stories(12, true); }

TEST_CASE("Q17: a waiter that leaves just after another tenant's trial began passes on its own") {
  Tally seen;
  CHECK(breach_in(1432289822, false, seen).empty());
}

TEST_CASE("Q2 Q3 Q4 Q5 Q6 Q7 K1 S1: the random stories find every planted bug") {
  for (const PlantedBug bug : {PlantedBug::exceeds_concurrency, PlantedBug::loses_release,
                               PlantedBug::grants_newest_first, PlantedBug::forgets_admission_time,
                               PlantedBug::forgets_reminder, PlantedBug::forgets_to_charge_rate,
                               PlantedBug::admits_two_trials, PlantedBug::ignores_replacement,
                               PlantedBug::uses_permit_while_paused, PlantedBug::ignores_start_time,
                               PlantedBug::keeps_due_time, PlantedBug::advances_without_submit}) {
    INFO("bug " << static_cast<int>(bug));
    CHECK(is_found(bug));
  }
}

// The engine sends a stale ticket only after a lost commit, and too rarely for the stories.
TEST_CASE("Q2: the release of a stale ticket shows the bug that accepts it") {
  using namespace storage::testing;
  const bool has_bug = GENERATE(false, true);
  storage::MemoryStore store;
  const engine::Epoch epoch = store.acquire();
  submit(store, epoch, {job_asking({permit_of(1)})});
  engine::Permit again = permit_of(1);
  again.ticket = 2;
  engine::planted_bug = has_bug ? PlantedBug::accepts_stale_ticket : PlantedBug::none;
  change(store, epoch, {permit_change(1, {.now = noon, .requests = {{again}}}), permit_release(1)});
  engine::planted_bug = PlantedBug::none;
  CHECK(store.holders({the_queue()}, 1).empty() == has_bug);
}

}  // namespace stepd::limits_tests
