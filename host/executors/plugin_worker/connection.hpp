#pragma once

#include <functional>
#include <stop_token>
#include <string>

#include "base/endpoint/address.hpp"
#include "host/executors/plugin_worker/session.hpp"

namespace stepd::plugin_worker {

/// The daemon that a worker connects to.
struct Server {
  endpoint::Address address{};
  std::string ca_file{};
  /// Returns the present token, which may be empty. Any thread may call it.
  std::function<std::string()> token{};
};

/// Carries the frames of each of the build's sessions over a WebSocket, on a thread of its own, and
/// opens another whenever that ends.
void keep_connected(Session& session, const Server& server, const std::stop_token& stop);

}  // namespace stepd::plugin_worker
