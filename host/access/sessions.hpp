#pragma once

#include <chrono>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

#include "host/access/caller.hpp"
#include "host/runtime/clock.hpp"

namespace stepd::access {

/// What browsers show in place of a token (X9); in memory, by hash. Any thread.
class Sessions {
 public:
  /// The clock is borrowed and outlives it.
  explicit Sessions(const runtime::Clock& clock) : clock_(clock) {}

  /// A secret that stands for the caller once, within a minute: it may stand in an address.
  [[nodiscard]] std::string invite(const Caller& caller);
  /// One that does for twelve hours. Of more than a hundred of one actor the oldest ends.
  [[nodiscard]] std::string begin(const Caller& caller);
  void end(const Caller& caller);

  [[nodiscard]] std::optional<Caller> shown(std::string_view secret);
  [[nodiscard]] bool goes_on(const Caller& caller);

 private:
  struct Held {
    Caller caller;  // of an invitation: without a session
    engine::SteadyPoint until;
  };
  void hold(const std::string& hash, Caller caller, engine::Duration span);

  const runtime::Clock& clock_;
  std::mutex mutex_;  // guards held_
  std::map<std::string, Held> held_;
};

}  // namespace stepd::access
