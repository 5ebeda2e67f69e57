#include "base/linkage/library_search.hpp"

#include <algorithm>
#include <array>
#include <deque>
#include <fstream>
#include <set>
#include <system_error>
#include <utility>

#include "base/linkage/dynamic_section.hpp"

namespace stepd::linkage {
namespace {

namespace fs = std::filesystem;

bool is_runtime(std::string_view name) {
  constexpr auto runtimes = std::to_array<std::string_view>(
      {"libc.so.", "libm.so.", "libpthread.so.", "libdl.so.", "librt.so.", "ld-linux",
       "libstdc++.so.", "libgcc_s.so.", "libasan.so.", "libtsan.so.", "libubsan.so.", "liblsan.so.",
       "libclang_rt."});
  return std::ranges::any_of(runtimes, [name](auto each) { return name.starts_with(each); });
}

/// Returns an absolute path as it is, and one with $ORIGIN as seen from the plugin's folder.
std::optional<fs::path> expanded(const std::string& path, const fs::path& origin) {
  if (path.starts_with('/')) return path;
  const std::string first = path.substr(0, path.find('/'));
  if (first != "$ORIGIN" && first != "${ORIGIN}") return std::nullopt;
  return origin / fs::path(path.substr(first.size())).relative_path();
}

std::vector<fs::path> folders_of(const std::string& run_path, const fs::path& origin) {
  std::vector<fs::path> folders;
  for (const std::string& entry : run_path_entries(run_path)) {
    if (auto folder = expanded(entry, origin)) folders.push_back(*std::move(folder));
  }
  return folders;
}

/// A breadth-first search in which each name is resolved once, as in the loader.
class Search final {
 public:
  Search(const fs::path& plugin, const ReadLibrary& read)
      : folder_(plugin.parent_path()), name_(plugin.stem().string()), read_(read) {}

  [[nodiscard]] Libraries run(std::string_view plugin) && {
    enqueue({}, plugin, {});
    const fs::path bundle = bundle_of(queue_.front().section);
    for (; !queue_.empty(); queue_.pop_front()) {
      const Object& object = queue_.front();
      for (const std::string& name : object.section.needed) {
        if (!is_runtime(name) && names_.insert(name).second) resolve(name, object);
      }
    }
    add_files_in(bundle);
    return std::move(found_);
  }

 private:
  struct Object {
    fs::path relative;
    DynamicSection section;
    std::vector<fs::path> rpath;  // Its own folders come first, then those that it inherits.
  };

  void enqueue(const fs::path& relative, std::string_view bytes,
               const std::vector<fs::path>& inherited) {
    DynamicSection section = read_dynamic_section(bytes);
    names_.insert(section.soname);
    auto rpath = folders_of(section.runpath ? "" : section.rpath, relative.parent_path());
    rpath.insert(rpath.end(), inherited.begin(), inherited.end());
    queue_.push_back({relative, std::move(section), std::move(rpath)});
  }

  static std::vector<fs::path> candidates(const std::string& name, const Object& user) {
    const fs::path origin = user.relative.parent_path();
    if (name.find('/') != std::string::npos) return folders_of(name, origin);
    auto paths = user.section.runpath ? folders_of(*user.section.runpath, origin) : user.rpath;
    for (fs::path& path : paths) path /= name;
    return paths;
  }

  void resolve(const std::string& name, const Object& user) {
    SystemLibrary absent{.name = name, .needed_by = user.relative.lexically_normal()};
    for (const fs::path& path : candidates(name, user)) {
      if (std::error_code unknown; path.is_absolute()) {
        if (fs::exists(path, unknown)) break;
        continue;
      }
      const fs::path place = path.lexically_normal();
      if (std::ranges::count(found_.brought, place, &Library::place) != 0) return;
      if (auto bytes = read_(folder_, path, Sought::library)) {
        enqueue(path, *bytes, user.rpath);
        found_.brought.push_back({place, folder_ / path, *std::move(bytes)});
        return;
      }
      if (absent.expected_at.empty()) absent.expected_at = place;
    }
    found_.of_system.push_back(std::move(absent));
  }

  /// A plugin's file may have been renamed, but its run path still names the folder.
  [[nodiscard]] fs::path bundle_of(const DynamicSection& section) const {
    for (const fs::path& folder : folders_of(section.runpath.value_or(section.rpath), {})) {
      if (!folder.has_parent_path() && folder.extension() == ".libs") return folder;
    }
    return name_ + ".libs";
  }

  /// Adds what no DT_NEEDED names, such as a back end that a library opens itself.
  void add_files_in(const fs::path& relative) {
    read_(folder_, relative, Sought::folder);
    std::set<std::string> names;
    std::error_code unreadable;
    for (fs::directory_iterator entry(folder_ / relative, unreadable), end; entry != end;
         entry.increment(unreadable)) {
      names.insert(entry->path().filename().string());
    }
    for (const std::string& name : names) {
      if (name.starts_with('.') || name.ends_with(".sig") || is_runtime(name)) continue;
      const fs::path place = relative / name;
      if (std::ranges::count(found_.brought, place, &Library::place) != 0) continue;
      if (fs::is_directory(folder_ / place, unreadable)) {
        if (!fs::is_symlink(folder_ / place, unreadable)) add_files_in(place);
      } else if (auto bytes = read_(folder_, place, Sought::file)) {
        found_.brought.push_back({.place = place,
                                  .source = folder_ / place,
                                  .bytes = *std::move(bytes),
                                  .is_extra = true});
      }
    }
  }

  const fs::path folder_;
  const std::string name_;
  const ReadLibrary& read_;
  std::deque<Object> queue_;
  std::set<std::string> names_;
  Libraries found_;
};

std::optional<std::string> read_unchecked(const fs::path& folder, const fs::path& relative,
                                          Sought) {
  std::error_code absent;
  const auto size = fs::file_size(folder / relative, absent);
  if (absent) return std::nullopt;
  std::string bytes(size, '\0');
  std::ifstream stream(folder / relative, std::ios::binary);
  stream.read(bytes.data(), static_cast<std::streamsize>(size));
  return stream ? std::optional(std::move(bytes)) : std::nullopt;
}

}  // namespace

Libraries find_libraries(const fs::path& plugin, std::string_view bytes, const ReadLibrary& read) {
  if (std::error_code gone; fs::is_symlink(plugin, gone)) {
    const fs::path target = fs::canonical(plugin, gone);
    Libraries found = gone ? Libraries{} : Search(target, read).run(bytes);
    if (!found.brought.empty()) return found;
  }
  return Search(plugin, read).run(bytes);
}

Libraries find_libraries(const fs::path& plugin) {
  return find_libraries(plugin, read_unchecked({}, plugin, Sought::library).value_or(""),
                        read_unchecked);
}

fs::path signature_of_library(const fs::path& source) {
  fs::path own = source.string() + ".sig";
  std::error_code unknown;
  if (fs::exists(own, unknown)) return own;
  const fs::path of_target = fs::canonical(source, unknown).string() + ".sig";
  return !unknown && fs::exists(of_target, unknown) ? of_target : own;
}

}  // namespace stepd::linkage
