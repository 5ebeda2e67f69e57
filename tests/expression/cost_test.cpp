#include <catch2/catch.hpp>

#include "tests/expression/outcome.hpp"

namespace stepd::tests {
namespace {

constexpr std::size_t mebibyte = std::size_t{1} << 20U;

std::string zeros_list(std::size_t count) { return "[" + repeated("0,", count - 1) + "0]"; }

std::string long_string(std::size_t bytes) { return '"' + std::string(bytes, 'a') + '"'; }

bool is_over_cost(const std::string& result) {
  return result.find("the cost is over the limit of 4 MiB") != std::string::npos;
}

}  // namespace

TEST_CASE("F1: a variable is read only as far as needed and charged once") {
  const std::string deep = R"({"a":{"b":{"c":{"d":{"e":{"big":)" + long_string(mebibyte) +
                           R"(,"n":1},"n":1},"n":1},"n":1},"n":1},"n":1})";
  CHECK(outcome(repeated("args.n + ", 10) + "args.a.n + args.a.b.n + args.a.b.c.d.e.n", deep) ==
        "13");

  const std::string huge = R"({"first":1,"big":)" + long_string(5 * mebibyte) + R"(,"last":2})";
  CHECK(outcome("has(args.big) ? args.first : 0", huge) == "1");
  CHECK(is_over_cost(outcome("args.last", huge)));

  int requests = 0;
  const auto thrice = expression::Expression::parse("a + a + a + (true ? 0 : b)");
  const auto sum = std::get<expression::Expression>(thrice).evaluate([&](std::string_view) {
    ++requests;
    return std::string_view("2");
  });
  CHECK(std::get<text::JsonText>(sum).view() == "6");
  CHECK(requests == 1);
}

TEST_CASE("F1: long lists and maps can be returned and indexed in a macro") {
  const std::string lines = "[" + repeated(R"({"n":123},)", 99'999) + R"({"n":7}])";
  const std::string args = R"({"lines":)" + lines + "}";
  CHECK((outcome("args.lines", args) == lines));
  CHECK(outcome("args.lines[size(args.lines) - 1].n", args) == "7");

  CHECK(outcome("args.all(x, args[19999] == x)", zeros_list(20'000)) == "true");
  std::string map = "{";
  for (int key = 0; key < 10'000; ++key) map.append("\"k" + std::to_string(key)).append("\":1,");
  map.back() = '}';
  CHECK(outcome("args.all(k, args[k] == 1) && args == args && !has(args.k)", map) == "true");
}

TEST_CASE("F1: the cost is the bytes read and built plus 16 for each operation and iteration") {
  // Reading the string with its quotes, one operation, counting, and seven digits.
  constexpr std::size_t longest = (expression::cost_max - 2 - 16 - 7) / 2;
  CHECK(outcome("size(args)", long_string(longest)) == std::to_string(longest));
  CHECK(is_over_cost(outcome("size(args)", long_string(longest + 1))));

  // Each item costs two bytes and an iteration.
  constexpr std::size_t most = (expression::cost_max - 1 - 16 - 4) / 18;
  CHECK(outcome("args.all(x, true)", zeros_list(most)) == "true");
  CHECK(is_over_cost(outcome("args.all(x, true)", zeros_list(most + 1))));
}

TEST_CASE("F1: every kind of work ends at the cost limit and no operator discards that error") {
  const std::string args = R"({"l":)" + zeros_list(1000) + R"(,"s":)" + long_string(100'000) + "}";
  const std::string doubled = "[0]" + repeated(".map(x, [x, x])", 60);
  const std::vector<std::string> sources{
      "args.l.all(x, args.l.all(y, true)) || true",
      "args.l.exists(x, args.l.exists(y, args.missing))",
      "size(['ab']" + repeated(".map(x, x + x)", 60) + ")",
      "size([[0]]" + repeated(".map(x, x + x)", 60) + ")",
      "[args.s]" + repeated(".map(x, [x, x])", 60),
      doubled + " == " + doubled,
      "args.l.map(x, args)",
      "args.l.exists(x, 1 in args.l)",
      "args.l.all(x, args.s == args.s)",
      "args.l.all(x, args.s <= args.s)",
      "args.l.all(x, args.s.startsWith(args.s))",
      "args.l.all(x, args.s.endsWith(args.s))",
      "args.l.exists(x, args.s.contains('b'))",
      "args.l.exists(x, args.s in args)",
      "args.l.exists(x, int(args.s) == 0)",
      "args.l.exists(x, url_host(args.s) == '')",
      "args.l.exists(x, url_encode(args.s) == '')",
      "args.l.exists(x, url_path(args.s) == '')",
      "args.l.exists(x, html_escape(args.s) == '')",
      "args.l.exists(x, format_time('', args.s) == '')",
      "args.l.join(args.s) == ''",
      "args.s.matches('(a|b)*a(a|b){500}c')",
      "'a'.matches(args.s)",
      "lists.range(size(args.l) * 9007199254740992)",
      "args.s.repeat(9223372036854775807 + 0)",
      "size(args.l.repeat(1000))",
      "size(args.s.replace('', args.s))",
      "size('%s'.format([" + doubled + "]))",
      "size(" + doubled + ".flatten(99))",
      "args.l.exists(x, timestamp(0).getHours('No/Zone' + string(x)) == 0)",
  };
  for (const std::string& source : sources) {
    CAPTURE(source);
    CHECK(is_over_cost(outcome(source, args)));
  }
  CHECK(outcome("args.l.all(x, 'a'.matches('a' + '+'))", args) == "true");
}

TEST_CASE("G6: each call of a function is charged for the size of its data") {
  const std::string args = R"({"l":)" + zeros_list(100) + R"(,"s":)" + long_string(1000) + "}";
  const auto cost_of = [&args](const std::string& source) {
    const auto parsed = std::get<expression::Expression>(expression::Expression::parse(source));
    return parsed.evaluate_metered([&args](auto) { return std::string_view(args); }).cost;
  };
  for (const std::string call :
       {"args.s.charAt(999)",    "args.s.indexOf('b')",      "args.s.lastIndexOf('b')",
        "args.s.substring(999)", "args.s.upperAscii()",      "args.s.split('b')",
        "args.s.trim()",         "args.s.reverse()",         "args.s.format([])",
        "strings.quote(args.s)", "base64.encode(args.s)",    "base64.decode(args.s)",
        "sha256(args.s)",        "parse_json(args.s)",       "to_json(args.s)",
        "timestamp(args.s)",     "duration(args.s)",         "string(bytes(args.s))",
        "args.l.slice(0, 100)",  "args.l.chunk(1000)",       "args.l.reverse()",
        "args.l.sort()",         "args.l.sortBy(y, y)",      "sum(args.l)",
        "math.least(args.l)",    "merge(args.l.map(y, {}))", "args.l.transformMap(i, y, y)",
        "lists.range(100)",      "args.l.distinct()",        "args.l.flatten()",
        "args.s.repeat(1)"}) {
    CAPTURE(call);
    // The first call also pays for reading the variable.
    const std::string test = ".exists(x, " + call + " == null) || true";
    CHECK(cost_of("[1, 2]" + test) - cost_of("[1]" + test) >= 1000);
  }
}

TEST_CASE("F1: a deeply nested variable needs no deep recursion") {
  const std::string deep = repeated("[", 100'000) + repeated("]", 100'000);
  CHECK((outcome("args", deep) == deep));
  CHECK(is_over_cost(outcome("args == args", deep)));
  CHECK(outcome("args == args", repeated("[", 1000) + repeated("]", 1000)) == "true");
}

}  // namespace stepd::tests
