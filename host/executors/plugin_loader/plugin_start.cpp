#include "host/executors/plugin_loader/plugin_start.hpp"

#include <fcntl.h>

#include <future>
#include <thread>
#include <utility>

#include "base/system/file_descriptor.hpp"

namespace stepd::plugin {

std::filesystem::path crashed_file_of(std::filesystem::path module) {
  return module.replace_extension(".crashed");
}

void put_crashed_file(const std::filesystem::path& module) {
  const auto path = crashed_file_of(module);
  const FileDescriptor file(::open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
}

std::optional<std::string> run_init(engine::ModuleHash build, std::chrono::milliseconds limit,
                                    std::function<std::string()> init) {
  std::packaged_task<std::string()> task([build, init = std::move(init)] {
    const StartMark mark(build);
    return init();
  });
  std::future<std::string> answer = task.get_future();
  // Detached, because nothing ends a thread that hangs in somebody else's code.
  std::thread(std::move(task)).detach();
  if (answer.wait_for(limit) == std::future_status::ready) return answer.get();
  return std::nullopt;
}

}  // namespace stepd::plugin
