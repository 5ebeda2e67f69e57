#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace stepd::linkage {

/// What a shared library tells the dynamic loader (System V gABI, chapter 5).
struct DynamicSection {
  std::string soname{};
  std::vector<std::string> needed{};
  std::string rpath{};
  std::optional<std::string> runpath{};
};

/// Accepts any bytes. Entries that are damaged or lie outside them are left out.
[[nodiscard]] DynamicSection read_dynamic_section(std::string_view bytes);

/// Splits a run path at its colons, into at most 256 entries.
[[nodiscard]] std::vector<std::string> run_path_entries(const std::string& run_path);

}  // namespace stepd::linkage
