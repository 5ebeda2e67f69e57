#pragma once

#include <array>
#include <filesystem>
#include <map>
#include <string_view>
#include <vector>

#include "host/config/config.hpp"

namespace stepd::daemon {

/// A bundled plugin with the setting `files`.
struct FilePlugin {
  std::string_view id;
  std::string_view writer;  // This step type writes files. It is empty if the plugin only reads.
};

inline constexpr auto file_plugins = std::to_array<FilePlugin>({{"archive", "archive.unpack"},
                                                                {"file_rows", "file_rows.write"},
                                                                {"http", "http.request"},
                                                                {"mail", ""},
                                                                {"mariadb", "mariadb.query"},
                                                                {"postgres", "postgres.query"},
                                                                {"program", "program.run"},
                                                                {"sqlite", "sqlite.query"}});

/// Returns the top-level `files`, or else its default. Only a store on SQLite has one, because
/// several hosts must share the folder.
[[nodiscard]] std::filesystem::path files_root(const Config& config);

/// Returns the files folders, each with the step types that write into it.
[[nodiscard]] std::map<std::filesystem::path, std::vector<std::string_view>> files_folders(
    const Config& config);

}  // namespace stepd::daemon
