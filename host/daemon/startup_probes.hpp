#pragma once

#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "base/http/server.hpp"
#include "host/core/runtime/clock.hpp"
#include "host/features/proxy/public_url.hpp"

namespace stepd::daemon {

struct Config;

/// Answers at the daemon's ports while a start takes long, for example because it waits for
/// the database: liveness is good, and all else gets 503 (X48). It begins after a few seconds, so
/// that in a usual start an open port means a daemon that serves. The Unix socket always means
/// that, because scripts wait for it. One thread uses it.
class StartupProbes {
 public:
  explicit StartupProbes(const Config& config);

  /// Frees the addresses. May be called twice.
  void stop();

 private:
  [[nodiscard]] bool try_address(const std::string& address);

  const http::CertificateFiles certificate_files_;
  const http::PublicUrl public_url_;
  const http::Carries carries_;
  const runtime::SystemClock clock_{};
  // The next three belong to `thread_` until it has ended.
  std::vector<std::string> unbound_;
  std::unique_ptr<http::Certificate> certificate_;
  std::vector<std::unique_ptr<http::Server>> servers_;
  std::jthread thread_;
};

}  // namespace stepd::daemon
