#include "host/executors/plugin_loader/plugin_libraries.hpp"

#include <stepd/plugin.h>

#include <algorithm>
#include <boost/core/demangle.hpp>
#include <optional>
#include <system_error>
#include <utility>

#include "base/encoding/utf8.hpp"
#include "base/linkage/dynamic_section.hpp"
#include "host/executors/plugin_loader/elf_file.hpp"
#include "host/executors/plugin_loader/loader_errors.hpp"

namespace stepd::plugin {
namespace {

constexpr std::uint64_t all_libraries_bytes_max = std::uint64_t{2} << 30U;
constexpr std::size_t libraries_max = 256;
constexpr std::size_t place_bytes_max = 4096;

/// Reads the libraries of one build, up to the first one that is refused.
class LibraryReader final {
 public:
  LibraryReader(Writers writers, const NoticePath& notice) : writers_(writers), notice_(notice) {}

  std::optional<std::string> operator()(const std::filesystem::path& folder,
                                        const std::filesystem::path& relative,
                                        linkage::Sought sought) {
    if (!refusal_.empty()) return std::nullopt;
    const auto path = folder / relative;
    if (notice_) notice_(path);
    if (sought == linkage::Sought::folder) return std::nullopt;
    if (std::error_code absent; !std::filesystem::exists(path, absent)) {
      if (absent != std::errc::permission_denied) return std::nullopt;
    }
    auto read = checked(folder, relative, sought);
    if (auto* bytes = std::get_if<std::string>(&read)) return std::move(*bytes);
    const auto& fault = std::get<FileFault>(read);
    refusal_ = "needs a library: " + path.string() + " " + fault.fact + "; " + fault.cure;
    is_extra_refused_ = sought == linkage::Sought::file;
    return std::nullopt;
  }

  [[nodiscard]] const std::string& refusal() const { return refusal_; }
  [[nodiscard]] bool is_extra_refused() const { return is_extra_refused_; }

 private:
  std::variant<std::string, FileFault> checked(const std::filesystem::path& folder,
                                               const std::filesystem::path& relative,
                                               linkage::Sought sought) {
    if (text::readable(relative.string(), place_bytes_max) != relative.string()) {
      return FileFault{.fact = "has a name that is not UTF-8 text", .cure = "rename it"};
    }
    auto opened = open_judged(folder / relative, writers_, all_libraries_bytes_max);
    if (auto* fault = std::get_if<FileFault>(&opened)) return std::move(*fault);
    if (writers_ == Writers::host_only) {
      if (auto fault = exposed_subfolder(folder, relative.parent_path())) return *std::move(fault);
    }
    bytes_ += static_cast<std::uint64_t>(std::get<JudgedFile>(opened).status.st_size);
    if (++count_ > libraries_max || bytes_ > all_libraries_bytes_max) {
      return FileFault{.fact = "exceeds the limit of 256 files and 2 GiB for one plugin",
                       .cure = "install some of them on the system instead"};
    }
    auto read = read_whole(std::get<JudgedFile>(opened));
    if (std::holds_alternative<FileFault>(read) || sought == linkage::Sought::file) return read;
    const auto library = read_shared_library(std::get<std::string>(read));
    const auto* problem = std::get_if<NotLoadable>(&library);
    if (problem == nullptr) return read;
    return FileFault{.fact = problem->fact,
                     .cure = problem->is_truncated
                                 ? "replace it with the complete library"
                                 : "replace it with the library that the plugin was linked with"};
  }

