#pragma once

#include <functional>

#include "base/http/body.hpp"
#include "base/http/head.hpp"
#include "base/http/listener.hpp"
#include "base/http/reply.hpp"
#include "base/time/instant.hpp"

namespace stepd::http {

/// Answers the requests of one connection, one at a time. A Refusal that it throws is
/// sent as its problem document; any other std::exception is reported and answered with 500.
using RequestHandler = std::function<Answer(const Head& head, Body& body)>;

/// The application behind a server. Any thread.
struct Handler {
  /// Called once for each accepted connection. The address outlives the connection.
  std::function<RequestHandler(const ListenAddress& address, Carries carries,
                               const Poco::Net::StreamSocket& socket)>
      connected;
  /// Where a request is to be handled. `body` is absent unless it is small and has arrived.
  /// A GET in the lane `probe` or `monitor` is also answered beyond the connection limit.
  std::function<Lane(const Head& head, std::optional<std::string_view> body)> lane_of;
  /// The time for the Date header.
  std::function<text::Instant()> now;
  /// Maps the path of a request to the one that the other functions see. The result is a part of
  /// the argument or a literal.
  std::function<std::string_view(std::string_view)> route_path = [](std::string_view path) {
    return path;
  };
};

}  // namespace stepd::http
