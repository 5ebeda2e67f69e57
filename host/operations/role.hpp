#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <string_view>

namespace stepd::operations {

/// Each may do all that those before it may (X6). `work` is outside that order: it comes before
/// every role that opens another route, and its own route accepts no later role (U1).
enum class Role : std::uint8_t { none, work, observe, read, submit, operate, administer };

inline constexpr std::array<std::string_view, 7> role_names{
    "none", "work", "observe", "read", "submit", "operate", "administer"};

[[nodiscard]] constexpr std::string_view name_of(Role role) {
  return role_names.at(static_cast<std::size_t>(role));
}

[[nodiscard]] constexpr std::optional<Role> parse_role(std::string_view name) {
  const auto* const found = std::ranges::find(role_names, name);
  if (found == role_names.end()) return std::nullopt;
  return static_cast<Role>(found - role_names.begin());
}

}  // namespace stepd::operations
