#pragma once

#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {

[[nodiscard]] ExitCode view_quotas(const Session& session, const Answered& answered);

}  // namespace stepd::stepctl
