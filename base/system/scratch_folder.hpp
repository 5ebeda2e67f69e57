#pragma once

#include <filesystem>

namespace stepd::plugin {

/// Creates a private folder with a new name in `parent`, or else among the temporary files. Throws
/// std::system_error.
[[nodiscard]] std::filesystem::path make_scratch_folder(const std::filesystem::path& parent);

/// Deletes as much of a folder as it can, also from read-only subfolders. It follows no links.
void remove_scratch_folder(const std::filesystem::path& folder) noexcept;

}  // namespace stepd::plugin
