#include "tools/stepctl/client/yaml_reader.hpp"

#include <catch2/catch.hpp>
#include <sstream>

#include "base/json/json_cursor.hpp"

using namespace stepd::stepctl;

namespace {

std::string yaml_as_json(const std::string& yaml) {
  std::string all;
  for (const JobText& each : read_yaml(yaml, "f")) all += stepd::text::without_blanks(each.text);
  return all;
}

}  // namespace

TEST_CASE(
    "V5: an unquoted scalar is a number only as in JSON and a boolean or null as in YAML 1.2") {
  CHECK(yaml_as_json("[no, 010, 1_000, +1, .5, 1., ~, True, 0x1F, 1:30, 2026-01-02, '1', -]") ==
        R"(["no","010","1_000","+1",".5","1.",null,true,"0x1F","1:30","2026-01-02","1","-"])");
  CHECK(yaml_as_json("[true, null, -0, 2.50, 1e3, 18446744073709551615]") ==
        "[true,null,-0,2.50,1e3,18446744073709551615]");
  CHECK(yaml_as_json("1: \nb: ''\nc: |\n  x\n") == R"({"1":null,"b":"","c":"x\u000a"})");
}

TEST_CASE("V5: byte order marks and CRLF and comments and empty documents change nothing") {
  CHECK(yaml_as_json("\xEF\xBB\xBF# one\r\n---\r\na: 1 # two\r\n---\r\n---\r\nb: x\r\n") ==
        R"({"a":1}{"b":"x"})");
}

TEST_CASE("V5: what JSON cannot say is refused with its line and column") {
  const auto [yaml, message] = GENERATE(table<std::string, std::string>({
      {"a: &x 1\n---\nb: *x", "f:3:4: the alias names no earlier"},
      {"if: !args.ok", "f:1:5: YAML tags"},
      {"a: 1\n'a': 2", "f:2:1: duplicate key \"a\""},
      {"a: {{b}}", "f:1:5: a key must be a text"},
      {"a:\n\tb: 1", "not tabs"},
      {"a:\xC2\xA0x\nb: 1", "no-break space"},
      {"cron: */5 * * * *", "begins with * or @ in quotes"},
      {"cron: @daily", "begins with * or @ in quotes"},
      {"```yaml\na: 1", "Markdown fence"},
      {"a: 1\nb: \xFF", "f:2:4: invalid leading UTF-8 octet"},
      {std::string(1'000'000, '['), "f:1:101: nested more than 100"},
  }));
  CHECK_THROWS_WITH(yaml_as_json(yaml), Catch::Contains(message));
}

TEST_CASE("V5: a pointer leads to its line or to that of the nearest value around it") {
  std::istringstream in(
      "\n# jobs\na: 1\n---\nname: x\nsteps:\n  - id: a\n\n  - id: b\n    args:\n      n: 1\n");
  JobReader reader(in, "stdin");
  REQUIRE(reader.next());
  const JobText second = reader.next().value_or(JobText{});

  CHECK(line_at(second, "") == 5);
  CHECK(line_at(second, "/steps") == 6);
  CHECK(line_at(second, "/steps/1/step") == 9);
  CHECK(line_at(second, "/steps/1/args/n") == 11);
}
