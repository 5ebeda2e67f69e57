#pragma once

#include <string>

#include "host/config/config.hpp"

/// The table [traces].
namespace stepd::daemon {

class TomlReader;

void read_traces(TomlReader& at, TracesConfig& traces);

/// As a file would say it that could be read again.
[[nodiscard]] std::string traces_table(const TracesConfig& traces);

}  // namespace stepd::daemon