  const Writers writers_;
  const NoticePath& notice_;
  std::size_t count_ = 0;
  std::uint64_t bytes_ = 0;
  std::string refusal_;
  bool is_extra_refused_ = false;
};

/// sdk/cmake/bundle_libraries.cmake copies libraries from the same folders.
bool is_private_folder(const std::string& folder) {
  return folder.starts_with('/') && !folder.starts_with("/lib") &&
         !folder.starts_with("/usr/lib") && !folder.starts_with("/usr/local/lib") &&
         !folder.starts_with("/nix/store/");
}

std::string cure_of_missing(const linkage::SystemLibrary& library) {
  const std::string or_install = ", or install it on this system";
  if (!library.expected_at.empty()) {
    return "put the library beside the plugin as " + library.expected_at.string() + or_install;
  }
  const std::string user = library.needed_by.empty() ? "the plugin" : library.needed_by.string();
  return "put the library beside " + user + " and link " + user + " with -Wl,-rpath,'$ORIGIN'" +
         or_install;
}

}  // namespace

std::variant<PluginFile, Refusal> read_plugin_build(const std::filesystem::path& path,
                                                    Writers writers, const NoticePath& notice) {
  auto read = read_plugin_file(path, writers);
  auto* file = std::get_if<PluginFile>(&read);
  if (file == nullptr) return read;
  LibraryReader reader(writers, notice);
  file->libraries = linkage::find_libraries(path, file->bytes, std::ref(reader));
  if (reader.refusal().empty()) return read;
  std::string refusal = path.string() + " " + reader.refusal();
  if (!reader.is_extra_refused()) return Refusal{std::move(refusal)};
  leave_out_extras(*file, std::move(refusal));
  return read;
}

void leave_out_extras(PluginFile& file, std::string why) {
  std::erase_if(file.libraries.brought, std::mem_fn(&linkage::Library::is_extra));
  file.without_extras = std::move(why);
}

bool is_plain_library(const std::filesystem::path& path) {
  const auto read = read_judged(path, Writers::anybody, plugin_bytes_max);
  const auto* bytes = std::get_if<std::string>(&read);
  if (bytes == nullptr || bytes->find("stepd_plugin_v1") != std::string::npos) return false;
  const auto judged = read_shared_library(*bytes);
  const auto* library = std::get_if<SharedLibrary>(&judged);
  if (library == nullptr) return false;
  const auto is_ours = [](const ElfNote& note) { return note.name == STEPD_NOTE_NAME; };
  if (std::ranges::any_of(library->notes, is_ours)) return false;
  // A plugin whose author forgot STEPD_PLUGIN has neither of these marks, and must be reported.
  return path.filename().string().starts_with("lib") ||
         !linkage::read_dynamic_section(*bytes).soname.empty();
}

std::string library_warning(const PluginFile& file) {
  if (!file.without_extras.empty()) {
    return "the files that the plugin does not link are left out, because " + file.without_extras;
  }
  if (const auto unused = unused_library(file.libraries); !unused.empty()) {
    return file.path.string() + " " + unused;
  }
  const auto section = linkage::read_dynamic_section(file.bytes);
  auto folders = linkage::run_path_entries(section.runpath.value_or(section.rpath));
  std::erase_if(folders, std::not_fn(is_private_folder));
  for (const linkage::SystemLibrary& library : file.libraries.of_system) {
    if (library.expected_at.empty() || !library.needed_by.empty()) continue;
    for (const std::string& folder : folders) {
      const auto found = std::filesystem::path(folder) / library.name;
      if (std::error_code absent; !std::filesystem::exists(found, absent)) continue;
      return file.path.string() + " came without " + library.expected_at.string() +
             ", so it uses " + found.string() + ", which stepd neither keeps nor checks; " +
             "deploy it with stepctl plugin deploy";
    }
  }
  return {};
}

std::string library_change(const Module& before, const Module& now) {
  if (before.sha256 != now.sha256) return {};
  for (const LibraryLine& library : now.libraries) {
    if (std::ranges::count(before.libraries, library) != 0) continue;
    return "is a new build under a version that jobs have been given to, because its library " +
           library.file + " is new or has changed; give the plugin a new version, or start stepd " +
           "with --dev while you try builds out";
  }
  for (const LibraryLine& library : before.libraries) {
    if (std::ranges::count(now.libraries, library) != 0) continue;
    return "needs a library: " + library.file + " is missing; put it back";
  }
  return {};
}

std::string cure_of_loader_error(const std::filesystem::path& module, std::string_view fact) {
  if (!fact.starts_with(loader_failed)) return {};
  fact.remove_prefix(loader_failed.size());
  if (const auto end = fact.find(": cannot open shared object file: No such file");
      end != std::string_view::npos) {
    const std::string name(fact.substr(0, end));
    if (name.find('/') != std::string::npos) {
      return "put the library at that path, or link it by name with -l and -Wl,-rpath,'$ORIGIN'";
    }
    const linkage::Libraries libraries = linkage::find_libraries(module);
    for (const auto& library : libraries.of_system) {
      if (library.name == name) return cure_of_missing(library);
    }
    return "install " + name + " on this system";
  }
  const std::string unused = unused_library(linkage::find_libraries(module));
  const std::string note = unused.empty() ? "" : " (the plugin " + unused + ")";
  if (fact.find("static TLS") != std::string_view::npos) {
    return "load that library first, with variables = { LD_PRELOAD = \"FILE\" } under [process.ID]";
  }
  constexpr std::string_view undefined = "undefined symbol: ";
  if (const auto at = fact.find(undefined); at != std::string_view::npos) {
    const auto rest = fact.substr(at + undefined.size());
    const std::string symbol(rest.substr(0, rest.find_first_of(", ")));
    return "link the plugin with the source file or library that defines " +
           (symbol.starts_with("_Z") ? boost::core::demangle(symbol.c_str()) : symbol) +
           ", or deploy the version of that library that it was built with" + note;
  }
  if (fact.find("' not found (required by") != std::string_view::npos) {
    return "provide a newer version of that library, or build the plugin against this one" + note;
  }
  return {};
}

}  // namespace stepd::plugin
