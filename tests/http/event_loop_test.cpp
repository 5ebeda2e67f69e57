#include <Poco/Net/SocketAddress.h>
#include <Poco/Net/StreamSocket.h>

#include <atomic>
#include <catch2/catch.hpp>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <thread>

#include "base/http/server.hpp"

namespace stepd::http {
namespace {

/// Holds back whoever passes it until it is opened.
class Gate {
 public:
  void pass() {
    std::unique_lock lock(mutex_);
    ++arrived_;
    changed_.notify_all();
    changed_.wait(lock, [this] { return is_open_; });
  }
  [[nodiscard]] bool await(int count) {
    std::unique_lock lock(mutex_);
    return changed_.wait_for(lock, std::chrono::seconds(60), [&] { return arrived_ >= count; });
  }
  [[nodiscard]] int open() {
    const std::scoped_lock lock(mutex_);
    is_open_ = true;
    changed_.notify_all();
    return arrived_;
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  int arrived_ = 0;
  bool is_open_ = false;
};

/// Answers after another thread has woken it, or on its last turn if there is no such thread.
class WokenAnswer final : public Pending {
 public:
  explicit WokenAnswer(bool is_woken) : is_woken_(is_woken) {}

  std::optional<Answer> poll(const Turn& turn) override {
    if (turn.is_last || is_ready_) return Reply{.body = "done"};
    if (!is_woken_ || waker_.joinable()) return std::nullopt;
    waker_ = std::jthread([this, wake = turn.wake] {
      is_ready_ = true;
      wake();
      wake();  // possibly after the answer
    });
    return std::nullopt;
  }

 private:
  const bool is_woken_;
  std::atomic<bool> is_ready_ = false;
  std::jthread waker_;
};

/// The path of a request names its lane, and the query what it does.
struct LoopServer {
  LoopServer() { server.start(); }
  ~LoopServer() { static_cast<void>(gate.open()); }

  Answer answer(const Head& head) {
    if (head.query == "block") gate.pass();
    if (head.query != "later" && head.query != "never") return Reply{.body = "done"};
    return Later{std::make_shared<WokenAnswer>(head.query == "later")};
  }
  static Lane lane_of(const Head& head, std::optional<std::string_view>) {
    if (head.path == "/quick") return Lane::quick;
    return head.path == "/update" ? Lane::update : Lane::request;
  }
  [[nodiscard]] Poco::Net::StreamSocket begin(const std::string& target) const {
    Poco::Net::StreamSocket socket{Poco::Net::SocketAddress(server.addresses().at(0).substr(4))};
    socket.setReceiveTimeout(Poco::Timespan(60, 0));
    ask(socket, target);
    return socket;
  }
  static void ask(Poco::Net::StreamSocket& socket, const std::string& target) {
    const std::string request = "GET " + target + " HTTP/1.1\r\n\r\n";
    socket.sendBytes(request.data(), static_cast<int>(request.size()));
  }

  Gate gate;
  Server server{{.connected =
                     [this](const ListenAddress&, Carries, const Poco::Net::StreamSocket&) {
                       return [this](const Head& head, Body&) { return answer(head); };
                     },
                 .lane_of = lane_of,
                 .now = [] { return text::Instant{}; }},
                {.listen = {"tcp:127.0.0.1:0"}, .patience = {.idle = std::chrono::minutes(5)}}};
};

bool is_answered(Poco::Net::StreamSocket socket) {
  std::string text;
  char byte = 0;
  while (!text.ends_with("done") && socket.receiveBytes(&byte, 1) == 1) text += byte;
  return text.starts_with("HTTP/1.1 200") && text.ends_with("done");
}

TEST_CASE("quick work that blocks does not stop the event loop") {
  LoopServer served;
  const auto blocked = served.begin("/quick?block");
  REQUIRE(served.gate.await(1));

  CHECK(is_answered(served.begin("/quick")));

  CHECK(served.gate.open() == 1);
  CHECK(is_answered(blocked));
}

TEST_CASE("a full lane queues its work and leaves the other lanes free") {
  LoopServer served;
  std::deque<Poco::Net::StreamSocket> blocked;
  while (blocked.size() < 40) blocked.push_back(served.begin("/update?block"));
  REQUIRE(served.gate.await(16));

  CHECK(is_answered(served.begin("/request")));

  CHECK(served.gate.open() == 16);
  for (const auto& socket : blocked) CHECK(is_answered(socket));
}

TEST_CASE("no wake-up is lost between many clients and stopping answers those that wait") {
  LoopServer served;
  const auto waiting = served.begin("/request?never");
  std::atomic<int> answers = 0;
  const auto client = [&] {
    auto socket = served.begin("/quick");
    for (int round = 0; round < 25; ++round) {
      for (const char* target : {"/quick?later", "/request", "/update?later", "/quick"}) {
        if (is_answered(socket)) ++answers;
        LoopServer::ask(socket, target);
      }
      static_cast<void>(served.begin("/quick?later"));  // a client that leaves at once
    }
  };
  {
    std::deque<std::jthread> clients;
    while (clients.size() < 8) clients.emplace_back(client);
  }

  served.server.stop();

  CHECK(answers == 800);
  CHECK(is_answered(waiting));
  CHECK(served.server.connections().open == 0);
}

}  // namespace
}  // namespace stepd::http
