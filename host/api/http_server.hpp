#pragma once

#include <string>
#include <thread>
#include <vector>

#include "base/http/server.hpp"
#include "base/network/address_range.hpp"
#include "host/api/api.hpp"
#include "host/core/runtime/host.hpp"
#include "host/features/monitoring/recent_calls.hpp"

namespace stepd::http {

struct HttpSettings : ServerSettings {
  ApiSettings api{};
  std::vector<network::AddressRange> trusted_proxies{};
};

/// Returns the path as the routes know it, whether or not the proxy has removed the prefix.
[[nodiscard]] std::string_view route_path(const PublicUrl& url, std::string_view path);

/// stepd's routes behind an HTTP server. `start`, `stop` and `addresses` are those of Server.
class HttpServer {
 public:
  /// Host and access are borrowed and outlive it.
  HttpServer(runtime::Host& host, access::Access& access, const HttpSettings& settings);

  void start();
  /// The connections of workers go on, so that a stopping host still gets their results (U7).
  void stop();
  /// Returns when the connections of workers have ended. Destruction ends them, too.
  void close_workers() { server_.close_websockets(); }
  [[nodiscard]] std::vector<std::string> addresses() const { return server_.addresses(); }

 private:
  /// What the door knows itself.
  [[nodiscard]] ApiSettings with_own(ApiSettings own);
  void count_calls(const std::stop_token& stop);

  runtime::Host& host_;
  RecentCalls recent_calls_;
  Api api_;
  Server server_;
  std::jthread counter_;  // of calls by the minute
};

}  // namespace stepd::http
