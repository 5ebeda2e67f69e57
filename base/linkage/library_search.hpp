#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace stepd::linkage {

/// A shared library that a plugin reaches by $ORIGIN, directly or through another such library,
/// or any other file in its folder NAME.libs.
struct Library {
  /// Its path from the plugin's folder, such as "lib/libvendor.so.1". It can begin with "..".
  std::filesystem::path place{};
  /// The file that was read, which can be a symbolic link.
  std::filesystem::path source{};
  std::string bytes{};
  /// No DT_NEEDED names it, so stepd 1.1 did not count it as part of the build.
  bool is_extra = false;
};

/// A needed library that the plugin does not bring, so that the system must have it.
struct SystemLibrary {
  std::string name{};
  /// The place of the library that needs it, or empty if the plugin itself does.
  std::filesystem::path needed_by{};
  /// The first place where it was looked for, or empty if no run path with $ORIGIN applies.
  std::filesystem::path expected_at{};
};

/// Both lists are in the loader's order. Neither has the C, C++ or sanitizer runtime, which a
/// process has loaded before its plugin.
struct Libraries {
  std::vector<Library> brought{};
  std::vector<SystemLibrary> of_system{};
};

enum class Sought : std::uint8_t {
  library,  // The dynamic loader will map it.
  file,     // It may hold anything.
  folder,   // It is about to be listed, and has no content to return.
};

/// Returns the content of `folder / relative`, or nothing if there is no such file.
using ReadLibrary = std::function<std::optional<std::string>(
    const std::filesystem::path& folder, const std::filesystem::path& relative, Sought sought)>;

/// Follows DT_NEEDED, DT_RPATH and DT_RUNPATH as ld.so(8) does. If the plugin is a symbolic link,
/// $ORIGIN is the folder of its target, or the link's folder if the target has no libraries.
[[nodiscard]] Libraries find_libraries(const std::filesystem::path& plugin, std::string_view bytes,
                                       const ReadLibrary& read);

/// The same, without any check of the files. One that cannot be read counts as absent.
[[nodiscard]] Libraries find_libraries(const std::filesystem::path& plugin);

/// SOURCE.sig, or the signature beside the target of a symbolic link if only that one exists.
[[nodiscard]] std::filesystem::path signature_of_library(const std::filesystem::path& source);

}  // namespace stepd::linkage
