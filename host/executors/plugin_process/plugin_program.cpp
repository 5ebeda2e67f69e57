#include "host/executors/plugin_process/plugin_program.hpp"

#include <fcntl.h>

#include <cerrno>
#include <system_error>

namespace stepd::contained {

std::filesystem::path plugin_program(const std::filesystem::path& daemon) {
  return (daemon.parent_path() / STEPD_PLUGIN_PROGRAM_FROM_DAEMON).lexically_normal();
}

plugin::FileDescriptor open_program(const std::string& path) {
  plugin::FileDescriptor program(::open(path.c_str(), O_PATH | O_CLOEXEC));
  if (!program.is_open()) {
    throw std::system_error(errno, std::generic_category(),
                            "cannot open " + path + ", which plugins run in; install stepd again");
  }
  return program;
}

}  // namespace stepd::contained
