#include <catch2/catch.hpp>
#include <vector>

#include "tests/expression/outcome.hpp"

namespace stepd::tests {
namespace {

constexpr std::string_view order_args = R"( {
  "total": 120, "name": "Zo\u00eb\n", "none": null, "price": 12.50, "caf\u00e9": true,
  "lines": [ {"sku": "a", "n": 1}, {"sku": "b", "n": 2, "gift wrap": {}} ],
  "secret": {"$secret": "key"} } )";

void check_results(const std::vector<OutcomeRow>& rows, std::string_view args = order_args) {
  for (const auto& [source, expected] : rows) {
    CAPTURE(source);
    if (expected.starts_with("error")) {
      CHECK_THAT(outcome(source, args), Catch::StartsWith(expected));
    } else {
      CHECK(outcome(source, args) == expected);
    }
  }
}

}  // namespace

TEST_CASE("F1: operators and macros work on variables") {
  check_results({
      {"args.total > 100 && args.lines[1].sku == 'b' // comment", "true"},
      {"1 + 2 * 3 - -4 % 3 < 9 == !false ? .5 : 0x10", "0.5"},
      {"[args.name == 'Zoë\\n', size(args.name), args['café']]", "[true,4,true]"},
      {R"(['\101\x42\u00e9\U0001F431', r'\d', '''a'b'''])", R"(["ABé🐱","\\d","a'b"])"},
      {"[has(args.none), has(args.no), 'total' in args, 1 in args]", "[true,false,true,false]"},
      {"args.lines[0] == {'n': 1.0, 'sku': 'a'}", "true"},
      {"[args.lines[0] == {'n': 1, 'x': 'a'}, [[1]] == [[2]], 1 == '1']", "[false,false,false]"},
      {"args.lines.map(l, l.n > 1, l.sku) + args.lines[0].map(k, k)", R"(["b","sku","n"])"},
      {"args.lines.filter(l, l.n == 1)", R"([{"sku":"a","n":1}])"},
      {"[1, 2].map(x, [10].map(y, [x].map(x, x + y)[0] + x))", "[[12],[14]]"},
      {"[args.lines[1u].n, args.lines[0.0].n]", "[2,1]"},
      {"['a' < 'b', 'é' > 'z', false < true, 2u >= 2.0]", "[true,true,true,true]"},
      {"args.secret", R"({"$secret":"key"})"},
      {"[args.no || true, args.no && false, false || 1 || true]", "[true,false,true]"},
      {"args.lines.exists(l, l['gift wrap'] == {})", "true"},
      {"args.lines.all(l, l['gift wrap'] != {})", "false"},
  });
}

TEST_CASE("F1: an evaluation error names the path and the value") {
  check_results({
      {"args.totl", R"(error: args has no field "totl"; did you mean "total"?)"},
      {"args.lines.map(l, l.price)",
       R"(error: args.lines[0] has no field "price" (it has "sku", "n"); test an optional field)"},
      {"args.lines[1]['gift wrap'].x", R"(error: args.lines[1]["gift wrap"] has no field "x";)"},
      {"{1: 2}[3]", "error: {1: 2} has no key equal to the int 3"},
      {"has(args.a.b)", R"(error: args has no field "a")"},
      {"item.sku", "error: item: there is no such variable here"},
      {"args.none.x", "error: args.none.x: only a map has fields, not null"},
      {"has(args.lines.x)", "error: has(args.lines.x): only a map has fields, not the list args."},
      {"args.lines[2]", "error: args.lines[2]: index 2 is out of range for a list of size 2"},
      {"[1][-1]", "error: [1][-1]: index -1 is out of range"},
      {"[1][0.5]", "error: [1][0.5]: a list index must be a whole number, not the double 0.5"},
      {"'ab'[0]", "error: 'ab'[0]: only a list or a map can be indexed"},
      {"true && (args.total > '9')",
       R"(error: args.total > '9': cannot compare the int 120 with the string "9"; convert)"},
      {"args.price * 2", "error: args.price * 2: cannot calculate with the double 12.50 and the"},
      {"1 + 'a'", R"(error: 1 + 'a': cannot add the int 1 and the string "a")"},
      {"1.5 % 1.0", "error: 1.5 % 1.0: % needs integers"},
      {"(args.total + 1) / 0", "error: (args.total + 1) / 0: cannot divide the int 121 by zero"},
      {"args.total ? 1 : 2", "error: args.total: expected true or false, found the int 120"},
      {"args.a || args.b || false", R"(error: args has no field "a")"},
      {"args.total.all(x, true)", "error: args.total: expected a list or a map, found the int"},
      {"'a' in 'abc'", "error: 'a' in 'abc': `in` needs a list or a map"},
      {"{'a': 1, 'a': 2}", R"(error: {'a': 1, 'a': 2}: the string "a" is a key twice)"},
      {"[1.0 / 0.0]", "error: the result has the double Infinity, which JSON cannot hold"},
      {"0.0 / 0.0", "error: the result has the double NaN"},
      {"{1: 'a', '1': 'b'}", "error: the result has the int 1 as a key"},
      {"[0]" + repeated(".map(x, [[[[x]]]])", 25), "error: the result nests more than 100 lists"},
  });
}

TEST_CASE("F1: whole numbers are never rounded") {
  check_results(
      {
          {"args.odd + 2", "9007199254740995"},
          {"[args.odd == 9007199254740992.0, args.odd > 9007199254740992.0]", "[false,true]"},
          {"[args.top - 1u, args.top > -1]", "[18446744073709551614,true]"},
          {"args.top + 1u", "error: args.top + 1u: integer overflow with the uint 1844674407370"},
          {"[args.one / 2.0, args.one == 1, args.one + 1.0, args.one]", "[0.5,true,2.0,1.0]"},
          {"args.odd_decimal - 1", "9007199254740992"},
          {"args.power / 1e30", "1.0"},
          {"[args.huge, string(args.huge)]", R"([18446744073709551617,"18446744073709551617"])"},
          {"[double(args.huge), args.huge == null]", "[1.8446744073709552e+19,false]"},
          {"args.huge > 0", "error: args.huge > 0: cannot compare the number 18446744073709551617"},
          {"[args.huge] == [1]", "error: [args.huge] == [1]: cannot compare"},
          {"args.huge_decimal + 1.0", "error: args.huge_decimal + 1.0: cannot add the number"},
          {"{'a': args.long}", R"({"a":0.10000000000000000001})"},
          {"[double(args.long), string(args.long)]", R"([0.1,"0.10000000000000000001"])"},
      },
      R"({"odd": 9007199254740993, "top": 18446744073709551615, "one": 1.0, "power": 1e30,
          "odd_decimal": 9007199254740993.0, "huge": 18446744073709551617,
          "huge_decimal": 18446744073709551617.0, "long": 0.10000000000000000001})");
}

