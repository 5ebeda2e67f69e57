/// The input is all that a client sends on one connection.

#include <Poco/Net/StreamSocketImpl.h>
#include <sys/socket.h>

#include <array>
#include <string>

#include "base/http/connection.hpp"
#include "tests/fuzz/fuzz_target.hpp"

namespace stepd::fuzz {
namespace {

// The limits are small, so that short inputs reach them.
constexpr http::HeadLimits head_limits{.bytes_max = 256, .target_bytes_max = 64, .fields_max = 6};
constexpr std::size_t echo_bytes_max = 64;
constexpr std::size_t echo_line_bytes_max = 16;

/// Echoes a body that it reads line by line, like the route for batches.
class LineEcho final : public http::Pending {
 public:
  explicit LineEcho(http::Body& body) : lines_(body, echo_line_bytes_max) {}

  std::optional<http::Answer> poll(const http::Turn& /*turn*/) override {
    while (const auto line = lines_.next()) {
      require(line->text.size() <= echo_line_bytes_max, "a line is within its limit");
      echo_.append(line->too_long ? "(too long)" : line->text).append("\n");
    }
    if (!lines_.has_ended()) return std::nullopt;
    return http::Reply{.body = echo_};
  }

 private:
  http::BodyLines lines_;
  std::string echo_;
};

http::Answer echo_request(const http::Head& head, http::Body& body) {
  require(head.path.starts_with('/'), "a path is absolute");
  require(head.path.size() + head.query.size() <= head_limits.target_bytes_max &&
              head.fields.size() <= head_limits.fields_max,
          "a head is within its limits");
  require(!head.field("Content-Length") || !head.field("Transfer-Encoding"),
          "the length of a body is unambiguous");
  std::string echo = std::string(head.method).append(head.path).append(head.query);
  for (const http::Field& field : head.fields) echo.append(field.name).append(field.value);
  require(echo.find_first_of("\r\n\0", 0, 3) == std::string::npos,
          "no part of a head contains a line break or a null byte");
  if (head.path == "/lines") return http::Later{std::make_shared<LineEcho>(body)};

  const std::string_view content = body.raw(echo_bytes_max);
  require(content.size() <= echo_bytes_max, "a body is within its limit");
  require(head.chunked || content.size() == head.length, "a body has its declared length");
  return http::Reply{.body = echo.append(content)};
}

/// Advances the connection until it needs input, and returns what it has sent to the client.
std::string output_of(http::Connection& connection, int client) {
  using What = http::Await::What;
  const http::Waker wake = [] {};
  std::string output;
  std::array<char, 4096> bytes{};
  for (;;) {
    const What what = connection.advance({wake, http::Lane::request, true}).what;
    for (ssize_t size = 0; (size = ::recv(client, bytes.data(), bytes.size(), 0)) > 0;) {
      output.append(bytes.data(), static_cast<std::size_t>(size));
    }
    if (what == What::readable || what == What::end) return output;
  }
}

std::string replies_to(const Pieces& pieces) {
  std::array<int, 2> ends{};
  require(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends.data()) == 0,
          "the fuzzer can open a pair of sockets");
  const Poco::Net::StreamSocket client(new Poco::Net::StreamSocketImpl(ends[0]));
  const Poco::Net::StreamSocket server(new Poco::Net::StreamSocketImpl(ends[1]));
  const http::Handler handler{.lane_of = [](const auto&, auto) { return http::Lane::request; },
                              .now = [] { return text::Instant{}; }};
  const std::atomic<bool> ending = false;
  const auto report = [](const std::string& error) {
    require(false, ("no request causes an internal error; " + error).c_str());
  };
  const http::ConnectionScope scope{handler, head_limits, {}, report, ending};
  http::Connections connections(1);
  const std::chrono::hours patience(1);
  http::Connection connection(http::Wire(server, {patience, patience, patience}, std::nullopt),
                              connections.admit(ends[1], true), scope, echo_request);

  std::string replies;
  for (const std::string_view piece : pieces) {
    require(::send(ends[0], piece.data(), piece.size(), MSG_NOSIGNAL) == std::ssize(piece),
            "the input fits into the socket");
    replies += output_of(connection, ends[0]);
  }
  ::shutdown(ends[0], SHUT_WR);
  return replies + output_of(connection, ends[0]);
}

/// The server sends an interim reply only if the body has not arrived yet.
std::string without_interim_replies(std::string replies) {
  constexpr std::string_view interim = "HTTP/1.1 100 Continue\r\n\r\n";
  for (auto at = replies.find(interim); at != std::string::npos; at = replies.find(interim)) {
    replies.erase(at, interim.size());
  }
  return replies;
}

}  // namespace

void check_input(std::string_view input) {
  require(without_interim_replies(replies_to({input})) ==
              without_interim_replies(replies_to(split(input))),
          "the replies do not depend on how the bytes are split");
}

}  // namespace stepd::fuzz
