#include "base/cel/regex.hpp"

#include <re2/re2.h>

#include <algorithm>
#include <utility>

#include "base/cel/failure.hpp"

namespace stepd::expression {
namespace {

constexpr std::size_t regex_memory_max = std::size_t{1} << 20U;
/// Limits how many patterns, each with a cache of its own, one expression can hold.
constexpr std::size_t compile_cost = std::size_t{32} << 10U;
/// Three bytes such as \pL expand to hundreds of ranges before the size of the program is known.
constexpr std::size_t pattern_byte_cost = 512;
constexpr std::size_t instructions_per_cost = 8;

/// RE2 unrolls x{0,999} before it applies its memory limit.
std::size_t repetition_cost(std::string_view pattern) {
  constexpr std::size_t count_max = 1000;  // RE2's own limit
  constexpr std::size_t copy_cost = 64;
  std::size_t copies = 0;
  for (std::size_t brace = pattern.find('{'); brace != std::string_view::npos;
       brace = pattern.find('{', brace + 1)) {
    std::size_t count = 0;
    for (const char letter : pattern.substr(brace + 1)) {
      if (letter == ',') {
        copies += std::exchange(count, 0);
      } else if (letter >= '0' && letter <= '9') {
        count = std::min(count_max, count * 10 + static_cast<std::size_t>(letter - '0'));
      } else {
        break;
      }
    }
    copies += count;
  }
  return copies * copy_cost;
}

}  // namespace

Regex::Regex(std::string_view pattern, Budget& budget) {
  budget.charge(compile_cost + pattern.size() * pattern_byte_cost);
  budget.charge(repetition_cost(pattern));
  re2::RE2::Options options;
  options.set_max_mem(regex_memory_max);
  options.set_never_capture(true);
  options.set_log_errors(false);
  compiled_ =
      std::make_unique<const re2::RE2>(re2::StringPiece(pattern.data(), pattern.size()), options);
  if (is_valid()) {
    budget.charge(static_cast<std::size_t>(compiled_->ProgramSize()) * operation_cost);
  } else if (compiled_->error_code() == re2::RE2::ErrorPatternTooLarge) {
    budget.charge(regex_memory_max);
  }
}

Regex::~Regex() = default;

bool Regex::is_valid() const { return compiled_->ok(); }

std::string Regex::fault() const {
  if (compiled_->error_code() == re2::RE2::ErrorPatternTooLarge) {
    return "it is too large; use smaller repetition counts";
  }
  return excerpt(compiled_->error()) +
         "; use RE2 syntax, which has no look-around or back-references";
}

std::size_t Regex::match_cost(std::string_view text) const {
  const auto instructions = static_cast<std::size_t>(compiled_->ProgramSize());
  return (text.size() + 1) * (1 + instructions / instructions_per_cost);
}

bool Regex::is_found_in(std::string_view text) const {
  return re2::RE2::PartialMatch(re2::StringPiece(text.data(), text.size()), *compiled_);
}

}  // namespace stepd::expression
