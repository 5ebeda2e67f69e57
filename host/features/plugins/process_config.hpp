#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

/// The tables [process] and [process.ID]: what the process of a plugin may use and reach.
namespace stepd::daemon {

inline constexpr std::string_view size_form = "a size with a unit, such as 512MB or 2GB";
/// Returns bytes. The units are powers of 1024, as in the workers' `--memory-max`.
[[nodiscard]] std::optional<std::uint64_t> parse_size(std::string_view size);

}  // namespace stepd::daemon
