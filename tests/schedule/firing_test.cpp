#include "host/core/schedule/firing.hpp"

#include <catch2/catch.hpp>
#include <set>

namespace stepd::schedule {
namespace {

using namespace std::chrono_literals;
using Firings = std::vector<Firing>;

constexpr TimePoint new_year{std::chrono::sys_days(std::chrono::year(2023) / 1 / 1)};
constexpr std::chrono::days a_year{365};

FiringPlan plan_of(const std::string& fields, TimePoint now,
                   const engine::ScheduleProgress& progress = {.due = new_year}) {
  const ParsedSchedule parsed = parse_schedule(R"({"job":{},)" + fields + "}");
  REQUIRE(parsed.problems.empty());
  return plan_firings(parsed.schedule, progress, now, 3);
}

/// Fires as the scheduler does, and stores the progress.
std::vector<engine::FiringAsked::Job> fire_row(engine::StoredDefinition& row, TimePoint now) {
  auto asked = fire(row, now, {engine::Catalogue{}, engine::PolicyDefaults{}, engine::Limits{}});
  if (!asked) return {};
  row.progress = asked->progress;
  return std::move(asked->jobs);
}

engine::StoredDefinition hourly_row(const std::string& args) {
  return {.key = {"acme", engine::DefinitionKind::schedule, "hourly", 1},
          .content = text::JsonText(R"({"cron":"@hourly","zone":"Asia/Kolkata","job":{"args":)" +
                                    args + R"(,"steps":[{"id":"a","step":"demo.noop"}]}})"),
          .progress = {.due = new_year + 30min}};
}

}  // namespace

TEST_CASE("S1 K4: catch_up decides which instants fire after downtime and the rest are counted") {
  const TimePoint now = new_year + 5h + 10min;

  const FiringPlan latest = plan_of(R"("every":"1h")", now);
  const FiringPlan none = plan_of(R"("every":"1h","catch_up":"none")", now);
  const FiringPlan all = plan_of(R"("every":"1h","catch_up":"all","catch_up_window":"4h")", now);
  const FiringPlan on_time = plan_of(R"("every":"1h","catch_up":"none")", new_year + 59s);

  CHECK(latest.firings == Firings{{new_year + 5h, true}});
  CHECK(latest.missed == 5);
  CHECK(latest.due == new_year + 6h);
  CHECK(none.firings.empty());
  CHECK(none.missed == 6);
  CHECK(all.firings ==
        Firings{{new_year + 2h, true}, {new_year + 3h, true}, {new_year + 4h, true}});
  CHECK(all.missed == 2);
  CHECK(all.due == new_year + 5h);
  CHECK(on_time.firings == Firings{{new_year, false}});
}

TEST_CASE("K3: only other zone rules are reported also after missed instants and a clock change") {
  engine::StoredDefinition row = hourly_row("{}");
  for (const auto time : {30min, 90min, 400min, 450min, 200min, 210min, 510min}) {
    fire_row(row, new_year + time);
    CHECK_FALSE(has_other_zone_rules(row));
  }

  *row.progress.due += 1h;
  CHECK(has_other_zone_rules(row));
}

TEST_CASE("S1: a year of downtime is counted without visiting each instant") {
  CHECK(plan_of(R"("every":"1s")", new_year + a_year).missed == 365ULL * 86'400);
  CHECK(plan_of(R"("every":"1s","catch_up":"all","catch_up_window":"1d")", new_year + a_year)
            .missed == 364ULL * 86'400);
  CHECK(plan_of(R"("cron":"* * * * *","zone":"Europe/Berlin")", new_year + a_year).missed ==
        365ULL * 1440);
}

TEST_CASE("K6: jitter spreads schedules and ends before the next instant") {
  const auto [jitter, minutes] =
      GENERATE(table<std::string, std::int64_t>({{"10m", 10}, {"9d", 60}}));
  const Schedule hourly =
      parse_schedule(R"({"job":{},"cron":"@hourly","jitter":")" + jitter + R"("})").schedule;
  std::set<std::int64_t> used;
  for (int number = 0; number < 600; ++number) {
    const engine::DefinitionKey key{
        "t" + std::to_string(number % 20), {}, "s" + std::to_string(number / 20)};
    used.insert((jittered(key, hourly, new_year) - new_year) / 1min);
  }
  CHECK(std::ssize(used) == minutes);
  CHECK(*used.begin() == 0);
  CHECK(*used.rbegin() == minutes - 1);
}

TEST_CASE("K6: jitter changes only the start of a job and a late firing waits for the rest") {
  const TimePoint instant = new_year + 30min;
  const auto job_at = [](TimePoint now, const std::string& fields) {
    engine::StoredDefinition row = hourly_row("{}");
    row.content = text::JsonText("{" + fields + row.content.text().substr(1));
    return fire_row(row, now).at(0);
  };
  const auto plain = job_at(instant, "");
  const auto delayed = job_at(instant, R"("jitter":"50m",)");
  const TimePoint start = delayed.definition.admission->run_at.value_or(TimePoint{});

  CHECK(delayed.key.key == plain.key.key);
  CHECK(delayed.definition.admission->schedule == plain.definition.admission->schedule);
  CHECK_FALSE(plain.definition.admission->run_at);
  CHECK(job_at(start - 1ms, R"("jitter":"50m",)").definition.admission->run_at == start);
  CHECK_FALSE(job_at(start, R"("jitter":"50m",)").definition.admission->run_at);
}

TEST_CASE("K2: an interval counts from start and stops at end") {
  const std::string fields = R"("every":"7m","catch_up":"all",
      "start":"2023-01-01T01:01:00+01:00","end":"2023-01-01T00:08:00Z")";

  const FiringPlan plan = plan_of(fields, new_year + 8min);

  CHECK(plan.firings == Firings{{new_year + 1min, true}, {new_year + 8min, false}});
  CHECK(plan.missed == 0);
  CHECK_FALSE(plan.due);
  CHECK(plan_of(fields, new_year + a_year).firings.size() == 2);
  CHECK(plan_of(fields + R"(,"catch_up_window":"1d")", new_year + a_year).missed == 2);
}

TEST_CASE("S1: a clock that is set back repeats no firing and does not silence the schedule") {
  engine::StoredDefinition row = hourly_row("{}");
  for (const auto hour : {0h, 1h, 2h}) CHECK(fire_row(row, new_year + hour + 30min).size() == 1);

  CHECK(fire_row(row, new_year + 1h).empty());
  CHECK(fire_row(row, new_year + 1h + 30min).empty());
  CHECK(row.progress.due == new_year + 3h + 30min);

  CHECK(fire_row(row, new_year + a_year).size() == 1);
  CHECK(fire_row(row, new_year + 4h).empty());
  CHECK(row.progress.due == new_year + 4h + 30min);
  CHECK(fire_row(row, new_year + 4h + 30min).size() == 1);
}

TEST_CASE("S1: a catch-up of large jobs is cut by size and the rest stays due") {
  engine::StoredDefinition row = hourly_row("{}");
  row.content = text::JsonText(R"({"every":"1m","catch_up":"all","job":{"args":{"a":")" +
                               std::string(1'000'000, 'a') +
                               R"("},"steps":[{"id":"a","step":"demo.noop"}]}})");

  CHECK(fire_row(row, new_year + 1h).size() == 17);
  CHECK(row.progress.due == new_year + 47min);
  CHECK(row.progress.missed == 0);
}

TEST_CASE("K2 S1: a job sees both instants and an invalid one stays due and is reported") {
  engine::StoredDefinition row = hourly_row(R"json({"from":{"$ref":"/previous_at"},
      "n":{"$cel":"6 / (int(format_time(scheduled_at, '%H')) - 7)"}})json");

  const auto first = fire_row(row, new_year + 30min);
  REQUIRE(first.size() == 1);
  CHECK(first[0].definition.args.view() == R"({"from":"2023-01-01T05:00:00+05:30","n":-6})");
  CHECK(first[0].definition.tenant == "acme");

  CHECK(fire_row(row, new_year + 90min).empty());
  CHECK_THAT(row.progress.error, Catch::StartsWith("/job/args/n "));
  CHECK(row.progress.missed == 0);
  CHECK(row.progress.due == new_year + 90min);

  const auto third = fire_row(row, new_year + 150min);
  REQUIRE(third.size() == 1);
  CHECK(third[0].definition.key_root != first[0].definition.key_root);
  CHECK(row.progress.error.empty());
  CHECK(row.progress.missed == 1);
}

}  // namespace stepd::schedule
