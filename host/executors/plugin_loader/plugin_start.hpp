#pragma once

#include <chrono>
#include <filesystem>
#include <functional>
#include <optional>
#include <string>

#include "base/system/alternate_stack.hpp"
#include "host/core/call/current_call.hpp"
#include "model/id.hpp"

/// The start of a plugin in this process, which may hang and may bring the process down.
namespace stepd::plugin {

/// Says that this thread loads or starts this build, for as long as it lives.
class StartMark final {
 public:
  explicit StartMark(engine::ModuleHash build) : start_{.module = build} {}

 private:
  const AlternateStack stack_;
  const CurrentCall start_;
  const CallMark mark_{start_};
};

/// The file that says that this build has brought a process down; it is tried again without it.
[[nodiscard]] std::filesystem::path crashed_file_of(std::filesystem::path module);
/// Where it cannot be made, nobody is blamed for a crash.
void put_crashed_file(const std::filesystem::path& module);

/// Runs the `init` of this build on a thread of its own and passes on what it answers; nothing when
/// it takes longer than `limit`: then it goes on, and whatever it uses must live as long as it
/// does. Throws std::system_error when there is no thread to be had.
[[nodiscard]] std::optional<std::string> run_init(engine::ModuleHash build,
                                                  std::chrono::milliseconds limit,
                                                  std::function<std::string()> init);

}  // namespace stepd::plugin
