#include "host/testing/plugin_checker/conduct_arguments.hpp"

#include <catch2/catch.hpp>

using namespace stepd;
using namespace stepd::workshop;
using Catch::Contains;

TEST_CASE("texts that may be anything are odd though one beside them may not") {
  engine::StepType type;
  type.args_schema = text::StepSchema(text::JsonText(R"({"type": "object", "properties": {
      "show": {"type": "string"}, "slow": {"type": "string", "format": "stepd-duration"}},
      "required": ["show", "slow"], "additionalProperties": false})"));
  const boost::json::object example{{"show", "Hamlet"}, {"slow", "2s"}};
  Chance chance;

  const auto empty = empty_arguments(type, example);
  const auto huge = huge_arguments(type, example);
  const auto broken = broken_arguments(type, example, chance);

  REQUIRE(empty.size() == 2);
  CHECK(empty[1].bytes == R"({"show":"","slow":"2s"})");
  REQUIRE(huge.size() == 1);
  CHECK(huge[0].bytes.size() > 400'000);
  REQUIRE(broken.size() == 2);
  CHECK_THAT(broken[1].bytes, Contains(R"("slow":"2s")"));
}
