#pragma once

#include <Poco/Net/Context.h>
#include <Poco/URI.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <stdexcept>
#include <string>

#include "host/network/egress_guard.hpp"
#include "plugins/http/answer.hpp"
#include "plugins/http/kept_connections.hpp"
#include "plugins/http/proxy.hpp"

namespace http {

struct Outgoing {
  std::string method;  // "GET"
  Poco::URI url;       // http or https, with a host
  std::string target;  // path and query, as they are sent
  std::map<std::string, std::string> headers;
  std::string body;
  std::string socket{};  // the path of a UNIX socket, in place of the URL's host and port
};

struct Bounds {
  // Of all but looking up the host's name: the resolver has its own time, see resolv.conf(5).
  std::chrono::milliseconds timeout{};
  std::size_t body_bytes_max = 0;
  int stop_fd = -1;      // once readable, the exchange ends at the next wait; -1: none
  bool is_each = false;  // the timeout: of connecting, of sending and of the answer each
};

/// What an exchange needs of its surroundings.
struct Surroundings {
  Poco::Net::Context::Ptr tls;  // for https alone
  ProxyVariables proxies;
  // Borrowed: connections go there and come from there; null: each exchange has one of its own.
  KeptConnections* kept = nullptr;
  // It checks each new connection, so `kept` must not be shared with another guard.
  stepd::network::EgressGuard egress{};
};

struct Incoming {
  Head head;
  std::string body;
  bool body_cut = false;  // it was longer than body_bytes_max; of a cut head it is not read
};

/// No answer, or half of one. Whether the server acted on a request that was sent is not known.
class ExchangeFailed : public std::runtime_error {
 public:
  enum class Cause { unreachable, tls, timed_out, stopped, broken_answer };
  enum class Sent : std::uint8_t { never, possibly };

  ExchangeFailed(Cause cause, const std::string& message, Sent sent = Sent::possibly)
      : std::runtime_error{message}, cause_{cause}, sent_{sent} {}
  [[nodiscard]] Cause cause() const { return cause_; }
  /// The exchange failed before the first byte of the request was written.
  [[nodiscard]] bool was_never_sent() const { return sent_ == Sent::never; }

 private:
  Cause cause_;
  Sent sent_;
};

/// Sends one request, once, and reads the answer whole (RFC 9112). Redirects are answers like any
/// other. Throws ExchangeFailed, or network::AddressDenied before it connects. Any thread.
[[nodiscard]] Incoming exchange(const Outgoing& outgoing, const Bounds& bounds,
                                const Surroundings& surroundings);

}  // namespace http
