#include "model/trace.hpp"

#include <catch2/catch.hpp>

namespace stepd::engine {
namespace {

TEST_CASE("X30: a traceparent is read as the standard has it and a malformed one is passed over") {
  const std::string trace = "4bf92f3577b34da6a3ce929d0e0e4736";
  const std::string ids = "-" + trace + "-00f067aa0ba902b7-";

  CHECK(traceparent_of(parse_traceparent("00" + ids + "01").value()) == "00" + ids + "01");
  CHECK(traceparent_of(parse_traceparent("01" + ids + "02-more").value()) == "00" + ids + "00");
  for (const std::string& wrong :
       {std::string(), "ff" + ids + "01", "00" + ids + "01-more", "00" + ids + "0G", "00" + ids,
        "00-" + trace + "-0000000000000000-01",
        "00-" + std::string(32, '0') + "-00f067aa0ba902b7-01"}) {
    CAPTURE(wrong);
    CHECK_FALSE(parse_traceparent(wrong));
  }
}

TEST_CASE("X30: a tracestate is cut between entries and dropped if it could break a header") {
  const std::string first = "a=" + std::string(500, 'x');

  CHECK(tracestate_to_keep("a=1,\tb=2") == "a=1, b=2");
  CHECK(tracestate_to_keep(first + ",b=" + std::string(20, 'y')) == first);
  CHECK(tracestate_to_keep(first + first).empty());
  CHECK(tracestate_to_keep("a=1\r\nb: 2").empty());
}

TEST_CASE("X30: the ratio samples jobs without a trace and two stores begin different ones") {
  int sampled = 0;
  for (std::int64_t job = 1; job <= 10'000; ++job) {
    sampled += JobTrace({job}, {7}, {}, 0.1).job().sampled ? 1 : 0;
  }

  CHECK(sampled == Approx(1000).margin(100));
  CHECK(JobTrace({1}, {7}, TraceLink{1, 2, 3, true}, 0).call(1).sampled);
  CHECK(trace_id_of(JobTrace({1}, {7}, {}, 1).job()) !=
        trace_id_of(JobTrace({1}, {8}, {}, 1).job()));
}

}  // namespace
}  // namespace stepd::engine
