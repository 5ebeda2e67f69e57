#pragma once

#include <chrono>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

#include "base/http/server.hpp"

namespace stepd::daemon {

/// Answers `GET /live` and `GET /ready` for `stepd worker --health`. Any thread may call it.
class HealthChecks {
 public:
  /// Listens on HOST:PORT. Throws http::ListenError.
  explicit HealthChecks(const std::string& address);

  /// The main loop calls it in each round, with why the worker takes no calls or an empty text.
  void report(std::string unreadiness);

 private:
  [[nodiscard]] http::Reply reply_to(std::string_view path) const;

  mutable std::mutex mutex_;  // It guards the next two.
  std::string unreadiness_ = "the worker is loading its plugins";
  std::optional<std::chrono::steady_clock::time_point> reported_at_;
  http::Server server_;
};

}  // namespace stepd::daemon
