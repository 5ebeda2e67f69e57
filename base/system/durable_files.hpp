#pragma once

#include <filesystem>
#include <string_view>

/// File operations that survive a power cut once they return. They throw std::system_error.
namespace stepd::system {

/// Syncs the content of a file, or the names in a folder.
void sync_to_disk(const std::filesystem::path& path);

/// Syncs the names in a folder, and those that lead to it within its file system.
void sync_with_parents(const std::filesystem::path& folder);

/// After a cut at any instant, the file has its old or its new content.
void replace_file(const std::filesystem::path& file, std::string_view content);

}  // namespace stepd::system
