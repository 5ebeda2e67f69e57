#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/json/json_text.hpp"

namespace stepd::text {

/// Puts "[secret]" where a text has one of some secrets, as it is or with backslash or percent
/// escapes. What was made of a secret otherwise, its Base64 say, is not found.
class Blotter {
 public:
  /// A shorter secret is passed over: it stands in too many texts by chance.
  static constexpr std::size_t shortest = 8;

  void add(std::string_view secret);

  [[nodiscard]] std::string blotted(std::string text) const;
  /// Of valid JSON, which stays so: a number that holds a secret becomes a text.
  [[nodiscard]] JsonText blotted(const JsonText& json) const;

 private:
  std::vector<std::string> forms_;  // the longest first, for one may hold another
};

}  // namespace stepd::text
