#pragma once

#include <sys/types.h>

#include <functional>
#include <stop_token>
#include <string_view>

namespace stepd::workshop {

/// A debugger for one process: gdb on this terminal, where there are both; else whatever the user
/// attaches.
class Debugger final {
 public:
  /// Prints instructions, and waits until a debugger attaches, the process ends or `stop` is set.
  Debugger(pid_t process, const std::stop_token& stop,
           const std::function<void(std::string_view text)>& say);
  /// Has gdb let go of the process and end.
  ~Debugger();
  Debugger(const Debugger&) = delete;
  Debugger& operator=(const Debugger&) = delete;

 private:
  pid_t gdb_ = 0;  // 0: the user's own
};

}  // namespace stepd::workshop
