#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>

namespace boost::json {
class value;
}
namespace re2 {
class RE2;
}

namespace stepd::text {

/// The patterns of one schema, compiled once for the many checks that follow. RE2 looks at each
/// letter of a text a bounded number of times, whatever the pattern, and in bounded memory; so it
/// knows no look-around and no back-references. Several threads may ask at once.
class Patterns {
 public:
  Patterns() = default;
  explicit Patterns(const boost::json::value& schema);

  /// Whether the pattern, one of this schema, is found anywhere in the text, which is UTF-8. One
  /// that cannot be compiled is found nowhere.
  [[nodiscard]] bool is_found(std::string_view pattern, std::string_view text) const;

 private:
  void add(const boost::json::value& schema);

  std::map<std::string, std::shared_ptr<const re2::RE2>, std::less<>> compiled_;  // never changes
};

/// Why a pattern cannot be compiled, and what to do; empty: it can.
[[nodiscard]] std::string pattern_fault(std::string_view pattern);

}  // namespace stepd::text
