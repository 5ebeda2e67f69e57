#pragma once

#include <arpa/inet.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <boost/json/object.hpp>
#include <cerrno>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <system_error>
#include <thread>

/// A server that answers as no mail server should. It takes connections one after the other,
/// each of which ends with `play`.
class PlayedServer {
 public:
  class Line {
   public:
    explicit Line(int connection) : connection_{connection} {}

    /// False once nobody listens any more.
    bool say(std::string_view text) const {
      return ::send(connection_, text.data(), text.size(), MSG_NOSIGNAL) ==
             static_cast<ssize_t>(text.size());
    }
    /// The next line without its end; empty at the end of the connection, too.
    [[nodiscard]] std::string hear() const {
      std::string line;
      for (char letter = 0; ::recv(connection_, &letter, 1, 0) == 1 && letter != '\n';) {
        if (letter != '\r') line += letter;
      }
      return line;
    }
    /// Answers every command as it should be, up to DATA and its 354.
    void play_until_message() const {
      say("220 played.test ready\r\n");
      for (auto command = hear(); !command.empty(); command = hear()) {
        if (command == "DATA") break;
        say("250 fine\r\n");
      }
      say("354 go on\r\n");
    }
    void hear_message() const {
      while (hear() != ".") {
      }
    }

   private:
    int connection_;
  };

  explicit PlayedServer(std::function<void(const Line&)> play) {
    socklen_t size = sizeof place_;
    listening_ = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const bool is_listening =
        ::bind(listening_, reinterpret_cast<sockaddr*>(&place_), size) == 0 &&
        ::listen(listening_, 1) == 0 &&
        ::getsockname(listening_, reinterpret_cast<sockaddr*>(&place_), &size) == 0;
    if (!is_listening) throw std::system_error{errno, std::generic_category(), "no port is free"};
    thread_ = std::jthread{[this, play = std::move(play)] {
      for (int connection = 0;
           (connection = ::accept4(listening_, nullptr, nullptr, SOCK_CLOEXEC)) >= 0;) {
        play(Line{connection});
        ::close(connection);
      }
    }};
  }
  ~PlayedServer() {
    ::shutdown(listening_, SHUT_RDWR);
    thread_.join();
    ::close(listening_);
  }
  PlayedServer(const PlayedServer&) = delete;
  PlayedServer& operator=(const PlayedServer&) = delete;

  /// Until a connection waits for its turn.
  void wait_for_another() const {
    pollfd waiting{listening_, POLLIN, 0};
    ::poll(&waiting, 1, -1);
  }

  /// Of a server in the plugin's configuration.
  [[nodiscard]] boost::json::object settings() const {
    return {{"host", "127.0.0.1"},
            {"port", ntohs(place_.sin_port)},
            {"security", "none"},
            {"from", "shop@example.org"}};
  }

 private:
  sockaddr_in place_{.sin_family = AF_INET,
                     .sin_port = 0,
                     .sin_addr = {.s_addr = htonl(INADDR_LOOPBACK)},
                     .sin_zero = {}};
  int listening_ = -1;
  std::jthread thread_;
};
