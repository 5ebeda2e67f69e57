#include "base/http/body.hpp"

#include <Poco/Net/StreamSocketImpl.h>
#include <sys/socket.h>

#include <array>
#include <catch2/catch.hpp>

namespace stepd::http {
namespace {

/// Each piece arrives in a separate read.
std::string chunked_body_of(const std::vector<std::string>& pieces) {
  std::array<int, 2> ends{};
  REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM, 0, ends.data()) == 0);
  Poco::Net::StreamSocket client(new Poco::Net::StreamSocketImpl(ends[0]));
  Wire wire(Poco::Net::StreamSocket(new Poco::Net::StreamSocketImpl(ends[1])), {}, std::nullopt);
  Body body(wire, {.chunked = true});
  for (const std::string& piece : pieces) {
    client.sendBytes(piece.data(), static_cast<int>(piece.size()));
    wire.allow_read();
    if (body.gather()) break;
  }
  return std::string(body.all(100));
}

TEST_CASE("the limit of a chunk line is the same when its CR and LF arrive separately") {
  const std::string longest = "2;" + std::string(1022, 'x');
  const std::string rest = "\n{}\r\n0\r\n\r\n";

  CHECK(chunked_body_of({longest + "\r" + rest}) == "{}");
  CHECK(chunked_body_of({longest + "\r", rest}) == "{}");
  CHECK_THROWS_AS(chunked_body_of({longest + "x\r" + rest}), Refusal);
  CHECK_THROWS_AS(chunked_body_of({longest + "x\r", rest}), Refusal);
}

TEST_CASE("a later chunk's line has the same limit as the first") {
  const std::string longest = "1\r\n{\r\n1;" + std::string(1022, 'x');
  const std::string rest = "\r\n}\r\n0\r\n\r\n";

  CHECK(chunked_body_of({longest + rest}) == "{}");
  CHECK_THROWS_AS(chunked_body_of({longest + "x" + rest}), Refusal);
}

TEST_CASE("a chunk line or a trailer without end is refused") {
  const std::string start = GENERATE("2;", "2;a=\"\r\n", "0\r\nA: ");

  CHECK_THROWS_AS(chunked_body_of({start, std::string(32UL * 1024, 'x')}), Refusal);
}

TEST_CASE("chunks may arrive byte by byte") {
  const auto [sent, body] = GENERATE(table<std::string, std::string>(
      {{"0\r\n\r\n", ""},
       {"00\r\nA: b\r\n\r\n", ""},
       {"01\r\n0\r\n2;a=b\r\n\r\n\r\n0\r\nA: b\r\n\r\n", "0\r\n"}}));
  std::vector<std::string> bytes;
  for (const char byte : sent) bytes.emplace_back(1, byte);

  CHECK(chunked_body_of(bytes) == body);
}

}  // namespace
}  // namespace stepd::http
