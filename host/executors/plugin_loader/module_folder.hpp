#pragma once

#include <filesystem>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "host/core/call/plugin_line.hpp"
#include "host/executors/plugin_loader/plugin_file.hpp"
#include "model/id.hpp"

namespace stepd::plugin {

/// A plugin's bytes as a file of the host's own, named after their SHA-256. If it brings
/// libraries, the name and the hash also cover their places and contents.
struct Module {
  std::filesystem::path file;
  engine::ModuleHash hash;
  std::string sha256;  // of the plugin's file alone, in 64 hexadecimal digits
  std::vector<LibraryLine> libraries{};

  /// The path to load. Without libraries it is `file`. Otherwise it lies in a tree of hard links,
  /// `<build>.d`, where $ORIGIN leads to the libraries.
  [[nodiscard]] std::filesystem::path entry() const;
  /// Where a library's bytes are kept: `<sha-256>.lib`, shared by all builds that bring it.
  [[nodiscard]] std::filesystem::path copy_of(const LibraryLine& library) const;
  /// The copies and the tree.
  [[nodiscard]] std::set<std::filesystem::path> files() const;
};

/// The folder modules are loaded from. A plugin is never loaded where it lies: overwriting a mapped
/// file kills the process, and a path that is loaded already yields the old code. The folder
/// belongs to one host; one thread at a time for each module.
class ModuleFolder final {
 public:
  /// Creates the folder, for its owner alone. Throws std::system_error.
  explicit ModuleFolder(std::filesystem::path folder);

  /// What these bytes are called here, kept or not.
  [[nodiscard]] Module module_of(std::string_view bytes,
                                 std::vector<LibraryLine> libraries = {}) const;
  [[nodiscard]] Module module_of(const PluginFile& plugin) const;

  /// Writes the module of these bytes. It is whole under its name or not there at all, whatever
  /// crashes. Throws std::system_error.
  void keep(const Module& module, std::string_view bytes) const;

  /// The same with its libraries, ready to be loaded.
  void keep(const Module& module, const PluginFile& plugin) const;

  /// All files there are, by name.
  [[nodiscard]] std::vector<std::filesystem::path> files() const;

  /// Removes every file but these.
  void remove_all_but(const std::set<std::filesystem::path>& kept) const;

 private:
  std::filesystem::path folder_;
  mutable std::mutex writing_libraries_;  // Two modules can share a library's copy.
};

/// Checks the kept libraries of a module and makes its tree, which backups leave out. Returns what
/// is wrong, with the remedy, or an empty text.
[[nodiscard]] std::string restore_libraries(const Module& module);

/// The libraries in the tree of this Module::entry.
[[nodiscard]] std::vector<std::filesystem::path> libraries_around(
    const std::filesystem::path& entry);

/// Which module a file is, by its name alone; nothing: that is no module's. Safe in a signal
/// handler.
[[nodiscard]] std::optional<engine::ModuleHash> module_named(std::string_view file) noexcept;

/// All that is in it; nothing: it is no file, or cannot be read.
[[nodiscard]] std::optional<std::string> bytes_in(const std::filesystem::path& file);

/// The file is whole under its name, and on disk, or as it was. One that holds these bytes already
/// is left alone. Throws std::system_error.
void write_whole(const std::filesystem::path& file, std::string_view bytes);

}  // namespace stepd::plugin
