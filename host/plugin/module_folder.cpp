#include "host/plugin/module_folder.hpp"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <fstream>
#include <string>
#include <system_error>
#include <utility>

#include "host/system/durable_files.hpp"
#include "host/system/file_descriptor.hpp"
#include "host/system/hexadecimal.hpp"
#include "host/system/sha256.hpp"

namespace stepd::plugin {
namespace {

/// Its first eight bytes are enough to tell builds apart.
engine::ModuleHash hash_of(std::string_view digest) {
  engine::ModuleHash hash;
  for (const char byte : digest.substr(0, sizeof hash.value)) {
    hash.value = (hash.value << 8U) | static_cast<unsigned char>(byte);
  }
  return hash;
}

[[noreturn]] void fail(const std::filesystem::path& path, const char* what) {
  throw std::system_error(errno, std::generic_category(), path.string() + ": cannot " + what);
}

void write_through(const std::filesystem::path& path, std::string_view bytes) {
  const FileDescriptor file(
      ::open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0500));
  if (!file.is_open()) fail(path, "be created");
  while (!bytes.empty()) {
    const ssize_t written = ::write(file.number(), bytes.data(), bytes.size());
    if (written < 0 && errno == EINTR) continue;
    if (written < 0) fail(path, "be written");
    bytes.remove_prefix(static_cast<std::size_t>(written));
  }
  if (::fsync(file.number()) != 0) fail(path, "be brought to disk");
}

}  // namespace

ModuleFolder::ModuleFolder(std::filesystem::path folder) : folder_(std::move(folder)) {
  std::filesystem::create_directories(folder_);
  if (::chmod(folder_.c_str(), 0700) != 0) fail(folder_, "be made private");
  // An earlier process may have been killed before it synced a name.
  system::sync_with_parents(folder_);
}

Module ModuleFolder::module_of(std::string_view bytes) const {
  const std::string digest = sha256(bytes);
  std::string digits = hexadecimal(digest);
  return {folder_ / (digits + ".so"), hash_of(digest), std::move(digits)};
}

void ModuleFolder::keep(const Module& module, std::string_view bytes) const {
  write_whole(module.file, bytes);
}

std::vector<std::filesystem::path> ModuleFolder::files() const {
  std::vector<std::filesystem::path> files;
  for (const auto& entry : std::filesystem::directory_iterator(folder_)) {
    files.push_back(entry.path());
  }
  std::sort(files.begin(), files.end());
  return files;
}

void ModuleFolder::remove_all_but(const std::set<std::filesystem::path>& kept) const {
  for (const auto& file : files()) {
    if (!kept.contains(file)) std::filesystem::remove(file);
  }
}

std::optional<engine::ModuleHash> module_named(std::string_view file) noexcept {
  constexpr std::size_t sha256_digits = 64;
  constexpr std::size_t hash_digits = 2 * sizeof(engine::ModuleHash::value);
  file.remove_prefix(file.rfind('/') + 1);
  if (file.size() != sha256_digits + 3 || !file.ends_with(".so")) return std::nullopt;
  engine::ModuleHash hash;
  const char* const end = file.data() + hash_digits;
  if (std::from_chars(file.data(), end, hash.value, 16).ptr != end) return std::nullopt;
  return hash;
}

std::optional<std::string> bytes_in(const std::filesystem::path& file) {
  std::error_code none;
  const auto size = std::filesystem::file_size(file, none);
  if (none) return std::nullopt;
  std::string bytes(size, '\0');
  std::ifstream stream(file, std::ios::binary);
  stream.read(bytes.data(), static_cast<std::streamsize>(size));
  return stream ? std::optional(std::move(bytes)) : std::nullopt;
}

void write_whole(const std::filesystem::path& file, std::string_view bytes) {
  if (bytes_in(file) != bytes) {
    auto unfinished = file;
    unfinished.replace_extension(".unfinished");
    std::filesystem::remove(unfinished);
    write_through(unfinished, bytes);
    std::filesystem::rename(unfinished, file);
  }
  // If the file was there, the last sync of its name may have failed.
  system::sync_to_disk(file.parent_path());
}

}  // namespace stepd::plugin
