#include "plugins/http/exchange.hpp"

#include <Poco/Base64Encoder.h>
#include <Poco/Exception.h>
#include <Poco/Net/HTTPRequest.h>
#include <Poco/Net/NetException.h>
#include <Poco/Net/SSLException.h>
#include <Poco/Net/SecureStreamSocket.h>
#include <Poco/Net/SocketStream.h>
#include <Poco/Net/StreamSocket.h>

#include <iostream>
#include <optional>
#include <sstream>

#include "plugins/http/connection.hpp"
#include "plugins/http/interruption.hpp"
#include "plugins/http/plain_bytes.hpp"
#include "plugins/http/statuses.hpp"

namespace http {
namespace {

using Cause = ExchangeFailed::Cause;
using Sent = ExchangeFailed::Sent;

/// To the server, or to the proxy before it.
[[nodiscard]] Poco::Net::StreamSocket connect(const Outgoing& outgoing,
                                              const std::optional<Proxy>& proxy,
                                              const stepd::network::EgressGuard& egress,
                                              Interruption& interruption) {
  if (!outgoing.socket.empty()) {
    egress.check_socket(outgoing.socket);
    try {
      return connect(outgoing.socket, interruption);
    } catch (const ExchangeFailed& failed) {
      throw ExchangeFailed{failed.cause(),
                           "could not connect to " + outgoing.socket + ": " + failed.what()};
    }
  }
  const Poco::URI& url = outgoing.url;
  const auto host = proxy ? proxy->host : url.getHost();
  const auto port = proxy ? proxy->port : url.getPort();
  if (proxy) egress.check_behind_proxy(url.getHost(), url.getPort());
  try {
    return connect(proxy ? addresses_of(host) : permitted_addresses(host, port, egress), port,
                   interruption);
  } catch (const ExchangeFailed& failed) {
    throw ExchangeFailed{failed.cause(), "could not connect to " +
                                             std::string{proxy ? "the proxy " : ""} + host + ":" +
                                             std::to_string(port) + ": " + failed.what()};
  }
}

void authorize(Poco::Net::HTTPRequest& request, const Proxy& proxy) {
  if (proxy.credentials.empty()) return;
  std::ostringstream text;
  Poco::Base64Encoder encoder{text};
  encoder.rdbuf()->setLineLength(0);
  encoder << proxy.credentials;
  encoder.close();
  request.set("Proxy-Authorization", "Basic " + text.str());
}

/// What is sent over the connection afterwards goes to the server itself (RFC 9110, 9.3.6).
void open_tunnel(const Poco::Net::StreamSocket& socket, const Poco::URI& url, const Proxy& proxy) {
  Poco::Net::SocketStream stream{socket};
  stream.exceptions(std::ios::badbit);
  const auto& host = url.getHost();
  const auto place = (host.find(':') == std::string::npos ? host : "[" + host + "]") + ":" +
                     std::to_string(url.getPort());
  Poco::Net::HTTPRequest request{"CONNECT", place, Poco::Net::HTTPMessage::HTTP_1_1};
  request.set("Host", place);
  authorize(request, proxy);
  request.write(stream);
  stream.flush();
  const auto head = read_head(stream);
  if (head.status / 100 == 2) return;
  throw ExchangeFailed{Cause::unreachable, "the proxy " + proxy.host + " answered " +
                                               std::to_string(head.status) + " " + head.reason +
                                               " when asked for " + place};
}

/// `proxy` is told the whole address (RFC 9112, 3.2.2); null: there is none, or it sees nothing.
void send(std::ostream& stream, const Outgoing& outgoing, const Proxy* proxy, bool is_kept) {
  const auto target = proxy == nullptr ? outgoing.target
                                       : "http://" + outgoing.url.getAuthority() + outgoing.target;
  Poco::Net::HTTPRequest request{outgoing.method, target, Poco::Net::HTTPMessage::HTTP_1_1};
  request.setHost(outgoing.url.getHost(), outgoing.url.getPort());
  request.setKeepAlive(is_kept);
  if (proxy != nullptr) authorize(request, *proxy);
  for (const auto& [name, value] : outgoing.headers) request.set(name, value);
  if (!outgoing.body.empty() || outgoing.method != "GET") {
    request.setContentLength64(static_cast<Poco::Int64>(outgoing.body.size()));
  }
  request.write(stream);
  stream << outgoing.body;
  stream.flush();
}

[[nodiscard]] Incoming receive(std::istream& stream, std::size_t body_bytes_max) {
  try {
    Incoming incoming{.head = read_head(stream)};
    if (incoming.head.cut) return incoming;
    incoming.body_cut = !read_body(stream, incoming.head, body_bytes_max, incoming.body);
    return incoming;
  } catch (const Poco::Net::SSLException& error) {
    // Unlike after a failed handshake, the server may have the request.
    throw ExchangeFailed{Cause::broken_answer, error.displayText()};
  }
}

/// Connections to one place are as good as each other.
[[nodiscard]] std::string place_of(const Outgoing& outgoing, const std::optional<Proxy>& proxy) {
  const auto server = outgoing.url.getScheme() + "://" + outgoing.url.getAuthority();
  if (proxy) return server + " by " + proxy->host + ":" + std::to_string(proxy->port);
  return outgoing.socket.empty() ? server : outgoing.socket;
}

class Conversation {
 public:
  Conversation(const Outgoing& outgoing, const Bounds& bounds, Interruption& interruption,
               const Surroundings& surroundings)
      : outgoing_{outgoing},
        bounds_{bounds},
        interruption_{interruption},
        surroundings_{surroundings},
        proxy_{outgoing.socket.empty() ? proxy_for(outgoing.url, surroundings.proxies)
                                       : std::nullopt} {}

