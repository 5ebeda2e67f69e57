#pragma once

#include <filesystem>
#include <string>

#include "model/call_request.hpp"

/// The folder `job.files` as a step's own code sees it (J22).
namespace stepd::plugin {

/// A folder that exists, or else why there is none.
struct JobFolder {
  std::string path{};
  std::string trouble{};
};

/// Returns an empty path if `root`, the configured folder, is empty.
[[nodiscard]] std::filesystem::path job_folder_of(const std::filesystem::path& root,
                                                  const engine::CallRequest& call);

/// Takes what job_folder_of has returned. It never creates the root, which may not be mounted.
[[nodiscard]] JobFolder create_job_folder(const std::filesystem::path& folder);

/// Gives the group class access to all that this user owns in the folder. An explicit mode, as of
/// `mkdtemp`, masks the entries that the folder's access control list has for stepd and the group.
void share_contents(const std::filesystem::path& folder);

}  // namespace stepd::plugin
