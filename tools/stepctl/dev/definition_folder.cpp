#include "tools/stepctl/dev/definition_folder.hpp"

#include <algorithm>
#include <array>
#include <cstdio>
#include <fstream>
#include <string_view>

#include "base/encoding/utf8.hpp"
#include "tools/stepctl/client/yaml_reader.hpp"
#include "tools/stepctl/dev/child_process.hpp"

namespace stepd::stepctl {
namespace {

namespace fs = std::filesystem;

/// The result is empty without git, outside a repository, and if git ignores the folder itself.
std::set<fs::path> ignored_by_git(const fs::path& folder) {
  const std::string command =
      "git -c core.fsmonitor= -C " + for_shell(folder.string()) +
      " ls-files -z --others --ignored --exclude-standard --directory 2>/dev/null";
  std::set<fs::path> paths;
  // NOLINTNEXTLINE(bugprone-command-processor): the only variable part is quoted.
  std::FILE* listing = ::popen(command.c_str(), "re");
  if (listing == nullptr) return paths;
  std::string name;
  for (int byte = std::fgetc(listing); byte != EOF; byte = std::fgetc(listing)) {
    if (byte != 0) {
      name += static_cast<char>(byte);
      continue;
    }
    if (name.ends_with('/')) name.pop_back();
    paths.insert(folder / std::exchange(name, {}));
  }
  ::pclose(listing);
  return paths;
}

/// Recognises build trees and installed packages, also those of a build in the source folder.
bool is_generated_folder(const fs::path& folder) {
  constexpr std::array names{"node_modules", "CMakeFiles", "_deps", "vcpkg_installed"};
  constexpr std::array markers{"pyvenv.cfg", "CMakeCache.txt", "CMakeFiles", "meson-private",
                               "CACHEDIR.TAG"};
  std::error_code gone;
  return std::ranges::any_of(names, [&](const char* name) { return folder.filename() == name; }) ||
         std::ranges::any_of(markers,
                             [&](const char* name) { return fs::exists(folder / name, gone); });
}

void add_stamps(const fs::path& folder, const std::set<fs::path>& ignored, FileStamps& stamps) {
  // Files come and go during the scan. The next scan sees what an error hides from this one.
  std::error_code unlisted;
  for (fs::directory_iterator at(folder, unlisted); !unlisted && at != fs::directory_iterator();
       at.increment(unlisted)) {
    const std::string name = at->path().filename().string();
    if (name.starts_with('.') || ignored.contains(at->path())) continue;
    std::error_code gone;
    if (at->is_directory(gone)) {
      if (at->is_symlink(gone) || is_generated_folder(at->path())) continue;
      add_stamps(at->path(), ignored, stamps);
    } else if ((has_yaml_name(name) || name.ends_with(".json")) && at->is_regular_file(gone)) {
      stamps[at->path().lexically_normal().string()] = {.modified = at->last_write_time(gone),
                                                        .bytes = at->file_size(gone)};
    }
  }
}

/// Returns the lower-case word that follows the colon at the start of `text`.
std::string_view value_after_key(std::string_view text) {
  const auto skip = [&text](std::string_view characters) {
    text.remove_prefix(std::min(text.find_first_not_of(characters), text.size()));
  };
  skip("\"' \t");
  if (!text.starts_with(':')) return {};
  skip(":\"' \t");
  return text.substr(0, text.find_first_not_of("abcdefghijklmnopqrstuvwxyz"));
}

/// An unindented `kind` in lower case counts even if it is misspelt. Kubernetes' kinds are
/// capitalised.
bool declares_kind(std::string_view line) {
  constexpr std::string_view key = "kind";
  constexpr auto kinds = std::to_array<std::string_view>(
      {"workflow", "subscription", "queue", "limit", "schedule", "webhook"});
  const std::size_t first = line.find_first_not_of(" \t");
  if (first == std::string_view::npos || line[first] == '#') return false;
  for (auto at = line.find(key); at != std::string_view::npos; at = line.find(key, at + 1)) {
    const std::string_view kind = value_after_key(line.substr(at + key.size()));
    if ((at == 0 && !kind.empty()) || std::ranges::count(kinds, kind) > 0) return true;
  }
  return false;
}

bool holds_definitions(const std::string& file) {
  std::ifstream in(file);
  for (std::string line; std::getline(in, line);) {
    // Text in UTF-16 has a zero byte beside each ASCII character.
    std::erase(line, '\0');
    if (declares_kind(text::without_mark(line))) return true;
  }
  return false;
}

}  // namespace

/// Asking git costs a process, so that is done only after a change and every few seconds.
FileStamps DefinitionFolder::scan() {
  const auto now = std::chrono::steady_clock::now();
  if (now < ask_git_at_) {
    FileStamps stamps;
    add_stamps(folder_, ignored_, stamps);
    if (stamps == last_ && is_confirmed_) return stamps;
  }
  ignored_ = ignored_by_git(folder_);
  ask_git_at_ = now + std::chrono::seconds(3);
  const FileStamps before = std::exchange(last_, {});
  add_stamps(folder_, ignored_, last_);
  is_confirmed_ = last_ == before;
  return last_;
}

FileStamps definitions_among(FileStamps files) {
  std::erase_if(files, [](const auto& file) { return !holds_definitions(file.first); });
  return files;
}

}  // namespace stepd::stepctl
