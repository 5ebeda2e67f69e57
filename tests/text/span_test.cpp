#include "base/time/span.hpp"

#include <catch2/catch.hpp>
#include <stepd/duration_text.hpp>
#include <string>

using namespace stepd::text;
using namespace std::chrono_literals;

TEST_CASE("a span is numbers with units from the largest down") {
  const std::pair<std::string, std::chrono::microseconds> rows[] = {
      {"200ms", 200ms},   {"5s", 5s},          {"1.5s", 1500ms},  {"5m", 5min},
      {"2h", 2h},         {"7d", 168h},        {"0s", 0s},        {"0.25ms", 250us},
      {"1.50h", 90min},   {"007s", 7s},        {"3us", 3us},      {"36525d", span_max},
      {"0.000001s", 1us}, {"1h30m", 90min},    {"1h 30m", 90min}, {"3m 05s", 185s},
      {"4d 02h", 98h},    {"1m 1.5s", 61500ms}};
  for (const auto& [text, span] : rows) {
    INFO(text);
    CHECK(parse_span(text) == span);
  }
}

TEST_CASE("what is no span or too exact or too long is refused") {
  for (const std::string text : {"",           "5",
                                 "s",          "5 s",
                                 " 5s",        "5s ",
                                 "-5s",        "+5s",
                                 "5S",         "5sec",
                                 "1h  3m",     "1.5h 3m",
                                 "3m 1h",      "1h 1h",
                                 "1h ",        "1h3",
                                 "1h, 3m",     ".5s",
                                 "5.s",        "5..s",
                                 "1e3s",       "0.5us",
                                 "0.0000001s", "36525.5d",
                                 "36526d",     "99999999999999999999d",
                                 "5\0s",       "1.0000000s"}) {
    INFO(text);
    CHECK(parse_span(text) == std::nullopt);
  }
}

TEST_CASE("a span is told in the largest unit without remainder by the SDK likewise") {
  const std::pair<std::chrono::microseconds, std::string> rows[] = {
      {0s, "0s"}, {200ms, "200ms"}, {5s, "5s"},         {90min, "90m"},
      {2h, "2h"}, {24h * 7, "7d"},  {1500us, "1500us"}, {span_max, "36525d"}};
  for (const auto& [span, text] : rows) {
    INFO(text);
    CHECK(to_text(span) == text);
    CHECK(parse_span(text) == span);
    CHECK(stepd::detail::duration_text(span) == text);
    CHECK(stepd::detail::duration_from(text) == span);
  }
}
