#include "tests/schedule/fuzz_target.hpp"

#include <cstdlib>
#include <iostream>

#include "base/encoding/utf8.hpp"
#include "host/core/schedule/timetable.hpp"

namespace stepd::tests {
namespace {

/// It starts within two hours of a change of the clock in Berlin.
bool has_sound_instants(const schedule::Cron& cron, std::size_t variant) {
  using namespace std::chrono;
  const schedule::Timetable table{
      .cron = cron, .zone = schedule::Zone::named("Europe/Berlin").value_or(schedule::Zone())};
  const sys_days day = variant % 2 == 0 ? year(2024) / 3 / 31 : year(2024) / 10 / 27;
  const engine::TimePoint from = day + minutes(variant * 7 % 120);
  engine::TimePoint last = from;
  for (std::uint64_t count = 0; count < 4; ++count) {
    const auto next = table.next(last);
    if (!next || *next <= last || table.count(from + seconds(1), *next) != count) return false;
    const auto previous = table.previous(*next);
    if (!previous || (count == 0 ? *previous > from : *previous != last)) return false;
    last = *next;
  }
  return true;
}

bool is_sound_cron(std::string_view input) {
  const auto parsed = schedule::Cron::parse(input);
  if (const auto* message = std::get_if<std::string>(&parsed)) {
    return !message->empty() && message->size() < 450 &&
           text::utf8_prefix(*message) == message->size();
  }
  return has_sound_instants(std::get<schedule::Cron>(parsed), input.size());
}

}  // namespace
}  // namespace stepd::tests

// NOLINTNEXTLINE(readability-identifier-naming)
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  if (!stepd::tests::is_sound_cron(input)) {
    std::cerr << "unsound outcome for " << input << '\n';
    std::abort();
  }
  return 0;
}
