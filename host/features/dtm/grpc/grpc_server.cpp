#include "host/features/dtm/grpc/grpc_server.hpp"

#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <map>
#include <optional>
#include <span>
#include <system_error>
#include <thread>
#include <utility>

#include "base/http/listener.hpp"
#include "base/http/text.hpp"
#include "base/system/file_descriptor.hpp"

namespace stepd::dtm_grpc {
namespace {

using namespace std::chrono_literals;
using plugin::FileDescriptor;

constexpr std::chrono::milliseconds tick = 50ms;
constexpr auto swept_every = 1s;
constexpr auto client_patience = 30s;  // to send a request, or to read a response
constexpr auto stop_patience = 2s;     // to read the last responses

/// Keys in epoll. Connections have those above.
constexpr std::uint64_t listener_key = 0;
constexpr std::uint64_t signal_key = 1;

int checked(int result, const char* what) {
  if (result < 0) throw std::system_error(errno, std::generic_category(), what);
  return result;
}

struct Client {
  Client(FileDescriptor connected, std::string from, std::atomic<std::size_t>& memory_used)
      : socket(std::move(connected)),
        peer(std::move(from)),
        session(socket.number(), memory_used) {}

  FileDescriptor socket;
  std::string peer;
  GrpcSession session;
  std::uint32_t awaited = EPOLLIN;
};

}  // namespace

class GrpcServer::Loop {
 public:
  Loop(const std::string& address, CallHandler handler,
       std::function<void(const std::string&)> report)
      : report_(std::move(report)),
        listener_(std::in_place, http::parse_listen_address(address, http::Carries::no_tokens)),
        dispatcher_(std::move(handler), [this] { signal(); }) {
    if (listener_) {
      address_ = listener_->text();
      checked(::fcntl(listener_->descriptor(), F_SETFL, O_NONBLOCK), "fcntl");
    }
    watch(EPOLL_CTL_ADD, signal_.number(), signal_key, EPOLLIN);
    watch_listener(EPOLL_CTL_ADD, EPOLLIN);
    thread_ = std::jthread([this](const std::stop_token& stop) { run(stop); });
  }

  [[nodiscard]] const std::string& address() const { return address_; }

 private:
  void signal() const { ::eventfd_write(signal_.number(), 1); }

  void watch(int operation, int descriptor, std::uint64_t key, std::uint32_t events) const {
    epoll_event event{.events = events, .data = {.u64 = key}};
    checked(::epoll_ctl(epoll_.number(), operation, descriptor, &event), "epoll_ctl");
  }

  void watch_listener(int operation, std::uint32_t events) {
    if (listener_) watch(operation, listener_->descriptor(), listener_key, events);
    is_accepting_ = events != 0;
  }

  void run(const std::stop_token& stop) {
    const std::stop_callback wake(stop, [this] { signal(); });
    while (!stop.stop_requested()) turn();
    watch_listener(EPOLL_CTL_DEL, 0);
    listener_.reset();
    for_each_client([this](std::uint64_t key, Client& client) {
      client.session.shut_down();
      dispatcher_.hurry(key);
    });
    while (!dispatcher_.is_empty()) turn();
    const Clock::time_point end = Clock::now() + stop_patience;
    while (!clients_.empty() && Clock::now() < end) turn();
  }

  void turn() {
    const bool is_idle = clients_.empty() && is_accepting_;
    const std::chrono::milliseconds timeout = dispatcher_.is_empty() ? swept_every : tick;
    std::array<epoll_event, 64> events{};
    const int count = ::epoll_wait(epoll_.number(), events.data(), events.size(),
                                   is_idle ? -1 : static_cast<int>(timeout.count()));
    for (const epoll_event& event :
         std::span(events).first(static_cast<std::size_t>(std::max(count, 0)))) {
      const std::uint64_t key = event.data.u64;
      if (key == listener_key) {
        accept();
      } else if (key == signal_key) {
        send_responses();
      } else {
        with_client(key, [](Client& client) {
          if (!client.session.is_blocked()) client.session.receive();
        });
      }
    }
    keep_time(Clock::now());
  }

  void keep_time(Clock::time_point now) {
    if (now - ticked_at_ < tick) return;
    ticked_at_ = now;
    dispatcher_.wake_due(now);
    if (now - swept_at_ < swept_every) return;
    swept_at_ = now;
    for_each_client(
        [now](std::uint64_t, Client& client) { client.session.expire(now - client_patience); });
    if (listener_ && !is_accepting_) watch_listener(EPOLL_CTL_MOD, EPOLLIN);
  }

