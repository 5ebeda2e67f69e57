#include <Poco/Net/SocketAddress.h>
#include <Poco/Net/StreamSocket.h>

#include <algorithm>
#include <array>
#include <catch2/catch.hpp>
#include <functional>
#include <vector>

#include "base/http/server.hpp"
#include "tests/support/watched.hpp"

namespace stepd::http {
namespace {

using namespace std::chrono_literals;

/// More than the buffers of two sockets hold.
constexpr std::size_t download_mebibytes = 24;

class LargeSource final : public Source {
 public:
  explicit LargeSource(tests::Watched<bool>& is_cut_off) : is_cut_off_(is_cut_off) {}

  Next produce(std::string& out, const Turn& turn) override {
    if (turn.is_last) is_cut_off_.change([](bool& is_cut_off) { is_cut_off = true; });
    out.assign(std::size_t{1} << 20U, 'x');
    return ++pieces_ < download_mebibytes ? Next::more : Next::end;
  }

 private:
  tests::Watched<bool>& is_cut_off_;
  std::size_t pieces_ = 0;
};

struct SlowClientServer {
  explicit SlowClientServer(ServerSettings settings)
      : server(handler(), on_port(std::move(settings))) {
    server.start();
  }
  ~SlowClientServer() { release_monitors(); }

  static ServerSettings on_port(ServerSettings settings) {
    settings.listen = {"tcp:127.0.0.1:0"};
    return settings;
  }
  Handler handler() {
    return {.connected =
                [this](const ListenAddress&, Carries, const Poco::Net::StreamSocket&) {
                  return [this](const Head& head, Body&) { return answer(head); };
                },
            .lane_of =
                [](const Head& head, std::optional<std::string_view>) {
                  if (head.path == "/probe") return Lane::probe;
                  return head.path == "/monitor" ? Lane::monitor : Lane::request;
                },
            .now = [] { return text::Instant{}; }};
  }
  Answer answer(const Head& head) {
    if (head.path == "/monitor") static_cast<void>(is_released.wait_until(std::identity{}));
    if (head.path == "/stream") return Stream{std::make_shared<LargeSource>(is_cut_off)};
    if (head.path != "/download") return Reply{};
    return Download{.source = std::make_shared<LargeSource>(is_cut_off)};
  }
  void release_monitors() {
    is_released.change([](bool& value) { value = true; });
  }
  [[nodiscard]] Poco::Net::StreamSocket send(const std::string& bytes) const {
    Poco::Net::StreamSocket socket{Poco::Net::SocketAddress(server.addresses().at(0).substr(4))};
    socket.setReceiveTimeout(Poco::Timespan(60, 0));
    socket.sendBytes(bytes.data(), static_cast<int>(bytes.size()));
    return socket;
  }
  [[nodiscard]] Poco::Net::StreamSocket get(const std::string& path) const {
    return send("GET " + path + " HTTP/1.1\r\n\r\n");
  }

  tests::Watched<bool> is_cut_off;
  tests::Watched<bool> is_released;
  Server server;
};

/// Returns all that the server sends until it closes the connection.
std::string whole_reply(Poco::Net::StreamSocket socket) {
  std::string text;
  std::array<char, 65536> piece{};
  while (const int bytes = socket.receiveBytes(piece.data(), piece.size())) {
    text.append(piece.data(), static_cast<std::size_t>(bytes));
  }
  return text;
}

TEST_CASE("X46: idle and slow connections beyond the limit make room for a probe") {
  const SlowClientServer served({.patience = {.idle = 1h}, .connections_max = 1});
  const std::string begun = GENERATE(as<std::string>{}, "", "GET /pro",
                                     "POST /probe HTTP/1.1\r\nContent-Length: 9\r\n\r\n");
  std::vector<Poco::Net::StreamSocket> held{served.send("")};
  while (held.size() < 100) held.push_back(served.send(begun));

  CHECK_THAT(whole_reply(served.get("/probe")), Catch::StartsWith("HTTP/1.1 200"));
  CHECK_THAT(whole_reply(served.get("/other")), Catch::Contains("too_many_connections"));
  CHECK_THAT(whole_reply(held.at(1)), Catch::Contains("too_many_connections"));
  CHECK(served.server.connections().open == 1);
}

TEST_CASE("X46: monitoring requests that block take only half of the room beyond the limit") {
  SlowClientServer served({.patience = {.idle = 1h}, .connections_max = 1});
  std::vector<Poco::Net::StreamSocket> held{served.send("")};
  while (held.size() <= 64) held.push_back(served.get("/monitor"));
  REQUIRE(tests::eventually([&] { return served.server.connections().connections_refused == 32; }));

  CHECK_THAT(whole_reply(served.get("/probe")), Catch::StartsWith("HTTP/1.1 200"));

  served.release_monitors();
  CHECK(std::count_if(held.begin() + 1, held.end(), [](const auto& socket) {
          return whole_reply(socket).starts_with("HTTP/1.1 200");
        }) == 32);
}

TEST_CASE("X47: the time limit of a reply does not apply to a download or a stream") {
  const SlowClientServer served({.patience = {.idle = 1h, .reply = 0ms}});

  const std::string reply = whole_reply(served.get(GENERATE("/download", "/stream")));

  CHECK(reply.size() - (reply.find("\r\n\r\n") + 4) == download_mebibytes << 20U);
}

TEST_CASE("X47: a reader that pauses for too long is cut off") {
  SlowClientServer served({.patience = {.idle = 1h, .reply = 1h, .pause = 10ms}});

  const auto reader = served.get("/download");

  CHECK(served.is_cut_off.wait_until(std::identity{}));
  CHECK(tests::eventually([&] { return served.server.connections().open == 0; }));
}

TEST_CASE("X47: a paused reader does not keep the server from stopping") {
  SlowClientServer served({.patience = {.idle = 1h, .reply = 0ms}});
  const auto reader = served.get("/download");
  REQUIRE(reader.poll(Poco::Timespan(60, 0), Poco::Net::Socket::SELECT_READ));

  served.server.stop();

  CHECK(served.is_cut_off.copy());
}

}  // namespace
}  // namespace stepd::http
