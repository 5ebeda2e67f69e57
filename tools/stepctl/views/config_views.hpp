#pragma once

#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {

[[nodiscard]] ExitCode view_config_reload(const Session& session, const Answered& answered);

}  // namespace stepd::stepctl
