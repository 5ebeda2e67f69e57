#pragma once

#include <vector>

#include "base/http/problem.hpp"

namespace stepd::http {

/// What is wrong with a job, as one document: the first problem speaks for all.
[[nodiscard]] Problem job_refused(std::vector<text::Problem> errors);

}  // namespace stepd::http
