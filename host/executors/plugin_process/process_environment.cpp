#include "host/executors/plugin_process/process_environment.hpp"

#include <unistd.h>

#include <algorithm>
#include <array>

namespace stepd::contained {
namespace {

/// These tell a program where it is and which devices and cores it may use. None holds a secret.
constexpr auto variables_passed_on = std::to_array<std::string_view>({
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
  "ASAN_*", "UBSAN_*", "TSAN_*",
#endif
      "PATH", "HOME", "USER", "LANG", "LC_*", "TZ", "TMPDIR", "XDG_DATA_HOME", "CUDA_*",
      "HIP_VISIBLE_DEVICES", "ROCR_VISIBLE_DEVICES", "OMP_*", "MKL_*", "OPENBLAS_*"
});

bool matches_pattern(std::string_view name, std::string_view pattern) {
  return pattern.ends_with('*') ? name.starts_with(pattern.substr(0, pattern.size() - 1))
                                : name == pattern;
}

}  // namespace

std::vector<std::string> inherited_environment(const std::vector<std::string>& patterns) {
  std::vector<std::string> kept{"GLIBC_TUNABLES=" + std::string(loader_tunables)};
  // A plugin in this process may have cleared it: then there is not even an empty list.
  for (char** variable = environ; variable && *variable; ++variable) {
    const std::string_view whole = *variable;
    const auto is_meant = [name = whole.substr(0, whole.find('='))](std::string_view pattern) {
      return matches_pattern(name, pattern);
    };
    if (std::ranges::any_of(variables_passed_on, is_meant) ||
        std::ranges::any_of(patterns, is_meant)) {
      set_variable(kept, *variable);
    }
  }
  return kept;
}

void set_variable(std::vector<std::string>& environment, const std::string& variable) {
  const std::string name = variable.substr(0, variable.find('=')) + "=";
  std::erase_if(environment, [&name](const std::string& old) { return old.starts_with(name); });
  environment.push_back(variable);
}

std::string with_process_number(std::string variable, std::uint32_t number) {
  constexpr std::string_view mark = "{process}";
  for (auto at = variable.find(mark); at != variable.npos; at = variable.find(mark, at)) {
    variable.replace(at, mark.size(), std::to_string(number));
  }
  return variable;
}

}  // namespace stepd::contained
