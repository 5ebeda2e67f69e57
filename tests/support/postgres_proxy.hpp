#pragma once

#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <array>
#include <cstdint>
#include <deque>
#include <list>
#include <mutex>
#include <string>
#include <string_view>
#include <thread>

#include "tests/support/postgres_server.hpp"

namespace stepd::support {

/// Stands between clients and a test's PostgreSQL, and cuts connections at the store's commits.
class PostgresProxy {
 public:
  enum class Cut : std::uint8_t {
    none,
    before_commit,  // the server does not get it
    after_commit,   // the client does not get the answer
    half_open       // like the first, and the server does not learn that the client is gone
  };

  explicit PostgresProxy(const PostgresServer& server) : server_(server.folder()) {
    const sockaddr_un address = address_in(folder_.path());
    if (::bind(listener_, reinterpret_cast<const sockaddr*>(&address), sizeof(address)) != 0 ||
        ::listen(listener_, 8) != 0) {
      throw std::system_error{errno, std::generic_category(), "the proxy cannot listen"};
    }
    thread_ = std::jthread([this](const std::stop_token& stop) { run(stop); });
  }
  PostgresProxy(const PostgresProxy&) = delete;
  PostgresProxy& operator=(const PostgresProxy&) = delete;
  ~PostgresProxy() {
    thread_ = {};
    ::close(listener_);
  }

  /// The same database as at this URL of the server.
  [[nodiscard]] std::string url(const std::string& direct) const {
    return direct + "&host=" + folder_.path().string();
  }
  /// One for each of the next commits.
  void cut(std::deque<Cut> cuts) {
    const std::scoped_lock lock(mutex_);
    cuts_ = std::move(cuts);
  }
  [[nodiscard]] std::size_t cuts_left() {
    const std::scoped_lock lock(mutex_);
    return cuts_.size();
  }

 private:
  struct Link {
    int client = -1;
    int server = -1;
    bool drops_answer = false;

    static void end(int& socket) {
      if (socket >= 0) ::close(std::exchange(socket, -1));
    }
    void end() {
      end(client);
      end(server);
    }
  };

  [[nodiscard]] static sockaddr_un address_in(const std::filesystem::path& folder) {
    sockaddr_un address{.sun_family = AF_UNIX};
    (folder / ".s.PGSQL.5432").string().copy(address.sun_path, sizeof(address.sun_path) - 1);
    return address;
  }
  /// Empty: it is closed.
  [[nodiscard]] static std::string read_from(int socket) {
    std::array<char, 65536> bytes{};
    const ssize_t count = ::read(socket, bytes.data(), bytes.size());
    return {bytes.data(), count > 0 ? static_cast<std::size_t>(count) : 0};
  }

  void run(const std::stop_token& stop) {
    std::list<Link> links;
    while (!stop.stop_requested()) {
      std::vector<pollfd> sockets{{.fd = listener_, .events = POLLIN}};
      for (const Link& link : links) {
        sockets.push_back({.fd = link.client, .events = POLLIN});
        sockets.push_back({.fd = link.server, .events = POLLIN});
      }
      if (::poll(sockets.data(), sockets.size(), 20) <= 0) continue;
      auto socket = sockets.begin();
      for (Link& link : links) {
        if ((++socket)->revents != 0) pass_request(link);
        if ((++socket)->revents != 0 && link.server >= 0) pass_answer(link);
      }
      if (sockets.front().revents != 0) links.push_back(accept_client());
    }
    for (Link& link : links) link.end();
  }

  [[nodiscard]] Link accept_client() const {
    Link link{.client = ::accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC),
              .server = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0)};
    const sockaddr_un address = address_in(server_);
    const auto* const any = reinterpret_cast<const sockaddr*>(&address);
    if (::connect(link.server, any, sizeof(address)) != 0) link.end();
    return link;
  }

  void pass_request(Link& link) {
    const std::string bytes = read_from(link.client);
    const Cut cut = bytes.find("INSERT INTO commit_log") != bytes.npos ? next_cut() : Cut::none;
    if (bytes.empty() || cut == Cut::before_commit) return link.end();
    if (cut == Cut::half_open) return Link::end(link.client);
    link.drops_answer = cut == Cut::after_commit;
    ::send(link.server, bytes.data(), bytes.size(), MSG_NOSIGNAL);
  }

  static void pass_answer(Link& link) {
    const std::string bytes = read_from(link.server);
    if (bytes.empty() || link.drops_answer) return link.end();
    ::send(link.client, bytes.data(), bytes.size(), MSG_NOSIGNAL);
  }

  [[nodiscard]] Cut next_cut() {
    const std::scoped_lock lock(mutex_);
    if (cuts_.empty()) return Cut::none;
    const Cut next = cuts_.front();
    cuts_.pop_front();
    return next;
  }

  std::filesystem::path server_;
  TemporaryFolder folder_;
  int listener_ = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  std::mutex mutex_;  // guards the next
  std::deque<Cut> cuts_;
  std::jthread thread_;
};

}  // namespace stepd::support
