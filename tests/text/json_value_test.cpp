#include "base/json/json_value.hpp"

#include <catch2/catch.hpp>
#include <limits>

#include "base/json/completed.hpp"
#include "base/schema/schema.hpp"

using namespace stepd::text;

TEST_CASE("a number is written as people and strict receivers read it") {
  const std::pair<double, std::string> rows[] = {{12.5, "12.5"},
                                                 {0.1, "0.1"},
                                                 {100000, "100000"},
                                                 {-2.75, "-2.75"},
                                                 {0, "0"},
                                                 {1e15, "1000000000000000"},
                                                 {0.000001, "0.000001"},
                                                 {1e-7, "1e-07"},
                                                 {1e16, "1e+16"},
                                                 {0.1 + 0.2, "0.30000000000000004"},
                                                 {9007199254740993.0, "9007199254740992"}};
  for (const auto& [number, text] : rows) CHECK(number_text(number) == text);
}

TEST_CASE("a number that was written reads back as the same") {
  using Limits = std::numeric_limits<double>;
  for (const double number : {Limits::max(), Limits::min(), Limits::denorm_min(), 1.0 / 3, 2e-6 / 7,
                              9999999999999998.0, -123456.789e-3, 8.41, 1234567890123456.7}) {
    CHECK(value_of(number_text(number)).to_number<double>() == number);
  }
}

TEST_CASE("any text is read as JSON or as none") {
  CHECK(parsed(R"({"a": 1.50})", 10) == value_of(R"({"a":1.5})"));
  CHECK_FALSE(parsed("{oops", 10));
  CHECK_FALSE(parsed("[[[]]]", 2));
}

TEST_CASE("defaults are filled in without a change to what was written") {
  const auto schema = value_of(
      R"({"properties":{"to":{"properties":{"b":{"default":0.5}}},"c":{"default":[1]}},
          "additionalProperties":{"items":{"properties":{"d":{"default":"x"}}}}})");
  const std::string text =
      R"({"n": 0.12345678901234567890123, "\u0061":1.10,"to": {},"l":[{},{"d":1E2}, []]})";
  auto value = value_of(text);

  REQUIRE(check_and_complete(value, schema, {}).completed);
  CHECK(completed(text, value) == R"({"n":0.12345678901234567890123,"\u0061":1.10,"to":{"b":0.5},)"
                                  R"("l":[{"d":"x"},{"d":1E2},[]],"c":[1]})");
}