  void accept() {
    if (!listener_) return;
    sockaddr_storage from{};
    socklen_t from_size = sizeof from;
    auto* const from_address = reinterpret_cast<sockaddr*>(&from);
    const int accepted =
        ::accept4(listener_->descriptor(), from_address, &from_size, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (accepted < 0 && (errno == EAGAIN || errno == EINTR || errno == ECONNABORTED)) return;
    try {
      FileDescriptor socket(checked(accepted, "accept"));
      if (clients_.size() >= connections_max && !close_longest_idle()) return;
      const int on = 1;
      ::setsockopt(accepted, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
      std::array<char, NI_MAXHOST> peer{};
      ::getnameinfo(from_address, from_size, peer.data(), peer.size(), nullptr, 0, NI_NUMERICHOST);
      watch(EPOLL_CTL_ADD, accepted, ++last_key_, EPOLLIN);
      clients_.try_emplace(last_key_, std::move(socket), peer.data(), memory_used_);
    } catch (const std::exception& error) {
      // Most likely no descriptors are left. The next sweep tries again.
      report_("connection not accepted address=" + address_ +
              " reason=" + http::in_quotes(error.what()));
      watch_listener(EPOLL_CTL_MOD, 0);
    }
  }

  /// False: every connection has calls under way.
  bool close_longest_idle() {
    const auto idle_since = [](const auto& entry) { return entry.second.session.idle_since(); };
    const auto longest = std::ranges::min_element(clients_, {}, idle_since);
    if (idle_since(*longest) == Clock::time_point::max()) return false;
    longest->second.session.shut_down();
    longest->second.session.send();
    close(longest);
    return true;
  }

  /// The responses for one connection leave in one write.
  void send_responses() {
    eventfd_t count = 0;
    ::eventfd_read(signal_.number(), &count);
    auto finished = dispatcher_.take_finished();
    std::ranges::sort(finished, {}, &CallDispatcher::Finished::id);
    for (auto first = finished.begin(); first != finished.end();) {
      const std::uint64_t key = first->id.connection;
      const auto last = std::find_if(first, finished.end(),
                                     [key](const auto& each) { return each.id.connection != key; });
      with_client(key, [&](Client& client) {
        for (const auto& [id, response] : std::span(first, last)) {
          client.session.respond(id.stream, response);
        }
      });
      first = last;
    }
  }

  /// Changes a session, then does what follows from that. The connection may be closed afterwards.
  template <class Change>
  void with_client(std::uint64_t key, const Change& change) {
    const auto found = clients_.find(key);
    if (found == clients_.end()) return;
    Client& client = found->second;
    try {
      change(client);
      client.session.send();
      GrpcSession::Events events = client.session.take_events();
      for (Request& request : events.requests) {
        dispatcher_.begin(key, std::move(request), client.peer);
      }
      for (const std::int32_t stream : events.abandoned) dispatcher_.hurry({key, stream});
      if (client.session.has_ended()) return close(found);
      const std::uint32_t awaited = client.session.is_blocked() ? EPOLLOUT : EPOLLIN;
      if (std::exchange(client.awaited, awaited) != awaited) {
        watch(EPOLL_CTL_MOD, client.socket.number(), key, awaited);
      }
    } catch (const std::exception& error) {
      report_("connection failed reason=" + http::in_quotes(error.what()));
      close(found);
    }
  }

  template <class Change>
  void for_each_client(const Change& change) {
    for (auto next = clients_.begin(); next != clients_.end();) {
      const std::uint64_t key = (next++)->first;
      with_client(key, [&](Client& client) { change(key, client); });
    }
  }

  void close(std::map<std::uint64_t, Client>::iterator client) {
    dispatcher_.hurry(client->first);
    // Closing would not remove it while a child process that is starting shares the socket.
    ::epoll_ctl(epoll_.number(), EPOLL_CTL_DEL, client->second.socket.number(), nullptr);
    clients_.erase(client);
  }

  const std::function<void(const std::string&)> report_;
  const FileDescriptor epoll_{checked(::epoll_create1(EPOLL_CLOEXEC), "epoll_create1")};
  const FileDescriptor signal_{checked(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK), "eventfd")};
  std::optional<http::Listener> listener_;  // absent when stopping
  std::string address_;
  bool is_accepting_ = false;
  std::atomic<std::size_t> memory_used_ = 0;
  std::map<std::uint64_t, Client> clients_;
  std::uint64_t last_key_ = signal_key;
  Clock::time_point ticked_at_;
  Clock::time_point swept_at_;
  CallDispatcher dispatcher_;
  std::jthread thread_;
};

GrpcServer::GrpcServer(const std::string& address, CallHandler handler,
                       std::function<void(const std::string&)> report)
    : loop_(std::make_unique<Loop>(address, std::move(handler), std::move(report))) {}

GrpcServer::~GrpcServer() = default;

const std::string& GrpcServer::address() const { return loop_->address(); }

}  // namespace stepd::dtm_grpc