TEST_CASE("F1: conversions check their range") {
  check_results({
      {"[int(-7.9), int('+12'), int(3u), uint(1.9), uint('3')]", "[-7,12,3,1,3]"},
      {"[double(2), double('-1.5e1'), double('1e-999')]", "[2.0,-15.0,0.0]"},
      {"[string(2.0), string(1u), string(-1.0 / 0.0)]", R"(["2","1","-Infinity"])"},
      {"int(9223372036854775808u)", "error: int(9223372036854775808u): the uint 92233720368547"},
      {"int(0.0 / 0.0)", "error: int(0.0 / 0.0): the double NaN is out of range for an int"},
      {"uint(-1)", "error: uint(-1): the int -1 is out of range for a uint"},
      {"int('1.5')", R"(error: int('1.5'): cannot convert the string "1.5" to an int)"},
      {"int(true)", "error: int(true): cannot convert the bool true to an int"},
      {"double('1e999')", "error: double('1e999'): cannot convert"},
      {"double('')", "error: double(''): cannot convert"},
  });
}

TEST_CASE("F1: the string and URL functions give their documented results") {
  check_results({
      {"url_encode('a b/é+~-._?&=%')", R"("a%20b%2F%C3%A9%2B~-._%3F%26%3D%25")"},
      {"url_encode(-12)", R"("-12")"},
      {"url_encode(null)", "error: url_encode(null): cannot convert null"},
      {"url_host('HTTPS://u:p@Example.COM:8443/a@b?c#d')", R"("example.com")"},
      {"[url_host('a://b?x@y'), url_host('http://[2001:DB8::1]:80')]", R"(["b","2001:db8::1"])"},
      {"[join(['a', 1, true], ', '), ['a', 'b'].join(), [].join('-')]",
       R"(["a, 1, true","ab",""])"},
      {"join('a', '')", R"(error: join('a', ''): expected a list, found the string "a")"},
      {"[1].join(2)", "error: [1].join(2): expected a string as the separator"},
      {"args.lines.join()", "error: args.lines.join(): cannot convert the map args.lines[0]"},
      {"['^Z', 'x'].map(p, matches(args.name, p))", "[true,false]"},
      {"'a'.matches('(' + '')", R"(error: 'a'.matches('(' + ''): the string "(" is not a valid)"},
      {"1.contains('1')", "error: 1.contains('1'): expected two strings, found the int 1"},
      {"size(1)", "error: size(1): expected a string, list or map"},
  });
  for (const char* url :
       {R"("example.com/a")", R"("/a?u=http://b")", R"("http:///a")", "1", R"("http://a:b")",
        R"("http://[::1")", R"("http://a b")", R"("http://a\\@b")"}) {
    CHECK_THAT(outcome("url_host(args)", url), Catch::Contains("expected a URL such as"));
  }
}

TEST_CASE("F1: format_time formats a time at its own offset") {
  check_results({
      {"format_time('2027-01-01T00:30:05.25+05:45', '%F %T %z %:z %s 100%%')",
       R"("2027-01-01 00:30:05 +0545 +05:45 1798742705 100%")"},
      {"format_time('2016-12-31t23:59:60-00:30', '%T%z')", R"("23:59:60-0030")"},
      {"format_time('0001-02-03 04:05:06z', '%F')", R"("0001-02-03")"},
      {"format_time('2027-01-01T00:00:00Z', '%' + '')", "error: format_time("},
  });
  const auto formatted = [](const std::string& time) {
    return outcome("format_time(args, '%F')", '"' + time + '"');
  };
  CHECK_THAT(formatted("2027-02-29T00:00:00Z"), Catch::Contains("a day that does not exist"));
  CHECK_THAT(formatted("2027-01-01T24:00:00Z"), Catch::Contains("time of day that does not"));
  CHECK_THAT(formatted("2027-01-01T00:00:00"), Catch::Contains("has no time zone"));
  CHECK_THAT(formatted("2027-01-01T00:00:00.Z"), Catch::Contains("is not a time"));
  CHECK_THAT(formatted("2027-01-01T00:00:00+24:00"), Catch::Contains("zone that cannot be read"));
  CHECK_THAT(formatted("2027-01-01"), Catch::Contains("a date without a time"));
}

}  // namespace stepd::tests
