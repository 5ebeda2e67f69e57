#include "base/system/durable_files.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <fstream>
#include <system_error>

#include "base/system/file_descriptor.hpp"

namespace stepd::system {

void sync_to_disk(const std::filesystem::path& path) {
  const plugin::FileDescriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  // EINVAL comes from a file system that cannot sync a folder.
  if (file.number() >= 0 && (::fsync(file.number()) == 0 || errno == EINVAL)) return;
  throw std::system_error(errno, std::generic_category(), path.string() + " cannot be synced");
}

void sync_with_parents(const std::filesystem::path& folder) {
  const auto device_of = [](const std::filesystem::path& path) {
    struct stat status {};
    return ::stat(path.c_str(), &status) == 0 ? status.st_dev : 0;
  };
  std::filesystem::path path = std::filesystem::canonical(folder);
  sync_to_disk(path);
  while (path.has_relative_path() && device_of(path.parent_path()) == device_of(path)) {
    path = path.parent_path();
    // This process has made no name in a folder that it cannot write.
    if (::access(path.c_str(), R_OK | W_OK) != 0) return;
    sync_to_disk(path);
  }
}

void replace_file(const std::filesystem::path& file, std::string_view content) {
  const std::filesystem::path draft = file.string() + ".new";
  if (!(std::ofstream(draft, std::ios::binary) << content << std::flush)) {
    throw std::system_error(errno, std::generic_category(), draft.string() + " cannot be written");
  }
  sync_to_disk(draft);
  std::filesystem::rename(draft, file);
  sync_to_disk(std::filesystem::absolute(file).parent_path());
}

}  // namespace stepd::system
