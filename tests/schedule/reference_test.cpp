#include <catch2/catch.hpp>
#include <fstream>
#include <set>
#include <sstream>

#include "host/core/schedule/timetable.hpp"

namespace stepd::schedule {
namespace {

std::string next_column(std::istream& line) {
  std::string column;
  std::getline(line, column, '|');
  return column;
}

/// The format is described at the top of the file.
std::set<TimePoint> unpacked(TimePoint at, const std::string& steps) {
  std::set<TimePoint> instants;
  std::istringstream words(steps);
  for (std::string word; words >> word;) {
    const std::size_t star = word.find('*');
    for (int left = star == std::string::npos ? 1 : std::stoi(word.substr(star + 1)); left > 0;
         --left) {
      at += std::chrono::minutes(std::stoi(word));
      instants.insert(at);
    }
  }
  return instants;
}

}  // namespace

TEST_CASE("K2 K3: firings around both clock changes are those of systemd and croniter") {
  std::ifstream file(STEPD_SOURCE_FOLDER "/tests/schedule/reference_firings.txt");
  std::set<std::string> expressions;
  for (std::string line; std::getline(file, line);) {
    if (line.starts_with('#')) continue;
    INFO(line);
    std::istringstream columns(line);
    const auto zone = Zone::named(next_column(columns));
    REQUIRE(zone);
    const std::string cron = next_column(columns);
    const Timetable table{.cron = std::get<Cron>(Cron::parse(cron)), .zone = zone.value_or(Zone())};
    const TimePoint start{std::chrono::minutes(std::stoll(next_column(columns)))};
    std::set<TimePoint> expected = unpacked(start, next_column(columns));
    expected.merge(unpacked(start, next_column(columns)));
    const TimePoint beyond = *expected.rbegin() + std::chrono::seconds(1);

    std::set<TimePoint> forward;
    std::set<TimePoint> backward;
    for (auto at = table.next(start); at && *at < beyond; at = table.next(*at)) forward.insert(*at);
    for (auto at = table.previous(beyond); at && *at > start; at = table.previous(*at)) {
      backward.insert(*at);
    }

    CHECK(forward == expected);
    CHECK(backward == expected);
    CHECK(table.count(start + std::chrono::seconds(1), beyond) == expected.size());
    expressions.insert(cron);
  }
  CHECK(expressions.size() >= 100);
}

}  // namespace stepd::schedule
