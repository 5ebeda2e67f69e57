#pragma once

#include <functional>
#include <mutex>
#include <string_view>
#include <vector>

#include "host/core/call/step_call.hpp"

namespace stepd::contained {

/// Whose a line is that a process prints: its one call's, if there is no more than one, for nothing
/// else tells. Any thread.
class PrintOwners final {
 public:
  /// A call, or some at once (null), for as long as this lives.
  class Call {
   public:
    /// `read_out` hears what it has printed, before it is over, and is told whether no other call
    /// runs.
    Call(PrintOwners& owners, plugin::CallPorts* ports, std::function<void(bool alone)> read_out);
    ~Call();
    Call(const Call&) = delete;
    Call& operator=(const Call&) = delete;

   private:
    PrintOwners& owners_;
    plugin::CallPorts* const ports_;
    const std::function<void(bool alone)> read_out_;
  };

  /// False: it is no call's, or nobody knows whose.
  [[nodiscard]] bool log(std::string_view line);

 private:
  std::mutex mutex_;  // guards calls_, and their ports while they log
  std::vector<plugin::CallPorts*> calls_;
};

}  // namespace stepd::contained
