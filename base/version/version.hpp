#pragma once

#include <string>

namespace stepd {

/// The version that the programs report, such as "1.0.0+1a2b3c4d". The commit is missing in a
/// build from an archive and in the unit tests. Any thread may call this function.
[[nodiscard]] std::string program_version();

}  // namespace stepd
