#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "tools/stepctl/client/job_reader.hpp"

/// YAML, read as JSON (V5).
namespace stepd::stepctl {

inline constexpr std::size_t yaml_bytes_max = std::size_t{16} << 20U;

/// The documents that are not empty, as JSON in which each member and element stands on the line
/// that it has in the YAML. An unquoted scalar is a boolean or null as in YAML 1.2, and a number
/// only if JSON spells it so; numbers keep their digits. A missing value is null. Throws NotOneJob
/// with FILE:LINE:COLUMN for bad syntax or aliases, tags, duplicate keys and more than 100 levels.
[[nodiscard]] std::vector<JobText> read_yaml(std::string_view yaml, const std::string& file);

/// The name ends in .yaml or .yml.
[[nodiscard]] bool has_yaml_name(std::string_view file);
/// The first line that is not blank is a comment, a directive, `---` or starts with `word:`.
[[nodiscard]] bool starts_like_yaml(std::string_view line);

/// The line of the value at the JSON pointer, or of the nearest value around it that exists.
[[nodiscard]] std::size_t line_at(const JobText& document, std::string_view pointer);

}  // namespace stepd::stepctl
