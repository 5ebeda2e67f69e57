#pragma once

#include <cstddef>
#include <string>

namespace stepd::text {

/// Something in what was sent that cannot be accepted: what, where (a JSON pointer, RFC 6901) and
/// what to do.
struct Problem {
  std::string code{};     // "duplicate_step"
  std::string pointer{};  // "/steps/2/id"
  std::string message{};
  friend bool operator==(const Problem&, const Problem&) = default;
};

/// More of them help nobody, and a hostile job could hold a million.
inline constexpr std::size_t problems_max = 100;

}  // namespace stepd::text
