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

}  // namespace
}  // namespace stepd::http
