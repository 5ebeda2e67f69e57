#include "host/core/call/job_folder.hpp"

#include <sys/stat.h>

#include <cerrno>
#include <stepd/shared_files.hpp>
#include <system_error>

#include "model/job_files.hpp"

namespace stepd::plugin {

/// An undo works in the folder of the job that it undoes.
std::filesystem::path job_folder_of(const std::filesystem::path& root,
                                    const engine::CallRequest& call) {
  if (root.empty() || call.tenant == "." || call.tenant == "..") return {};
  engine::JobId first = call.first_job != engine::JobId{} ? call.first_job : call.outermost;
  if (first == engine::JobId{}) first = call.executed_in.value_or(call.id.job);
  return root / call.tenant / engine::job_folders_name / engine::to_text(first);
}

JobFolder create_job_folder(const std::filesystem::path& folder) {
  if (folder.empty()) {
    return {.trouble =
                "no folder is configured for files: set files at the top of stepd's configuration"};
  }
  const std::filesystem::path jobs = folder.parent_path();
  for (const std::filesystem::path& each : {jobs.parent_path(), jobs, folder}) {
    if (::mkdir(each.c_str(), S_IRWXU | S_IRWXG) == 0 || errno == EEXIST) continue;
    const std::string cause = std::generic_category().message(errno);
    return {.trouble = "cannot create " + each.string() + ": " + cause +
                       "; mount stepd's files folder there, and let this user enter it"};
  }
  return {.path = folder.string()};
}

void share_contents(const std::filesystem::path& folder) { stepd::detail::share_contents(folder); }

}  // namespace stepd::plugin
