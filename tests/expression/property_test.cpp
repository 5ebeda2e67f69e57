#include <array>
#include <catch2/catch.hpp>
#include <ctime>
#include <limits>
#include <vector>

#include "base/json/json_cursor.hpp"
#include "tests/expression/fuzz_target.hpp"
#include "tests/expression/outcome.hpp"
#include "tests/support/chance.hpp"

namespace stepd::tests {
namespace {

__extension__ using Wide = __int128;

std::string one_of(Chance& chance, std::initializer_list<const char*> choices) {
  return std::data(choices)[chance.below(choices.size())];
}

// clang-format off
constexpr std::array leaves{
    "0", "-1", "9223372036854775807", "2u", "1.5", "1e308", "true", "false", "null", "'é'", "'%F'",
    "x", "args", "args.n", "args.u", "args.d", "args.big", "args.s", "args.t", "args.url", "args.l",
    "args.m", "b'\\xff'", "'%s'", "timestamp(args.t)", "duration('-2562047h')",
};
constexpr std::array forms{
    "(@ + @)", "(@ - @)", "(@ * @)", "(@ / @)", "(@ % @)", "(@ == @)", "(@ < @)", "(@ in @)",
    "(@ && @)", "(@ || @)", "(@ ? @ : @)", "!(@)", "-(@)", "[@, @]", "{@: @}", "(@)[@]", "(@).a",
    "has((@).a)", "size(@)", "int(@)", "uint(@)", "double(@)", "string(@)", "(@).contains(@)",
    "(@).matches(@)", "join(@, @)", "url_host(@)", "url_encode(@)", "format_time(@, @)",
    "(@).map(x, @)", "(@).all(x, @)", "(@).filter(x, @)", "args.l.exists_one(x, @)",
    "timestamp(dyn(@))", "duration(dyn(@))", "(@).getHours(dyn(@))", "format_time(@, '%c', dyn(@))",
    "(@).charAt(@)", "(@).lastIndexOf(@, @)", "(@).substring(@, @)", "(@).replace(@, @)",
    "(@).split(@, @)", "(@).trim()", "(@).format([@])", "(@).reverse()", "(@).repeat(dyn(@))",
    "(@).slice(@, @)", "(@).chunk(@)", "(@).flatten(@)", "[@, @, @].distinct()", "[@, @].sort()",
    "(@).sortBy(x, @)", "sum([@, @])", "merge(@, @)", "to_map([@], [@])",
    "(@).transformMapEntry(i, x, {@: @})", "cel.bind(x, @, @)", "math.least(@, @)", "math.abs(@)",
    "math.bitShiftLeft(@, @)", "bytes(@)", "base64.decode(@)", "parse_json(@)", "to_json(@)",
    "sha256(@)",
};
// clang-format on

/// A source that follows the grammar, over the variables of the fuzz target.
std::string random_source(Chance& chance, int depth) {
  if (depth == 0) return leaves[chance.below(leaves.size())];
  const std::string form = forms[chance.below(forms.size())];
  std::string source;
  for (const char letter : form) {
    source += letter == '@' ? random_source(chance, chance.coin() ? depth - 1 : 0)
                            : std::string(1, letter);
  }
  return source;
}

std::string mutated(Chance& chance, std::string source) {
  const std::size_t place = chance.below(source.size());
  switch (chance.below(4)) {
    case 0:
      return source.substr(0, place);
    case 1:
      return source.erase(place, 1 + chance.below(3));
    case 2:
      source[place] = static_cast<char>(chance.bits());
      return source;
    default:
      return source.insert(place, one_of(chance, {"'", "\"\"\"", "\\", "\\u", "r'", "`", "${", "}",
                                                  "$${", "//", "0x", "e", ".", ",", "(", "\n"}));
  }
}

void fuzz(const std::string& input) {
  LLVMFuzzerTestOneInput(reinterpret_cast<const std::uint8_t*>(input.data()), input.size());
}

template <typename Integer>
Integer random_integer(Chance& chance) {
  using Limits = std::numeric_limits<Integer>;
  const auto near = static_cast<Integer>(chance.below(3));
  if (chance.below(4) == 0) return chance.coin() ? Limits::max() - near : Limits::min() + near;
  return static_cast<Integer>(chance.coin() ? chance.number() : 0 - chance.number());
}

template <typename Integer>
void check_arithmetic(Chance& chance, const std::string& conversion) {
  const auto left = random_integer<Integer>(chance);
  const auto right = random_integer<Integer>(chance);
  const std::string args = "[" + std::to_string(left) + "," + std::to_string(right) + "]";
  const auto check = [&](const char* symbol, bool is_defined, Wide exact) {
    const std::string result =
        outcome(conversion + "(args[0])" + symbol + conversion + "(args[1])", args);
    const bool fits = is_defined && exact == static_cast<Integer>(exact);
    CAPTURE(args, symbol);
    REQUIRE_THAT(
        result + ";",
        Catch::StartsWith(fits ? std::to_string(static_cast<Integer>(exact)) + ";" : "error: "));
  };
  Wide product = 0;
  const bool has_product = !__builtin_mul_overflow(Wide{left}, Wide{right}, &product);
  const Wide quotient = right == 0 ? 0 : Wide{left} / right;
  const bool has_quotient = right != 0 && quotient == static_cast<Integer>(quotient);
  check("+", true, Wide{left} + right);
  check("-", true, Wide{left} - right);
  check("*", has_product, product);
  check("/", has_quotient, quotient);
  check("%", has_quotient, left - quotient * right);
}

std::string random_json(Chance& chance, int depth) {
  const std::string blank = one_of(chance, {"", "", " ", "\n\t"});
  if (depth == 0 || chance.below(4) == 0) {
    return blank + (chance.coin() ? std::to_string(chance.number()) +
                                        one_of(chance, {"", ".0", ".250", "E+2", "e-30"})
                                  : one_of(chance, {"null", "true", "false", "-0", R"("")",
                                                    R"("] ,}")", R"("\"\\")", R"("\u00e9\/")"}));
  }
  const bool is_map = chance.coin();
  std::string json = blank + (is_map ? "{" : "[");
  for (std::uint64_t left = chance.below(depth == 1 ? 24 : 4); left > 0; --left) {
    if (is_map) json.append(blank).append("\"k" + std::to_string(left)).append("\" :");
    json.append(random_json(chance, depth - 1)).append(blank).append(left > 1 ? "," : "");
  }
  return json + (is_map ? "}" : "]");
}

/// An expression that reads each scalar of the JSON at `path` and builds the same value again.
std::string rebuilding(text::JsonCursor& cursor, const std::string& path) {
  const bool is_map = cursor.kind() == text::JsonCursor::Kind::object;
  if (!is_map && cursor.kind() != text::JsonCursor::Kind::array) {
    cursor.take();
    return path;
  }
  std::string source = is_map ? "{" : "[";
  cursor.open();
  for (int position = 0; cursor.more(); ++position) {
    const std::string key = is_map ? std::string(cursor.key()) : std::to_string(position);
    if (is_map) source.append(key).append(":");
    source.append(rebuilding(cursor, std::string(path).append("[").append(key).append("]")));
    source.append(",");
  }
  return source + (is_map ? "}" : "]");
}

}  // namespace

TEST_CASE("F1: random and mutated sources give valid JSON or an error") {
  Chance chance(1);
  int results = 0;
  for (int round = 0; round < 2000; ++round) {
    const std::string source = random_source(chance, 1 + round % 4);
    const std::string result = outcome(source, R"({"l": [1], "m": {}, "n": 1, "s": ""})");
    CAPTURE(source);
    REQUIRE_THAT(result, !Catch::StartsWith("refused"));
    if (!result.starts_with("error")) ++results;
    fuzz(source);
    fuzz(mutated(chance, source));
    fuzz(mutated(chance, "a${" + source + "}b"));
  }
  CHECK(results > 100);
}

TEST_CASE("F1: integer arithmetic is exact or an error") {
  Chance chance(2);
  for (int round = 0; round < 500; ++round) {
    check_arithmetic<std::int64_t>(chance, "int");
    check_arithmetic<std::uint64_t>(chance, "uint");
  }
}

TEST_CASE("F1: JSON passes through whole and in parts with every digit") {
  Chance chance(3);
  for (int round = 0; round < 300; ++round) {
    const std::string json = random_json(chance, 2);
    const std::string dense = text::without_blanks(json);
    text::JsonCursor cursor(json);
    CAPTURE(json);
    REQUIRE(outcome("args", json) == dense);
    REQUIRE(outcome(rebuilding(cursor, "args"), json) == dense);
  }
}

TEST_CASE("F1: format_time agrees with strftime") {
  constexpr const char* pattern =
      "%a %A %b %B %c %C %d %D %e %F %g %G %h %H %I %j %m %M %n %p %r %R %S %t %T %u %U %V %w %W "
      "%x %X %y %Y %z %%";
  const ParseResult parsed =
      expression::Expression::parse("format_time(args, '" + std::string(pattern) + "')");
  Chance chance(4);
  for (int round = 0; round < 1000; ++round) {
    // Half of the times are near New Year, where week numbers are hardest.
    constexpr std::uint64_t year = 31'556'952;
    const auto seconds = static_cast<std::time_t>(chance.below(400) * year + year - 500'000 +
                                                  chance.below(chance.coin() ? year : 1'000'000));
    std::tm fields{};
    gmtime_r(&seconds, &fields);
    const auto formatted = [&](const char* format) {
      std::array<char, 256> buffer{};
      return std::string(buffer.data(),
                         std::strftime(buffer.data(), buffer.size(), format, &fields));
    };
    REQUIRE(outcome_of(parsed, formatted(R"("%FT%TZ")")) == text::in_quotes(formatted(pattern)));
  }
}

}  // namespace stepd::tests
