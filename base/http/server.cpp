#include "base/http/server.hpp"

#include <Poco/Environment.h>
#include <Poco/Exception.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <deque>
#include <exception>
#include <optional>
#include <system_error>
#include <thread>
#include <utility>

#include "base/http/connection.hpp"
#include "base/http/event_loop.hpp"
#include "base/http/listener.hpp"
#include "base/http/text.hpp"

namespace stepd::http {
namespace {

constexpr Patience overflow_patience{.idle = std::chrono::seconds(2),
                                     .reply = std::chrono::seconds(10)};

/// Readable for good once it is given.
class StopSignal {
 public:
  StopSignal() : descriptor_(::eventfd(0, EFD_CLOEXEC)) {
    if (descriptor_ < 0) throw std::system_error(errno, std::generic_category(), "eventfd");
  }
  ~StopSignal() { ::close(descriptor_); }
  StopSignal(const StopSignal&) = delete;
  StopSignal& operator=(const StopSignal&) = delete;

  void give() const { ::eventfd_write(descriptor_, 1); }
  [[nodiscard]] int descriptor() const { return descriptor_; }
  /// Waits a little for it; true when it has been given.
  [[nodiscard]] bool given_within(std::chrono::milliseconds span) const {
    pollfd wait{descriptor_, POLLIN, 0};
    return ::poll(&wait, 1, static_cast<int>(span.count())) > 0;
  }

 private:
  int descriptor_;
};

/// Poco keeps to itself in `what` what it has to say.
std::string words_of(const std::exception& error) {
  const auto* of_poco = dynamic_cast<const Poco::Exception*>(&error);
  return of_poco != nullptr ? of_poco->displayText() : error.what();
}

/// One address, its acceptor's thread, and who may speak there.
struct Door {
  Door(const std::string& text, Carries carries_)
      : address(parse_listen_address(text, carries_)), carries(carries_), listener(address) {
    address.port = listener.port().value_or(0);
  }
  ListenAddress address;
  Carries carries;
  Listener listener;
  std::thread acceptor;
};

/// The configured limit applies only where tokens are shown.
Reply too_many_connections(const ServerSettings& settings) {
  const char* const remedy = settings.carries != Carries::no_tokens
                                 ? ", or raise connections_max in the configuration"
                                 : "";
  Reply reply = reply_to({.status = 503,
                          .code = "too_many_connections",
                          .detail = "the limit of " + std::to_string(settings.connections_max) +
                                    " open connections is reached: try again later" + remedy});
  reply.fields = "Retry-After: 1\r\n";
  return reply;
}

/// Told without waiting for it: this thread takes in everybody.
void turn_away(int descriptor, const Reply& refusal) {
  const std::string reply =
      "HTTP/1.1 503 Service Unavailable\r\nContent-Type: application/problem+json\r\n" +
      refusal.fields +
      "Connection: close\r\nContent-Length: " + std::to_string(refusal.body.size()) + "\r\n\r\n" +
      refusal.body;
  ::send(descriptor, reply.data(), reply.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
}

std::string dashboard_at(const Door& door) {
  const std::string scheme = door.address.has_tls ? "https://" : "http://";
  if (!Poco::Net::IPAddress(door.address.host).isWildcard()) {
    return scheme + door.listener.text().substr(4);
  }
  return scheme + Poco::Environment::nodeName() + ":" + std::to_string(door.address.port);
}

}  // namespace

struct Server::State {
  State(Handler application, ServerSettings given)
      : handler(std::move(application)), settings(std::move(given)) {}

  Handler handler;
  ServerSettings settings;
  std::atomic<bool> ending = false;
  StopSignal stop_signal;
  std::deque<Door> doors;  // their acceptors refer to them
  std::string dashboard;   // set before anybody can ask
  Connections connections{settings.connections_max};
  const ConnectionScope scope{.handler = handler,
                              .head_limits = settings.head_limits,
                              .too_many = too_many_connections(settings),
                              .report = settings.report,
                              .ending = ending};
  EventLoop loop;

  void listen();
  void accept_from(Door& door);
  void serve(std::optional<Poco::Net::StreamSocket>& socket, const Door& door);
};

void Server::State::listen() {
  for (const std::string& text : settings.listen) {
    const Door& door = doors.emplace_back(text, settings.carries);
    if (!door.address.is_unix() && dashboard.empty()) dashboard = dashboard_at(door);
  }
  if (!settings.listen_dtm.empty()) doors.emplace_back(settings.listen_dtm, Carries::no_tokens);
}

void Server::State::accept_from(Door& door) {
  constexpr std::chrono::milliseconds breath(100);
  for (;;) {
    try {
      auto socket = door.listener.accept(stop_signal.descriptor());
      if (!socket) return;
      serve(socket, door);
    } catch (const std::exception& error) {
      // No descriptors are left, most likely; connections that end give some back.
      settings.report("connection not accepted address=" + door.listener.text() +
                      " reason=" + in_quotes(words_of(error)));
      if (stop_signal.given_within(breath)) return;
    }
  }
}

void Server::State::serve(std::optional<Poco::Net::StreamSocket>& socket, const Door& door) {
  if (!socket) return;
  const int descriptor = socket->impl()->sockfd();
  auto place = connections.admit(descriptor, door.address.is_unix());
  if (!place) {
    if (!door.address.has_tls) turn_away(descriptor, scope.too_many);
    return;
  }
  const Patience patience = place->is_in_overflow() ? overflow_patience : settings.patience;
  std::optional<TlsLine> tls;
  if (door.address.has_tls) tls.emplace(*settings.certificate->in_force().context);
  auto connection =
      std::make_unique<Connection>(Wire(*socket, patience, std::move(tls)), std::move(place), scope,
                                   handler.connected(door.address, door.carries, *socket));
  // Whoever holds a copy keeps the socket open, so the connection's has to be the last one.
  socket.reset();
  loop.run(descriptor, std::move(connection));
}

Server::Server(Handler handler, ServerSettings settings)
    : state_(std::make_unique<State>(std::move(handler), std::move(settings))) {}

Server::~Server() { close_websockets(); }

void Server::start() {
  try {
    state_->listen();
  } catch (const ListenError&) {
    state_->doors.clear();
    throw;
  }
  state_->loop.start();
  for (Door& door : state_->doors) {
    door.acceptor = std::thread([this, &door] { state_->accept_from(door); });
  }
}

void Server::stop() {
  state_->ending = true;
  state_->stop_signal.give();
  for (Door& door : state_->doors) {
    if (door.acceptor.joinable()) door.acceptor.join();
  }
  state_->connections.stop();
  state_->doors.clear();
}

void Server::close_websockets() {
  stop();
  state_->connections.close_websockets();
  state_->loop.stop();
}

std::vector<std::string> Server::addresses() const {
  std::vector<std::string> texts;
  for (const Door& door : state_->doors) texts.push_back(door.listener.text());
  return texts;
}

ConnectionFigures Server::connections() const { return state_->connections.figures(); }

std::string Server::dashboard() const { return state_->dashboard; }

}  // namespace stepd::http
