#include "host/executors/plugin_worker/connection.hpp"

#include <Poco/Buffer.h>
#include <Poco/Net/HTTPClientSession.h>
#include <Poco/Net/HTTPResponse.h>
#include <Poco/Net/NetException.h>
#include <Poco/Net/WebSocket.h>
#include <poll.h>
#include <sys/eventfd.h>

#include <algorithm>
#include <array>
#include <random>
#include <utility>

#include "base/endpoint/connect.hpp"
#include "host/executors/workers/workers.hpp"

namespace stepd::plugin_worker {
namespace {

using Poco::Net::HTTPResponse;
using Poco::Net::WebSocket;
using std::chrono::milliseconds;

/// stepd has answered 401 or 403.
struct AccessDenied : std::runtime_error {
  using std::runtime_error::runtime_error;
};

/// Poco discards the body of a refused handshake, so the status has to explain it.
WebSocket open_socket(const Server& server, const std::string& token, Clock::duration patience) {
  Poco::Net::StreamSocket socket = endpoint::connect(server.address, server.ca_file);
  const Poco::Timespan timeout(patience / std::chrono::microseconds(1));
  socket.setReceiveTimeout(timeout);
  socket.setSendTimeout(timeout);
  Poco::Net::HTTPClientSession http(socket);
  auto request = endpoint::request_to(server.address, "/v1/workers:connect", token);
  HTTPResponse response;
  try {
    WebSocket opened(http, request, response);
    opened.setMaxPayloadSize(static_cast<int>(workers::frame_bytes_max));
    return opened;
  } catch (const Poco::Exception&) {
    const bool is_unknown = response.getStatus() == HTTPResponse::HTTP_UNAUTHORIZED;
    if (!is_unknown && response.getStatus() != HTTPResponse::HTTP_FORBIDDEN) throw;
    std::string fact =
        is_unknown ? "the token is unknown, revoked or expired" : "the token lacks the role work";
    if (token.empty()) fact = "the server needs a token";
    throw AccessDenied(fact +
                       "; create one with `stepctl token add NAME --role work --steps PREFIX`, and "
                       "pass it with --token-file");
  }
}

void send_text(WebSocket& socket, const std::string& frame) {
  if (!frame.empty()) socket.sendFrame(frame.data(), static_cast<int>(frame.size()));
}

/// Waits for data or a wakeup of the session, and returns true for data.
bool wait_for_data(WebSocket& socket, const HostSession& session) {
  constexpr int wait_ms_max = 1000;
  if (socket.available() > 0) return true;
  std::array<pollfd, 2> watched{
      {{socket.impl()->sockfd(), POLLIN, 0}, {session.wakeups(), POLLIN, 0}}};
  ::poll(watched.data(), watched.size(), wait_ms_max);
  eventfd_t count = 0;
  if (watched[1].revents != 0) ::eventfd_read(session.wakeups(), &count);
  return watched[0].revents != 0;
}

/// Returns one whole message, or an empty text after a control frame.
std::string receive_text(WebSocket& socket) {
  std::string message;
  while (message.size() <= workers::frame_bytes_max) {
    Poco::Buffer<char> payload(0);
    int flags = 0;
    const int size = socket.receiveFrame(payload, flags);
    const auto bits = static_cast<unsigned>(flags);
    const unsigned opcode = bits & unsigned{WebSocket::FRAME_OP_BITMASK};
    if ((size <= 0 && flags == 0) || opcode == WebSocket::FRAME_OP_CLOSE) break;
    if (opcode < WebSocket::FRAME_OP_CLOSE) {
      message.append(payload.begin(), payload.size());
      if ((bits & unsigned{WebSocket::FRAME_FLAG_FIN}) != 0) return message;
      continue;
    }
    constexpr int pong = int{WebSocket::FRAME_FLAG_FIN} + int{WebSocket::FRAME_OP_PONG};
    if (opcode == WebSocket::FRAME_OP_PING) socket.sendFrame(payload.begin(), size, pong);
    if (message.empty()) return message;
  }
  throw std::runtime_error("the connection was closed");
}

/// Runs one connection.
void converse(HostSession& session, const Server& server) {
  WebSocket socket = open_socket(server, server.token(), session.patience());
  send_text(socket, session.hello());
  while (const auto frame = session.next_frame()) {
    send_text(socket, *frame);
    if (wait_for_data(socket, session)) session.receive(receive_text(socket));
  }
}

/// Returns why the connection has failed, or an empty text.
std::string failure_of_connection(HostSession& session, const Server& server) {
  try {
    converse(session, server);
  } catch (const AccessDenied& denial) {
    session.refuse(denial.what());
  } catch (const workers::BadMessage& error) {
    session.refuse(std::string("the server has broken the protocol: ") + error.what());
  } catch (const Poco::Exception& error) {
    return error.displayText();
  } catch (const std::exception& error) {
    return error.what();
  }
  return {};
}

void keep_one_connected(HostSession& session, const Server& server, const std::stop_token& stop) {
  constexpr milliseconds delay_min{100};
  constexpr milliseconds delay_max{2000};
  std::random_device chance;
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::string reported;
  milliseconds delay = delay_min;
  while (!stop.stop_requested()) {
    const Clock::time_point began_at = Clock::now();
    const std::string failure =
        session.wants_connection() ? failure_of_connection(session, server) : "";
    const bool was_welcomed = session.disconnected();
    if (was_welcomed) reported.clear();
    if (!failure.empty() && session.wants_connection() &&
        std::exchange(reported, failure) != failure) {
      session.shared().report(cluster::LogLine::Level::info, "waiting for stepd",
                              to_text(server.address) + ": " + failure);
    }
    const auto limit = std::chrono::ceil<milliseconds>(session.patience() / 4);
    delay = was_welcomed ? delay_min : std::min({2 * delay, delay_max, limit});
    const milliseconds pause = delay * std::uniform_int_distribution(50, 100)(chance) / 100;
    std::condition_variable_any().wait_for(lock, stop, began_at + pause - Clock::now(),
                                           [] { return false; });
  }
}

}  // namespace

void keep_connected(Session& session, const Server& server, const std::stop_token& stop) {
  std::map<std::shared_ptr<HostSession>, std::jthread> threads;
  std::mutex mutex;
  std::unique_lock lock(mutex);
  while (!stop.stop_requested()) {
    const HostSessions all = session.host_sessions();
    try {
      for (const auto& each : all) {
        if (threads.contains(each)) continue;
        threads.emplace(each, [each, &server](const std::stop_token& own_stop) {
          keep_one_connected(*each, server, own_stop);
        });
      }
    } catch (const std::system_error& error) {
      all.front()->shared().report(cluster::LogLine::Level::warning, "not connected", error.what());
    }
    std::erase_if(threads,
                  [&all](const auto& entry) { return std::ranges::count(all, entry.first) == 0; });
    std::condition_variable_any().wait_for(lock, stop, milliseconds(100), [] { return false; });
  }
}

}  // namespace stepd::plugin_worker
