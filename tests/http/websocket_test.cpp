#include "base/http/websocket.hpp"

#include <Poco/Net/SocketAddress.h>
#include <Poco/Net/StreamSocket.h>

#include <catch2/catch.hpp>
#include <future>
#include <vector>

#include "base/http/server.hpp"

namespace stepd::http {
namespace {

using namespace std::string_literals;

std::string server_frame(std::string_view payload, Opcode opcode = Opcode::text) {
  std::string frame;
  append_frame(frame, opcode, payload);
  return frame;
}

/// `first` is the byte with the final bit and the opcode.
std::string client_frame(unsigned first, std::string payload) {
  const std::string mask = "\x37\xfa\x21\x3d";
  std::string header = server_frame(payload);
  header.resize(header.size() - payload.size());
  header[0] = static_cast<char>(first);
  header[1] = static_cast<char>(header[1] | '\x80');
  for (std::size_t at = 0; at < payload.size(); ++at) {
    payload[at] = static_cast<char>(payload[at] ^ mask[at % 4]);
  }
  return header + mask + payload;
}

std::vector<Frame> frames_in(std::string_view bytes, std::size_t piece_bytes) {
  FrameReader reader(70'000);
  std::vector<Frame> frames;
  std::string buffer;
  for (std::size_t at = 0; at < bytes.size(); at += piece_bytes) {
    buffer += bytes.substr(at, piece_bytes);
    for (;;) {
      const FrameReader::Read read = reader.read(buffer);
      buffer.erase(0, read.taken);
      if (std::holds_alternative<std::monostate>(read.found)) break;
      frames.push_back(std::get<Frame>(read.found));
    }
  }
  return frames;
}

TEST_CASE("WebSocket frames are those of the examples in RFC 6455") {
  CHECK(frames_in("\x81\x85\x37\xfa\x21\x3d\x7f\x9f\x4d\x51\x58", 100) ==
        std::vector<Frame>{{Opcode::text, "Hello"}});
  CHECK(server_frame("Hello") == "\x81\x05Hello");
  CHECK(server_frame(std::string(256, 'x'), Opcode::binary).starts_with("\x82\x7e\x01\x00x"s));
  CHECK(server_frame(std::string(65'536, 'x'), Opcode::binary)
            .starts_with("\x82\x7f\0\0\0\0\0\x01\0\0x"s));
}

TEST_CASE("WebSocket messages of any length are reassembled from any pieces") {
  const std::size_t piece_bytes = GENERATE(1U, 3U, 13U, 1'000'000U);
  std::string bytes = client_frame(0x01, "caf\xc3") + client_frame(0x89, "\xff") +
                      client_frame(0x00, "") + client_frame(0x80, "\xa9");
  std::vector<Frame> expected{{Opcode::ping, "\xff"}, {Opcode::text, "caf\xc3\xa9"}};
  for (const std::size_t length : {0U, 125U, 126U, 65'535U, 65'536U, 70'000U}) {
    expected.push_back({Opcode::text, std::string(length, 'x')});
    bytes += client_frame(0x81, expected.back().payload);
  }

  CHECK(frames_in(bytes, piece_bytes) == expected);
}

TEST_CASE("U8: a broken WebSocket frame is refused with its reason") {
  struct Row {
    std::string bytes;
    int code;
    std::string reason;
  };
  const std::vector<Row> rows{
      {"\x81\x01x", 1002, "not masked"},
      {client_frame(0xc1, "x"), 1002, "reserved bits"},
      {client_frame(0x83, "x"), 1002, "unknown opcode"},
      {client_frame(0x8b, "x"), 1002, "unknown opcode"},
      {client_frame(0x82, "x"), 1003, "binary"},
      {client_frame(0x09, "x"), 1002, "control frame"},
      {client_frame(0x89, std::string(126, 'x')), 1002, "control frame"},
      {client_frame(0x80, "x"), 1002, "no message"},
      {client_frame(0x01, "x") + client_frame(0x81, "x"), 1002, "previous one"},
      {client_frame(0x81, "x\xed\xa0\x80"), 1007, "UTF-8 at byte 1"},
      {client_frame(0x88, "\x03"), 1002, "status code"},
      {client_frame(0x88, "\x03\xed"), 1002, "status code"},
      {client_frame(0x88, "\x03\xe8\xff"), 1007, "UTF-8"},
      {client_frame(0x01, "123456") + client_frame(0x80, "12345"), 1009, "more than 10 bytes"},
      {client_frame(0x01, "x") + "\x80" + std::string(13, '\xff'), 1009, "more than 10 bytes"}};
  for (const Row& row : rows) {
    CAPTURE(row.reason);
    const auto violation = std::get<FrameViolation>(FrameReader(10).read(row.bytes).found);
    CHECK(static_cast<int>(violation.code) == row.code);
    CHECK_THAT(violation.reason, Catch::Contains(row.reason));
  }
}

class EchoReceiver final : public WebSocketReceiver {
 public:
  EchoReceiver(std::shared_ptr<WebSocketSender> sender, std::promise<void>& ended)
      : sender_(std::move(sender)), ended_(ended) {}
  ~EchoReceiver() override { ended_.set_value(); }
  void receive(std::string_view message) override { sender_->send(std::string(message)); }
  void violated(const std::string&) override { sender_->send("violated"); }

 private:
  std::shared_ptr<WebSocketSender> sender_;
  std::promise<void>& ended_;
};

/// A server that echoes, and its one client.
struct EchoSocket {
  static constexpr std::size_t queued_bytes_max = std::size_t{32} << 20U;

  /// `early` is sent together with the handshake.
  explicit EchoSocket(const std::string& early = {}) {
    server.start();
    client.connect(Poco::Net::SocketAddress(server.addresses().at(0).substr(4)));
    client.setReceiveTimeout(Poco::Timespan(60, 0));
    client.setSendTimeout(Poco::Timespan(60, 0));
    write(
        "GET / HTTP/1.1\r\nUpgrade: WebSocket\r\nConnection: keep-alive, Upgrade\r\n"
        "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n" +
        early);
    REQUIRE(
        reads("HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
              "Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n"));
    sender = connected.get_future().get();
  }

  Answer answer(const Head& head) {
    return Upgrade{accept_websocket(head), queued_bytes_max, queued_bytes_max,
                   [this](const std::shared_ptr<WebSocketSender>& given) {
                     connected.set_value(given);
                     return std::make_unique<EchoReceiver>(given, ended);
                   }};
  }
  void write(const std::string& bytes) {
    client.sendBytes(bytes.data(), static_cast<int>(bytes.size()));
  }
  [[nodiscard]] bool reads(const std::string& expected) {
    std::string bytes(expected.size(), '\0');
    client.receiveBytes(bytes.data(), static_cast<int>(bytes.size()), MSG_WAITALL);
    return bytes == expected;
  }
  [[nodiscard]] bool receiver_ends() {
    return ended.get_future().wait_for(std::chrono::seconds(60)) == std::future_status::ready;
  }

  std::promise<std::shared_ptr<WebSocketSender>> connected;
  std::promise<void> ended;
  std::shared_ptr<WebSocketSender> sender;
  Server server{
      {.connected =
           [this](const ListenAddress&, Carries, const Poco::Net::StreamSocket&) {
             return [this](const Head& head, Body&) { return answer(head); };
           },
       .lane_of = [](const Head&, std::optional<std::string_view>) { return Lane::request; },
       .now = [] { return text::Instant{}; }},
      {.listen = {"tcp:127.0.0.1:0"},
       .patience = {.idle = std::chrono::hours(1), .reply = std::chrono::hours(1)}}};
  Poco::Net::StreamSocket client;
};

TEST_CASE("a WebSocket answers messages and pings and the closing handshake") {
  EchoSocket echo(client_frame(0x81, "early"));
  CHECK(echo.reads(server_frame("early")));

  echo.write(client_frame(0x8a, "unasked") + client_frame(0x89, "there?"));
  CHECK(echo.reads(server_frame("there?", Opcode::pong)));

  echo.write(client_frame(0x88, "\x03\xe8"));
  CHECK(echo.reads("\x88\x02\x03\xe8"));
  CHECK(echo.receiver_ends());
}

TEST_CASE("a WebSocket keeps reading while its client does not read") {
  EchoSocket echo;
  const std::string message(std::size_t{1} << 20U, 'x');
  const std::string frame = client_frame(0x81, message);

  for (int count = 0; count < 24; ++count) echo.write(frame);

  for (int count = 0; count < 24; ++count) REQUIRE(echo.reads(server_frame(message)));
}

TEST_CASE("a WebSocket sends the messages of another thread in order and then closes") {
  EchoSocket echo;
  std::string expected;

  for (int number = 0; number < 2000; ++number) {
    echo.sender->send(std::to_string(number));
    expected += server_frame(std::to_string(number));
    if (number % 7 == 0) REQUIRE(echo.reads(std::exchange(expected, {})));
  }
  echo.sender->close();
  echo.sender->send("too late");

  CHECK(echo.reads(expected + close_frame(CloseCode::normal)));
}

TEST_CASE("a WebSocket keeps the order of messages that are written at once or have to wait") {
  EchoSocket echo;
  std::string expected;

  // The client reads only at the end, so the socket fills up in the middle of a message.
  for (int number = 0; number < 3000; ++number) {
    const std::string message = std::to_string(number) + std::string(4000, 'x');
    number == 5 ? echo.sender->send(message) : echo.sender->send_at_once(message);
    expected += server_frame(message);
  }

  CHECK(echo.reads(expected));
  echo.write(client_frame(0x81, "afterwards"));
  CHECK(echo.reads(server_frame("afterwards")));
}

TEST_CASE("U8: a WebSocket reports a violation before it closes") {
  EchoSocket echo;

  echo.write(client_frame(0x82, "x") + client_frame(0x81, "ignored"));

  CHECK(echo.reads(server_frame("violated") +
                   close_frame(CloseCode::unsupported_data, "a message is binary: send text")));
}

TEST_CASE("U8: a WebSocket whose client never reads ends when its queue is full") {
  EchoSocket echo;

  for (int count = 0; count < 8; ++count) {
    echo.sender->send(std::string(EchoSocket::queued_bytes_max / 4, 'x'));
  }

  CHECK(echo.receiver_ends());
  echo.server.close_websockets();
  CHECK(echo.server.connections().open == 0);
}

TEST_CASE("U7: a WebSocket outlasts the stop of its server") {
  EchoSocket echo;

  echo.server.stop();
  echo.write(client_frame(0x81, "still here"));
  CHECK(echo.reads(server_frame("still here")));

  echo.sender->send("last");
  echo.server.close_websockets();
  echo.sender->send("too late");
  CHECK(echo.reads(server_frame("last") + close_frame(CloseCode::going_away)));
}

}  // namespace
}  // namespace stepd::http
