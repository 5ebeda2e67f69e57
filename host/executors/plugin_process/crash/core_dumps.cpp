#include "host/executors/plugin_process/crash/core_dumps.hpp"

#include <sys/wait.h>

#include <fstream>
#include <map>

namespace stepd::contained {

std::string describe_core_dump(const std::filesystem::path& folder, int status,
                               const std::string& program) {
  std::string pattern;
  std::getline(std::ifstream("/proc/sys/kernel/core_pattern"), pattern);
  if (!WCOREDUMP(status)) {
    return "none was written; check `ulimit -Hc`, the free space and kernel.core_pattern (" +
           pattern + ")";
  }
  std::error_code missing;
  const std::filesystem::directory_iterator file(folder, missing);
  if (file == end(file)) return "written as kernel.core_pattern says (" + pattern + ")";
  return "gdb " + program + " " + file->path().string();
}

void remove_old_core_dumps(const std::filesystem::path& plugin_folder) {
  constexpr std::size_t dumps_kept = 3;
  std::error_code stays;  // What cannot be removed is tried again after the next crash.
  std::multimap<std::filesystem::file_time_type, std::filesystem::path> dumps;
  for (std::filesystem::directory_iterator dump(plugin_folder, stays); dump != end(dump);
       dump.increment(stays)) {
    dumps.emplace(dump->last_write_time(stays), dump->path());
  }
  for (; dumps.size() > dumps_kept; dumps.erase(dumps.begin())) {
    std::filesystem::remove_all(dumps.begin()->second, stays);
  }
}

}  // namespace stepd::contained
