#pragma once

#include <cstdint>
#include <filesystem>
#include <map>
#include <string>

namespace stepd::stepctl {

struct FileStamp {
  std::filesystem::file_time_type modified{};
  std::uintmax_t bytes = 0;
  friend bool operator==(const FileStamp&, const FileStamp&) = default;
};
using FileStamps = std::map<std::string, FileStamp>;

/// Lists the YAML and JSON files in a project folder and below it. It leaves out hidden names,
/// `node_modules`, Python's virtual environments and what cannot be read.
[[nodiscard]] FileStamps stamps_in(const std::filesystem::path& folder);

/// Returns the files that hold stepd's definitions. A project also has job files and the
/// configuration of other tools. The check is textual, so that a definition with a syntax error
/// is still selected and its error is reported.
[[nodiscard]] FileStamps definitions_among(FileStamps files);

}  // namespace stepd::stepctl
