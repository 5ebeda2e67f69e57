#pragma once

#include <cstdint>
#include <string_view>

/// What the previous release can read. `stepd --downgrade` returns a store to this (D17).
namespace stepd::engine::previous_release {

inline constexpr std::string_view name = "1.4";

inline constexpr std::uint64_t definition_format = 22;
inline constexpr std::uint64_t entries_format = 20;
inline constexpr std::uint64_t checkpoint_format = 5;
inline constexpr int sqlite_schema = 26;
inline constexpr std::uint32_t postgres_schema = 13;
inline constexpr std::uint32_t abi_minor = 7;

}  // namespace stepd::engine::previous_release
