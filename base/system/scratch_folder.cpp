#include "base/system/scratch_folder.hpp"

#include <cerrno>
#include <cstdlib>
#include <exception>
#include <string>
#include <system_error>

namespace stepd::plugin {

std::filesystem::path make_scratch_folder(const std::filesystem::path& parent) {
  if (!parent.empty()) std::filesystem::create_directories(parent);
  std::string name =
      (parent.empty() ? std::filesystem::temp_directory_path() : parent) / "call-XXXXXX";
  if (::mkdtemp(name.data()) != nullptr) return name;
  throw std::system_error(errno, std::generic_category(), "cannot create " + name);
}

void remove_scratch_folder(const std::filesystem::path& folder) noexcept try {
  namespace fs = std::filesystem;
  std::error_code failure;
  fs::remove_all(folder, failure);
  if (!failure) return;
  const auto unlock = [](const fs::path& path) {
    if (!fs::is_directory(fs::symlink_status(path))) return;
    fs::permissions(path, fs::perms::owner_all, fs::perm_options::add | fs::perm_options::nofollow);
  };
  unlock(folder);
  for (const auto& entry : fs::recursive_directory_iterator(folder)) unlock(entry.path());
  fs::remove_all(folder);
} catch (const std::exception&) {
  return;  // The end of the plugin's process and the next start of the host try again.
}

}  // namespace stepd::plugin
