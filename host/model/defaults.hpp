#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace stepd::engine {

/// The release whose defaults a job or a step type was written for (A15). The meaning of a released
/// value never changes, and a later value includes the earlier ones.
enum class Defaults : std::uint8_t { unstated, release_1_4 };

/// Lists the values that a program may state, for error messages.
inline constexpr std::string_view known_defaults = R"("1.4")";

[[nodiscard]] constexpr std::optional<Defaults> parse_defaults(std::string_view text) {
  return text == "1.4" ? std::optional(Defaults::release_1_4) : std::nullopt;
}

/// Returns the value as a program states it, or an empty text.
[[nodiscard]] constexpr std::string_view name_of(Defaults defaults) {
  return defaults == Defaults::release_1_4 ? "1.4" : "";
}

}  // namespace stepd::engine
