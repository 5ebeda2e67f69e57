#include "tests/expression/conformance.hpp"

#include <catch2/catch.hpp>
#include <filesystem>
#include <fstream>
#include <sstream>

namespace stepd::tests {
namespace {

/// Bytes, dyn() and undeclared functions are all that these vectors use outside the subset.
bool is_outside_subset(const std::string& source) {
  const auto has = [&](const char* part) { return source.find(part) != std::string::npos; };
  return source.starts_with("b'") || source.starts_with("b\"") || has("(b'") || has(":b'") ||
         has("dyn(") || has("f_unknown(");
}

}  // namespace

// Hidden from test discovery: unit_tests.cmake registers it, so that ctest can skip it.
TEST_CASE("F1: the conformance vectors of CEL pass or are refused", "[.conformance]") {
  const std::filesystem::path folder = STEPD_SOURCE_FOLDER "/../shared/data/cel";
  if (!std::filesystem::exists(folder)) {
    WARN("skipped: the conformance vectors are missing");
    return;
  }
  const auto [file, answered_count, refused_count] = GENERATE(table<const char*, int, int>({
      {"basic", 38, 5},
      {"fields", 46, 14},
      {"integer_math", 64, 0},
      {"lists", 21, 18},
      {"logic", 30, 0},
      {"macros", 44, 0},
      {"string", 45, 6},
  }));
  std::ostringstream content;
  content << std::ifstream(folder / (std::string(file) + ".textproto")).rdbuf();
  const ProtoField vectors = parse_text_proto(content.str());

  int answered = 0;
  int refused = 0;
  for (const ProtoField& section : vectors.fields) {
    for (const ProtoField& test : section.fields) {
      if (test.name != "test") continue;
      const std::string& source = test.at("expr").scalar;
      CAPTURE(file, source);
      const std::optional<std::string> result = actual_result(test);
      CHECK(result.value_or("refused") ==
            (is_outside_subset(source) ? "refused" : stated_result(test)));
      ++(result ? answered : refused);
    }
  }
  CAPTURE(file);
  CHECK(answered == answered_count);
  CHECK(refused == refused_count);
}

}  // namespace stepd::tests
