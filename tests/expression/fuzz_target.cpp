#include "tests/expression/fuzz_target.hpp"

#include <cstdlib>
#include <iostream>

#include "base/encoding/utf8.hpp"
#include "base/json/json_check.hpp"
#include "base/json/json_cursor.hpp"
#include "tests/expression/outcome.hpp"

namespace stepd::tests {
namespace {

constexpr std::size_t fuzz_depth_max = 1000;
constexpr std::string_view fuzz_args = R"({"n": 7, "u": 18446744073709551615, "d": 1.50,
  "big": 99999999999999999999, "s": "h\u00e9\n", "t": "2027-01-01T00:30:05+05:45",
  "url": "https://example.com/a", "l": [1, "a", [], {"k": null}], "m": {"a": {"b": true}}})";

bool is_sound(const ParseResult& parsed, std::string_view source, std::string_view args) {
  const std::string result = outcome_of(parsed, args);
  if (text::utf8_prefix(result) != result.size()) return false;
  if (const auto* error = std::get_if<expression::SyntaxError>(&parsed)) {
    return error->offset <= source.size() && !error->message.empty();
  }
  constexpr std::size_t message_bytes_max = 8192;
  if (result.starts_with("error: ")) return result.size() < message_bytes_max;
  return !text::find_syntax_fault(result, 2 * fuzz_depth_max) &&
         text::without_blanks(result) == result;
}

}  // namespace
}  // namespace stepd::tests

// NOLINTNEXTLINE(readability-identifier-naming)
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace stepd;
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  const std::string_view source = input.substr(0, input.find('\0'));
  std::string_view args = input.substr(std::min(source.size() + 1, size));
  if (args.empty() || text::find_syntax_fault(args, tests::fuzz_depth_max)) args = tests::fuzz_args;

  if (!tests::is_sound(expression::Expression::parse(source), source, args) ||
      !tests::is_sound(expression::Expression::parse_text(source), source, args)) {
    std::cerr << "unsound outcome for " << text::in_quotes(input) << '\n';
    std::abort();
  }
  return 0;
}
