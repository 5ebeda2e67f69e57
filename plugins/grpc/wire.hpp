#pragma once

#include <chrono>
#include <map>
#include <memory>
#include <string>

#include "plugins/grpc/call.hpp"

namespace rpc {

/// One message there and one back, as bytes.
struct Exchange {
  std::string method;  // "shop.Orders/Place"
  std::string message;
  std::map<std::string, std::string> metadata;
  std::chrono::steady_clock::time_point end;
};

/// The connection itself. Any thread.
class Wire final {
 public:
  explicit Wire(const Endpoint& endpoint);
  ~Wire();
  Wire(const Wire&) = delete;
  Wire& operator=(const Wire&) = delete;

  /// Throws CallFailed: stopped, denied, status, or bad_answer for one over 4 MiB.
  [[nodiscard]] std::string exchange(const Exchange& exchange, int stop_fd) const;

 private:
  class Channel;

  std::unique_ptr<Channel> channel_;
};

}  // namespace rpc
