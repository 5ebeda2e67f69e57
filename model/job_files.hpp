#pragma once

#include <string_view>

namespace stepd::engine {

/// `job.files` is this folder, a slash, and the job's first id (J19).
inline constexpr std::string_view job_folders_name = "stepd-jobs";

}  // namespace stepd::engine
