#include <array>
#include <catch2/catch.hpp>
#include <ctime>

#include "base/cel/secret_text.hpp"
#include "base/json/json_cursor.hpp"
#include "base/time/span.hpp"
#include "tests/expression/outcome.hpp"
#include "tests/support/chance.hpp"

namespace stepd::tests {
namespace {

using expression::Expression;

std::string random_text(Chance& chance, std::initializer_list<const char*> parts) {
  std::string text;
  for (std::uint64_t left = chance.below(9); left != 0; --left) {
    text += std::data(parts)[chance.below(parts.size())];
  }
  return text;
}

/// Each law must hold for the arguments of 200 seeds.
void check_laws(std::initializer_list<const char*> laws, std::string (*arguments)(Chance&)) {
  for (const char* law : laws) {
    const ParseResult parsed = Expression::parse(law);
    for (std::uint64_t seed = 0; seed < 200; ++seed) {
      Chance chance(seed);
      const std::string args = arguments(chance);
      CAPTURE(law, seed, args);
      REQUIRE(outcome_of(parsed, args) == "true");
    }
  }
}

}  // namespace

TEST_CASE("G5: the fields of random timestamps are those of the C library") {
  for (std::uint64_t seed = 0; seed < 300; ++seed) {
    Chance chance(seed);
    const auto second = static_cast<std::time_t>(chance.below(315'500'000'000)) - 62'135'000'000;
    const std::time_t local = second - 12'600;
    std::tm fields{};
    gmtime_r(&local, &fields);
    std::string expected;
    for (const int field : {fields.tm_year + 1900, fields.tm_mon, fields.tm_mday, fields.tm_yday,
                            fields.tm_wday, fields.tm_hour, fields.tm_min, fields.tm_sec}) {
      expected.append(expected.empty() ? "[" : ",").append(std::to_string(field));
    }
    CAPTURE(seed, second);
    REQUIRE(outcome("cel.bind(t, timestamp(args), cel.bind(z, '-03:30', [t.getFullYear(z), "
                    "t.getMonth(z), t.getDate(z), t.getDayOfYear(z), t.getDayOfWeek(z), "
                    "t.getHours(z), t.getMinutes(z), t.getSeconds(z)]))",
                    std::to_string(second)) == expected + "]");
  }
}

TEST_CASE("G5: random times survive JSON and obey the laws of arithmetic") {
  check_laws(
      {"cel.bind(t, timestamp(args.t) + duration(args.d), timestamp(parse_json(to_json(t))) == t)",
       "cel.bind(d, duration(args.d), duration(parse_json(to_json(d))) == d)",
       "duration(string(duration(args.d))) == duration(args.d)",
       "timestamp(args.t) + duration(args.d) - timestamp(args.t) == duration(args.d)",
       "(timestamp(args.t) - duration(args.d) < timestamp(args.t)) == (duration(args.d) > "
       "duration('0'))",
       "timestamp(format_time(timestamp(args.t), '%FT%T%:z', 'Australia/Lord_Howe')) == "
       "timestamp(args.t)"},
      [](Chance& chance) {
        return R"({"t":)" + std::to_string(chance.below(4'000'000'000)) + R"(,"d":")" +
               (chance.coin() ? "-" : "") + std::to_string(chance.number() >> 1U) + R"(ns"})";
      });
  for (std::uint64_t seed = 0; seed < 200; ++seed) {
    Chance chance(seed);
    const std::chrono::milliseconds span(chance.below(100'000) * (chance.coin() ? 1 : 60'000));
    const std::string ours = text::in_quotes(text::to_text(span));
    REQUIRE(outcome("duration(args)", ours) == ours);
  }
}

TEST_CASE("G6: the functions on random strings agree with each other") {
  check_laws(
      {"args.s.split(args.p).join(args.p) == args.s",
       "args.p == '' || args.s.replace(args.p, '#') == args.s.split(args.p).join('#')",
       "args.s.reverse() == args.s.split('').reverse().join()",
       "lists.range(size(args.s) + 1).map(i, args.s.charAt(i)).join() == args.s",
       "lists.range(size(args.s)).all(i, args.s.substring(0, i) + args.s.substring(i) == args.s)",
       R"(cel.bind(at,
          lists.range(size(args.s) + 1).filter(i, args.s.substring(i).startsWith(args.p)),
          [args.s.indexOf(args.p), args.s.lastIndexOf(args.p)] ==
          (at == [] ? [-1, -1] : [math.least(at), math.greatest(at)])))",
       R"(args.s.contains(args.s.trim()) && !args.s.trim().matches('^[ \u3000]|[ \u3000]$'))",
       "string(base64.decode(base64.encode(args.s))) == args.s",
       "base64.decode(base64.encode(args.s).replace('=', '')) == bytes(args.s)",
       "parse_json(to_json(args)) == args && parse_json(strings.quote(args.s)) == args.s",
       "(sha256(args.s) == sha256(args.p)) == (args.s == args.p)"},
      [](Chance& chance) {
        const std::string whole = random_text(chance, {"a", "a", "é", "😀", " ", "\u3000", "\""});
        const std::array<const char*, 5> parts{"", "a", "aa", "é", "a😀"};
        return R"({"s":)" + text::in_quotes(whole) + R"(,"p":)" +
               text::in_quotes(parts[chance.below(parts.size())]) + "}";
      });
}

TEST_CASE("G6: the functions on random lists and maps agree with each other") {
  check_laws(
      {"args.l.chunk(args.n).flatten() == args.l",
       "args.l.chunk(args.n).all(i, c, c == args.l.slice(i * args.n, "
       "math.least((i + 1) * args.n, size(args.l))))",
       "cel.bind(s, args.l.sort(), s.all(i, x, i == 0 || s[i - 1] <= x) && sum(s) == sum(args.l))",
       "args.l.sortBy(x, -x) == args.l.sort().reverse() && args.l.sortBy(x, 0) == args.l",
       "args.l.distinct() == args.l.transformList(i, x, !(x in args.l.slice(0, i)), x)",
       "args.l.map(x, [x]).distinct().flatten() == args.l.distinct()",
       "sum(args.l.repeat(args.n)) == sum(args.l.map(x, double(x) * double(args.n)))",
       "to_map(lists.range(size(args.l)), args.l) == args.l.transformMap(i, x, x)",
       "merge(args.l.transformList(i, x, {int(x): i})).all(x, i, int(args.l[i]) == x && "
       "!args.l.slice(i + 1, size(args.l)).exists(y, int(y) == x))",
       "math.bitXor(math.bitOr(size(args.l), args.n), math.bitAnd(size(args.l), args.n)) == "
       "math.bitXor(math.bitNot(size(args.l)), math.bitNot(args.n))",
       "args.l.map(x, double(x)).all(x, math.floor(x) <= math.round(x) && math.round(x) <= "
       "math.ceil(x) && math.sign(x) * math.abs(x) == x)"},
      [](Chance& chance) {
        std::string items;
        for (std::uint64_t left = chance.below(chance.below(8) == 0 ? 40 : 8); left != 0; --left) {
          items += std::to_string(static_cast<int>(chance.below(30)) - 15);
          items.append(chance.below(4) == 0 ? ".5" : "").append(left == 1 ? "" : ",");
        }
        return R"({"l":[)" + items + R"(],"n":)" + std::to_string(1 + chance.below(4)) + "}";
      });
}

TEST_CASE("G6: no data in a text with secrets is ever taken for a secret") {
  const ParseResult parsed =
      Expression::parse_secret_text("${args[0]}${secret.a}${args[1]}${args[2]}${secret['b-c']}$${");
  CHECK(std::get<Expression>(parsed).secrets() == std::vector<std::string>{"a", "b-c"});
  CHECK(outcome_of(parsed, R"(["x","${secret.a}","$"])") ==
        R"("x${secret.a}$${secret.a}${'$'}${secret.b-c}$${")");
  for (std::uint64_t seed = 0; seed < 1000; ++seed) {
    Chance chance(seed);
    std::array<std::string, 5> texts;
    for (std::string& text : texts) {
      text = random_text(chance, {"$", "$", "{", "}", "secret.a", "${secret.a}", "${'$'}"});
    }
    const auto& [first, second, third, a, b] = texts;
    const std::string args = "[" + text::in_quotes(first) + "," + text::in_quotes(second) + "," +
                             text::in_quotes(third) + "]";
    const std::string recorded = text::unquoted(outcome_of(parsed, args));
    CAPTURE(seed, args, recorded);
    REQUIRE(expression::filled_text(recorded, {{"a", a}, {"b-c", b}}) ==
            std::string(first).append(a).append(second).append(third).append(b).append("${"));
  }
}

}  // namespace stepd::tests