  [[nodiscard]] Sent sent() const { return sent_; }

  [[nodiscard]] Incoming hold() {
    if (surroundings_.kept == nullptr) {
      auto connection = new_connection();
      return talk(connection, true).incoming;
    }
    const auto place = place_of(outgoing_, proxy_);
    const auto kept = surroundings_.kept->take(place);
    auto connection = kept ? *kept : new_connection();
    auto [incoming, is_free] = talk(connection, !kept);
    // Here nobody watches over it any more who might end it.
    if (is_free && interruption_.cause() == Interruption::Cause::none) {
      surroundings_.kept->keep(place, connection);
    }
    return std::move(incoming);
  }

 private:
  struct Talk {
    Incoming incoming;
    bool is_free = false;  // the connection, for another one
  };

  void next_wait() const {
    if (bounds_.is_each) interruption_.restart();
  }
  [[nodiscard]] Poco::Net::StreamSocket new_connection() const {
    auto connection = connect(outgoing_, proxy_, surroundings_.egress, interruption_);
    next_wait();
    return connection;
  }
  /// `connection` becomes the safe one that is made over it.
  [[nodiscard]] Talk talk(Poco::Net::StreamSocket& connection, bool is_new) {
    const int number = connection.impl()->sockfd();
    if (outgoing_.url.getScheme() != "https") {
      PlainBytes bytes{number, interruption_};
      std::iostream stream{&bytes};
      return talk_by(stream, proxy_ ? &*proxy_ : nullptr);
    }
    const Interruption::Watch watch{interruption_, number};
    if (is_new) {
      if (proxy_) open_tunnel(connection, outgoing_.url, *proxy_);
      connection = Poco::Net::SecureStreamSocket::attach(connection, outgoing_.url.getHost(),
                                                         surroundings_.tls);
    }
    Poco::Net::SocketStream stream{connection};
    return talk_by(stream, nullptr);
  }
  [[nodiscard]] Talk talk_by(std::iostream& stream, const Proxy* proxy) {
    // A stream would turn what went wrong into a silent end.
    stream.exceptions(std::ios::badbit);
    sent_ = Sent::possibly;
    send(stream, outgoing_, proxy, surroundings_.kept != nullptr);
    next_wait();
    Talk talk{receive(stream, bounds_.body_bytes_max)};
    talk.is_free = !talk.incoming.body_cut && !needs_new_connection(talk.incoming.head.status) &&
                   is_at_end(stream, talk.incoming.head);
    return talk;
  }

  const Outgoing& outgoing_;
  const Bounds& bounds_;
  Interruption& interruption_;
  const Surroundings& surroundings_;
  const std::optional<Proxy> proxy_;
  Sent sent_ = Sent::never;
};

}  // namespace

Incoming exchange(const Outgoing& outgoing, const Bounds& bounds,
                  const Surroundings& surroundings) {
  Interruption interruption{bounds.stop_fd, bounds.timeout};
  std::optional<Conversation> conversation;
  // A socket shut down in the middle fails in many ways; they all mean the interruption.
  const auto failed = [&](Cause cause, const std::string& message) {
    const Sent sent = conversation ? conversation->sent() : Sent::never;
    switch (interruption.cause()) {
      case Interruption::Cause::stopped:
        return ExchangeFailed{Cause::stopped, "asked to stop", sent};
      case Interruption::Cause::timed_out:
        return ExchangeFailed{
            Cause::timed_out,
            "no whole answer within " + std::to_string(bounds.timeout.count()) + " ms", sent};
      case Interruption::Cause::none:
        break;
    }
    return ExchangeFailed{cause, message, sent};
  };
  try {
    return conversation.emplace(outgoing, bounds, interruption, surroundings).hold();
  } catch (const ExchangeFailed& error) {
    throw failed(error.cause(), error.what());
  } catch (const Poco::Net::SSLException& error) {
    throw failed(Cause::tls, error.displayText());
  } catch (const Poco::Net::DNSException& error) {
    throw failed(Cause::unreachable, error.displayText());
  } catch (const Poco::Exception& error) {
    throw failed(Cause::broken_answer, error.displayText());
  }
}

}  // namespace http
