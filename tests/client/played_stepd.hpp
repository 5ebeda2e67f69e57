#pragma once

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <boost/json.hpp>
#include <cstring>
#include <functional>
#include <map>
#include <mutex>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

#include "tests/support/temporary_folder.hpp"

/// What one request was.
struct Heard {
  std::string method;
  std::string path;
  std::map<std::string, std::string> headers;  // names in lower case
  std::string body;

  [[nodiscard]] boost::json::object json() const { return boost::json::parse(body).as_object(); }
};

struct Said {
  int status = 200;
  std::string body;
  bool hangs_up = false;  // without an answer
};

/// Answers on a unix socket as the test tells it to; keeps connections open as stepd does.
class PlayedStepd {
 public:
  using Answerer = std::function<Said(const Heard&)>;

  explicit PlayedStepd(Answerer answer) : answer_(std::move(answer)) { listen(); }
  ~PlayedStepd() { stop(); }
  PlayedStepd(const PlayedStepd&) = delete;
  PlayedStepd& operator=(const PlayedStepd&) = delete;

  [[nodiscard]] std::string address() const { return "unix:" + path(); }
  /// All requests until now.
  [[nodiscard]] std::vector<Heard> heard() {
    const std::lock_guard lock(mutex_);
    return heard_;
  }
  [[nodiscard]] std::size_t connections() {
    const std::lock_guard lock(mutex_);
    return open_.size();
  }

  void listen() {
    listener_ = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    std::strncpy(address.sun_path, path().c_str(), sizeof(address.sun_path) - 1);
    if (::bind(listener_, reinterpret_cast<const sockaddr*>(&address), sizeof(address)) != 0 ||
        ::listen(listener_, 16) != 0) {
      throw std::runtime_error("no socket at " + path());
    }
    accepting_ = std::jthread([this] {
      for (int peer = 0; (peer = ::accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC)) >= 0;) {
        const std::lock_guard lock(mutex_);
        open_.push_back(peer);
        serving_.emplace_back([this, peer] { serve(peer); });
      }
    });
  }

  /// As if the daemon had ended: every connection is closed, and there is no socket.
  void stop() {
    if (listener_ < 0) return;
    ::shutdown(listener_, SHUT_RDWR);
    accepting_.join();
    ::close(std::exchange(listener_, -1));
    ::unlink(path().c_str());
    for (const int peer : open_) ::shutdown(peer, SHUT_RDWR);
    serving_.clear();
    for (const int peer : open_) ::close(peer);
    open_.clear();
  }

 private:
  [[nodiscard]] std::string path() const { return (folder_.path() / "stepd.sock").string(); }

  void serve(int peer) {
    std::string text;
    while (read_until(peer, text, [&] { return text.find("\r\n\r\n") != text.npos; })) {
      const std::size_t end = text.find("\r\n\r\n") + 4;
      Heard request = head_of(text.substr(0, end));
      const std::string& length = request.headers["content-length"];
      const std::size_t whole = end + (length.empty() ? 0 : std::stoul(length));
      if (!read_until(peer, text, [&] { return text.size() >= whole; })) return;
      request.body = text.substr(end, whole - end);
      text.erase(0, whole);
      {
        const std::lock_guard lock(mutex_);
        heard_.push_back(request);
      }
      const Said said = answer_(request);
      if (said.hangs_up) {
        ::shutdown(peer, SHUT_RDWR);
        return;
      }
      const bool is_problem = said.status >= 400 && said.body.starts_with('{');
      const std::string reply = "HTTP/1.1 " + std::to_string(said.status) + " Said\r\n" +
                                (is_problem ? "Content-Type: application/problem+json\r\n" : "") +
                                "Content-Length: " + std::to_string(said.body.size()) + "\r\n\r\n" +
                                said.body;
      static_cast<void>(::send(peer, reply.data(), reply.size(), MSG_NOSIGNAL));
    }
  }

  static bool read_until(int peer, std::string& text, const std::function<bool()>& enough) {
    while (!enough()) {
      char piece[4096];
      const ssize_t count = ::recv(peer, piece, sizeof(piece), 0);
      if (count <= 0) return false;
      text.append(piece, static_cast<std::size_t>(count));
    }
    return true;
  }

  static Heard head_of(const std::string& text) {
    Heard request;
    const std::size_t space = text.find(' ');
    request.method = text.substr(0, space);
    request.path = text.substr(space + 1, text.find(' ', space + 1) - space - 1);
    if (request.method == "POST") {
      // Without the client's check of the release, the path matches no test's expectation.
      const std::size_t check = request.path.rfind("needs_stepd_1.5");
      request.path.resize(check == std::string::npos ? 0 : check - 1);
    }
    for (std::size_t at = text.find("\r\n") + 2; text.compare(at, 2, "\r\n") != 0;) {
      const std::size_t end = text.find("\r\n", at);
      const std::size_t colon = text.find(':', at);
      std::string name = text.substr(at, colon - at);
      for (char& letter : name) letter = static_cast<char>(std::tolower(letter));
      request.headers[name] = text.substr(colon + 2, end - colon - 2);
      at = end + 2;
    }
    return request;
  }

  stepd::support::TemporaryFolder folder_;
  const Answerer answer_;
  int listener_ = -1;
  std::mutex mutex_;
  std::vector<Heard> heard_;
  std::vector<int> open_;
  std::vector<std::jthread> serving_;
  std::jthread accepting_;
};
