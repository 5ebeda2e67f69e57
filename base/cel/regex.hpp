#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>

#include "base/cel/budget.hpp"

namespace re2 {
class RE2;
}

namespace stepd::expression {

/// A compiled RE2 pattern. Several threads may match at once.
class Regex {
 public:
  /// Charges for the compilation.
  Regex(std::string_view pattern, Budget& budget);
  ~Regex();

  [[nodiscard]] bool is_valid() const;
  /// Why it is not valid, and the remedy.
  [[nodiscard]] std::string fault() const;

  /// RE2's worst case is proportional to the text times the program.
  [[nodiscard]] std::size_t match_cost(std::string_view text) const;
  [[nodiscard]] bool is_found_in(std::string_view text) const;

 private:
  std::unique_ptr<const re2::RE2> compiled_;
};

}  // namespace stepd::expression
