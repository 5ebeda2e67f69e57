#include "host/executors/diagnostics/sanitizers.hpp"

#include <fcntl.h>
#include <gelf.h>
#include <glob.h>
#include <sys/utsname.h>

#include <algorithm>
#include <cstdlib>
#include <memory>
#include <sstream>

#include "base/system/file_descriptor.hpp"
#include "host/executors/plugin_loader/module_folder.hpp"

namespace stepd::diagnostics {
namespace {

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
constexpr bool is_program_sanitized = true;
#else
constexpr bool is_program_sanitized = false;
#endif

/// What a plugin's file says about its sanitizers.
struct Instrumentation {
  std::string sanitizer;      // "asan", "tsan", "ubsan", or empty. The first two include "ubsan".
  std::string gcc_runtime;    // g++ links its runtime, while clang leaves that to the program.
  std::string clang_version;  // "22"
};

std::string variable_or_empty(const char* name) {
  const char* value = std::getenv(name);  // NOLINT(concurrency-mt-unsafe)
  return value == nullptr ? "" : value;
}

void read_section(Elf* elf, Elf_Scn* section, Instrumentation& found) {
  GElf_Shdr header{};
  std::size_t names = 0;
  if (gelf_getshdr(section, &header) == nullptr || elf_getshdrstrndx(elf, &names) != 0) return;
  const auto name_at = [elf](std::size_t table, std::size_t offset) {
    const char* name = elf_strptr(elf, table, offset);
    return std::string_view(name == nullptr ? "" : name);
  };
  if (header.sh_type == SHT_DYNSYM) {
    GElf_Sym symbol{};
    for (int at = 0; gelf_getsym(elf_getdata(section, nullptr), at, &symbol) != nullptr; ++at) {
      if (symbol.st_shndx != SHN_UNDEF || GELF_ST_BIND(symbol.st_info) == STB_WEAK) continue;
      const std::string_view name = name_at(header.sh_link, symbol.st_name);
      if (name == "__asan_init" || name == "__tsan_init") found.sanitizer = name.substr(2, 4);
      if (name.starts_with("__ubsan_") && found.sanitizer.empty()) found.sanitizer = "ubsan";
    }
  } else if (header.sh_type == SHT_DYNAMIC) {
    GElf_Dyn entry{};
    for (int at = 0; gelf_getdyn(elf_getdata(section, nullptr), at, &entry) != nullptr; ++at) {
      if (entry.d_tag != DT_NEEDED) continue;
      const std::string_view name = name_at(header.sh_link, entry.d_un.d_val);
      if (name.starts_with("libasan.so") || name.starts_with("libtsan.so") ||
          (name.starts_with("libubsan.so") && found.gcc_runtime.empty())) {
        // A preloaded library runs before the sandbox applies, so it must be the system's own.
        if (name.find_first_of(":/ ") == name.npos) found.gcc_runtime = name;
      }
    }
  } else if (name_at(names, header.sh_name) == ".comment") {
    const Elf_Data* data = elf_getdata(section, nullptr);
    if (data == nullptr || data->d_buf == nullptr) return;
    std::string_view text(static_cast<const char*>(data->d_buf), data->d_size);
    constexpr std::string_view mark = "clang version ";
    if (text.find(mark) == text.npos) return;
    text.remove_prefix(text.find(mark) + mark.size());
    found.clang_version = text.substr(0, text.find_first_not_of("0123456789"));
  }
}

Instrumentation instrumentation_of(const std::filesystem::path& module) {
  [[maybe_unused]] static const unsigned version = elf_version(EV_CURRENT);
  const plugin::FileDescriptor file(::open(module.c_str(), O_RDONLY | O_CLOEXEC));
  const std::unique_ptr<Elf, decltype(&elf_end)> elf(elf_begin(file.number(), ELF_C_READ, nullptr),
                                                     elf_end);
  Instrumentation found;
  if (elf_kind(elf.get()) != ELF_K_ELF) return found;
  for (Elf_Scn* section = elf_nextscn(elf.get(), nullptr); section != nullptr;
       section = elf_nextscn(elf.get(), section)) {
    read_section(elf.get(), section, found);
  }
  return found;
}

/// One of the plugin's libraries may be sanitized although the plugin is not.
Instrumentation instrumentation_with_libraries(const std::filesystem::path& module) {
  Instrumentation found = instrumentation_of(module);
  for (const auto& library : plugin::libraries_around(module)) {
    if (found.sanitizer == "asan" || found.sanitizer == "tsan") break;
    if (auto other = instrumentation_of(library); !other.sanitizer.empty())
      found = std::move(other);
  }
  return found;
}

std::string first_match(const std::string& pattern) {
  glob_t matches{};
  // NOLINTNEXTLINE(concurrency-mt-unsafe)
  const bool is_found = ::glob(pattern.c_str(), GLOB_BRACE, nullptr, &matches) == 0;
  std::string first = is_found ? matches.gl_pathv[0] : "";
  ::globfree(&matches);
  return first;
}

/// Searches beside each clang on the PATH, and where distributions install it.
std::string clang_runtime(const Instrumentation& built) {
  if (built.clang_version.empty()) return {};
  utsname system{};
  ::uname(&system);
  const std::string machine = system.machine;
  const std::string library =
      "libclang_rt." + built.sanitizer + (built.sanitizer == "ubsan" ? "_standalone" : "");
  const std::string below = "/lib{,64}/clang/" + built.clang_version + "{,.*}/lib/{linux/" +
                            library + "-" + machine + "," + machine + "-*/" + library + "}.so";
  std::istringstream folders(variable_or_empty("PATH"));
  for (std::string folder; std::getline(folders, folder, ':');) {
    std::error_code absent;
    const auto compiler = std::filesystem::canonical(folder + "/clang", absent);
    if (absent) continue;
    std::string found = first_match(compiler.parent_path().parent_path().string() + below);
    if (!found.empty()) return found;
  }
  return first_match("/usr{,/local,/lib/llvm-" + built.clang_version + "}" + below);
}

/// The user's own options come last, and so they win.
std::string sanitizer_options(const char* variable, const std::string& defaults) {
  // An abort leaves a stack trace, and shows which call is to blame.
  return std::string(variable) + "=abort_on_error=1:print_summary=1:" + defaults + ":" +
         variable_or_empty(variable);
}

}  // namespace

contained::SanitizerSetup sanitizer_setup(const std::filesystem::path& module,
                                          OnFinding on_finding) {
  if (is_program_sanitized) return {};
  const Instrumentation built = instrumentation_with_libraries(module);
  if (built.sanitizer.empty()) return {};
  const std::string halt = on_finding == OnFinding::crash ? "halt_on_error=1" : "halt_on_error=0";
  contained::SanitizerSetup setup{
      .variables = {sanitizer_options("ASAN_OPTIONS", "detect_leaks=0:print_legend=0"),
                    sanitizer_options("UBSAN_OPTIONS", halt + ":print_stacktrace=1"),
                    sanitizer_options("TSAN_OPTIONS", halt + ":report_signal_unsafe=0")},
      .has_shadow_memory = built.sanitizer != "ubsan"};
  if (built.gcc_runtime.starts_with("libubsan")) return setup;  // It need not be loaded first.
  setup.preload = variable_or_empty("STEPD_SANITIZER_RUNTIME");
  if (setup.preload.empty()) setup.preload = built.gcc_runtime;
  if (setup.preload.empty()) setup.preload = clang_runtime(built);
  if (setup.preload.empty()) {
    setup.missing = "the " + built.sanitizer + " runtime of " +
                    (built.clang_version.empty() ? "its compiler" : "clang " + built.clang_version);
  }
  return setup;
}

}  // namespace stepd::diagnostics
