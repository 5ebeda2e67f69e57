#include <array>
#include <catch2/catch.hpp>

#include "host/core/schedule/timetable.hpp"
#include "tests/schedule/fuzz_target.hpp"
#include "tests/support/chance.hpp"

namespace stepd::schedule {
namespace {

using Texts = std::vector<std::string>;

Cron cron_of(std::string_view text) { return std::get<Cron>(Cron::parse(text)); }

Texts firings_after(const std::string& time, std::string_view cron, const std::string& zone,
                    std::size_t count) {
  const Timetable table{.cron = cron_of(cron), .zone = Zone::named(zone).value_or(Zone())};
  Texts found;
  for (auto at = parse_time(time); at && found.size() < count;) {
    at = table.next(*at);
    if (at) found.push_back(table.zone.to_text(*at));
  }
  return found;
}

}  // namespace

TEST_CASE("K2: cron lines are read as people type them") {
  CHECK(cron_of("  0\t9  * JAN,july  Mon-FRI \n") == cron_of("0 9 * 1,7 1-5"));
  CHECK(cron_of("00 09 * * 7") == cron_of("0 9 * * sunday"));
  CHECK(cron_of("0 9 * * fri-sun") == cron_of("0 9 * * 0,5,6"));
  CHECK(cron_of("5/20 9 * * *") == cron_of("5,25,45 9 * * *"));
  CHECK(cron_of(" @Daily ") == cron_of("0 0 * * *"));
}

TEST_CASE("K2: a bad cron line gets the fact and the remedy") {
  const std::vector<std::pair<std::string, std::string>> cases{
      {"", "has 0 fields"},
      {"0 0 2 * * *", "has 6 fields, but must have 5"},
      {"0 0 2 * * * 2030", "leave out seconds, years"},
      {"60 * * * *", "\"60\" in its minute field"},
      {"* 24 * * *", "hour field"},
      {"* * 0 * *", "1-31"},
      {"* * ? * *", "use *"},
      {"* * * ju *", "JAN-DEC"},
      {"* * * * 8", "SUN-SAT"},
      {"1,,2 * * * *", "minute field"},
      {"*/0 * * * *", "from 1 to 60"},
      {"*/90 * * * *", "use every"},
      {"0 22-2 * * *", "cannot wrap around"},
      {"0 0 30 2 *", "never fires"},
      {"0 0 31 apr,jun */2", "never fires"},
      {"0 0 * * mon#0", "from 1 to 5"},
      {"0 0 * * mon#6", "from 1 to 5"},
      {"0 0 * * mon#", "from 1 to 5"},
      {"0 0 * * mon#1-2", "MON#1,MON#3"},
      {"0 0 * * mon-fri#1", "one day of the week before #"},
      {"0 0 1#1 * *", "belongs in the day of week field"},
      {"0 0 */31 * mon#2", "never fires"},
      {"0 0 */31,L * mon#2", "never fires"},
      {"0 0 ? * 6#3", "1 is Sunday"},
      {"@reboot", "@hourly"},
      {std::string(1001, '1'), "longer than"}};
  for (const auto& [line, part] : cases) {
    CHECK_THAT(std::get<std::string>(Cron::parse(line)), Catch::Contains(part));
  }
}

TEST_CASE("K2: leap days and last days and both day fields") {
  const std::string from = "2096-02-29T00:00:00Z";
  CHECK(firings_after(from, "0 0 29 2 *", "UTC", 1) == Texts{"2104-02-29T00:00:00+00:00"});
  CHECK(firings_after("2024-02-01T00:00:00Z", "0 0 * * 5L", "UTC", 2) ==
        Texts{"2024-02-23T00:00:00+00:00", "2024-03-29T00:00:00+00:00"});
  // As in Debian's cron, a day field that begins with * does not count as restricted.
  CHECK(firings_after("2024-01-01T00:00:00Z", "0 0 */2 * mon", "UTC", 2) ==
        Texts{"2024-01-15T00:00:00+00:00", "2024-01-29T00:00:00+00:00"});
}

TEST_CASE("K2: the nth weekday of a month") {
  const std::string from = "2024-01-02T00:00:00Z";
  CHECK(cron_of("0 9 * * SUN#1,Fri#3") == cron_of("0 9 * * 7#1,5#3"));
  CHECK(firings_after(from, "0 0 * * MON#1", "UTC", 2) ==
        Texts{"2024-02-05T00:00:00+00:00", "2024-03-04T00:00:00+00:00"});
  CHECK(firings_after(from, "0 0 20 * sun#1,sun#2,5L", "UTC", 4) ==
        Texts{"2024-01-07T00:00:00+00:00", "2024-01-14T00:00:00+00:00", "2024-01-20T00:00:00+00:00",
              "2024-01-26T00:00:00+00:00"});
  CHECK(firings_after(from, "0 0 * feb thu#5", "UTC", 2) ==
        Texts{"2024-02-29T00:00:00+00:00", "2052-02-29T00:00:00+00:00"});
  CHECK(firings_after(from, "0 0 */31,L feb mon#4", "UTC", 1) ==
        Texts{"2033-02-28T00:00:00+00:00"});
}

TEST_CASE("K3: a skipped time fires at the end of the gap and a repeated one the first time") {
  CHECK(firings_after("2024-03-31T00:00:00Z", "15,45 2 * * *", "Europe/Berlin", 2) ==
        Texts{"2024-03-31T03:00:00+02:00", "2024-04-01T02:15:00+02:00"});
  CHECK(firings_after("2024-10-27T00:00:00Z", "30 2 * * *", "Europe/Berlin", 2) ==
        Texts{"2024-10-27T02:30:00+02:00", "2024-10-28T02:30:00+01:00"});
  CHECK(firings_after("2024-10-27T00:00:00Z", "30 */2 * * *", "Europe/Berlin", 2) ==
        Texts{"2024-10-27T02:30:00+02:00", "2024-10-27T02:30:00+01:00"});
  CHECK(firings_after("2024-03-31T00:00:00Z", "30 */2 * * *", "Europe/Berlin", 1) ==
        Texts{"2024-03-31T04:30:00+02:00"});
  // Samoa left out 30 December 2011.
  CHECK(firings_after("2011-12-29T13:00:00-10:00", "0 12 * * *", "Pacific/Apia", 2) ==
        Texts{"2011-12-31T00:00:00+14:00", "2011-12-31T12:00:00+14:00"});
}

TEST_CASE("K2: a zone is a name and never a path") {
  for (const char* name : {"UTC", "Etc/GMT+5", "America/Argentina/Buenos_Aires"}) {
    CHECK(Zone::named(name));
  }
  for (const char* name :
       {"", "/usr/share/zoneinfo/UTC", "file:UTC", "Europe/../UTC", "./UTC", "localtime",
        "right/UTC", "Europe", "Europe/", "Mars/Olympus", "Fixed/UTC+01:00:00"}) {
    CHECK_FALSE(Zone::named(name));
  }
}

TEST_CASE("the cron fuzz target accepts a seeded run") {
  constexpr std::array<std::string_view, 12> items{"*",   "*",   "*/2", "2",   "1-3", "2,3",
                                                   "3/4", "*/7", "1",   "5-7", "7",   "*"};
  constexpr std::array<std::string_view, 17> splices{
      "L",   "5l",     "31",   "-",           "/", ",",  " ",       "0", "feb",
      "SUN", "@daily", "\xff", "99999999999", "*", "30", {"\0", 1}, "#2"};
  tests::Chance chance(31);
  std::size_t accepted = 0;
  for (int round = 0; round < 3000; ++round) {
    std::string line;
    for (int field = 0; field < 5; ++field) line.append(items.at(chance.below(12))).append(" ");
    for (auto left = chance.below(3); left > 0; --left) {
      const std::size_t at = chance.below(line.size());
      const std::size_t replaced = chance.below(2);
      line.replace(at, replaced, splices.at(chance.below(splices.size())));
    }
    LLVMFuzzerTestOneInput(reinterpret_cast<const std::uint8_t*>(line.data()), line.size());
    if (std::holds_alternative<Cron>(Cron::parse(line))) ++accepted;
  }
  CHECK(accepted > 1000);
  CHECK(accepted < 2000);
}

}  // namespace stepd::schedule
