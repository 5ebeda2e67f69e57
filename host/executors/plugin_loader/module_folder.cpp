#include "host/executors/plugin_loader/module_folder.hpp"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <fstream>
#include <string>
#include <system_error>
#include <utility>

#include "base/encoding/hexadecimal.hpp"
#include "base/system/durable_files.hpp"
#include "base/system/file_descriptor.hpp"
#include "base/system/sha256.hpp"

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

/// The tree has one folder of this name for each level that a run path climbs above the plugin.
constexpr std::string_view level_name = "_";

std::filesystem::path tree_of(std::filesystem::path module) {
  return module.replace_extension(".d");
}

void link_or_copy(const std::filesystem::path& copy, const std::filesystem::path& link) {
  std::error_code error;
  if (std::filesystem::equivalent(copy, link, error)) return;
  std::filesystem::create_directories(link.parent_path());
  std::filesystem::create_hard_link(copy, link, error);
  if (!error) return;
  // The state folder was copied without its hard links, or its file system has none.
  const auto bytes = bytes_in(copy);
  if (!bytes) fail(copy, "be read");
  write_whole(link, *bytes);
}

void make_tree(const Module& module) {
  if (module.libraries.empty()) return;
  const auto entry = module.entry();
  link_or_copy(module.file, entry);
  for (const LibraryLine& library : module.libraries) {
    link_or_copy(module.copy_of(library), entry.parent_path() / library.file);
  }
}

}  // namespace

std::filesystem::path Module::entry() const {
  if (libraries.empty()) return file;
  std::ptrdiff_t levels = 0;
  for (const LibraryLine& library : libraries) {
    const std::filesystem::path place(library.file);
    levels = std::max(levels, std::count(place.begin(), place.end(), ".."));
  }
  auto folder = tree_of(file);
  for (; levels > 0; --levels) folder /= level_name;
  return folder / file.filename();
}

std::filesystem::path Module::copy_of(const LibraryLine& library) const {
  return file.parent_path() / (library.sha256 + ".lib");
}

std::set<std::filesystem::path> Module::files() const {
  std::set<std::filesystem::path> all{file, tree_of(file)};
  for (const LibraryLine& library : libraries) all.insert(copy_of(library));
  return all;
}

ModuleFolder::ModuleFolder(std::filesystem::path folder) : folder_(std::move(folder)) {
  std::filesystem::create_directories(folder_);
  if (::chmod(folder_.c_str(), 0700) != 0) fail(folder_, "be made private");
  // An earlier process may have been killed before it synced a name.
  system::sync_with_parents(folder_);
}

Module ModuleFolder::module_of(std::string_view bytes, std::vector<LibraryLine> libraries) const {
  std::string digest = sha256(bytes);
  std::string digits = text::hexadecimal(digest);
  for (const LibraryLine& library : libraries) {
    digest = sha256(text::hexadecimal(digest).append(library.sha256).append(library.file));
  }
  return {folder_ / (text::hexadecimal(digest) + ".so"), hash_of(digest), std::move(digits),
          std::move(libraries)};
}

Module ModuleFolder::module_of(const PluginFile& plugin) const {
  std::vector<LibraryLine> libraries;
  libraries.reserve(plugin.libraries.brought.size());
  for (const linkage::Library& library : plugin.libraries.brought) {
    libraries.push_back({library.place.string(), text::hexadecimal(sha256(library.bytes))});
  }
  return module_of(plugin.bytes, std::move(libraries));
}

void ModuleFolder::keep(const Module& module, const PluginFile& plugin) const {
  for (std::size_t at = 0; at < module.libraries.size(); ++at) {
    const std::lock_guard lock(writing_libraries_);
    write_whole(module.copy_of(module.libraries[at]), plugin.libraries.brought.at(at).bytes);
  }
  keep(module, plugin.bytes);
  make_tree(module);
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
    if (!kept.contains(file)) std::filesystem::remove_all(file);
  }
}

std::string restore_libraries(const Module& module) {
  for (const LibraryLine& library : module.libraries) {
    const auto copy = module.copy_of(library);
    if (text::hexadecimal(sha256(bytes_in(copy).value_or(""))) == library.sha256) continue;
    return "needs a library: the copy of " + library.file +
           " is missing or damaged; put it back as " + copy.string() + ", then restart stepd";
  }
  try {
    make_tree(module);
    return {};
  } catch (const std::system_error& error) {
    return std::string("cannot be copied: ") + error.what() + "; make room, then restart stepd";
  }
}

std::vector<std::filesystem::path> libraries_around(const std::filesystem::path& entry) {
  auto tree = entry.parent_path();
  while (tree.filename() == level_name) tree = tree.parent_path();
  if (tree.filename() != tree_of(entry.filename())) return {};
  std::vector<std::filesystem::path> libraries;
  for (const auto& each : std::filesystem::recursive_directory_iterator(tree)) {
    if (each.is_regular_file() && each.path() != entry) libraries.push_back(each.path());
  }
  return libraries;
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
