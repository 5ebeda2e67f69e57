/// The input is all that a client sends after the handshake.

#include <string>

#include "base/http/websocket_frames.hpp"
#include "tests/fuzz/fuzz_target.hpp"
#include "tests/fuzz/reference_json.hpp"

namespace stepd::fuzz {
namespace {

using http::Frame;
using http::Opcode;

constexpr std::size_t text_bytes_max = 300;
constexpr std::size_t control_bytes_max = 125;
constexpr std::size_t header_bytes_max = 14;

struct Received {
  std::vector<Frame> frames{};
  std::string refusal{};
  friend bool operator==(const Received&, const Received&) = default;
};

Received receive(const Pieces& pieces) {
  http::FrameReader reader(text_bytes_max);
  Received received;
  std::string buffer;
  for (const std::string_view piece : pieces) {
    buffer += piece;
    for (;;) {
      const auto [taken, found] = reader.read(buffer);
      require(taken <= buffer.size(), "the reader takes only bytes that have arrived");
      buffer.erase(0, taken);
      if (const auto* violation = std::get_if<http::FrameViolation>(&found)) {
        received.refusal = http::close_frame(violation->code, violation->reason);
        return received;
      }
      if (!std::holds_alternative<Frame>(found)) break;
      received.frames.push_back(std::get<Frame>(found));
    }
    require(buffer.size() < header_bytes_max, "only an incomplete header stays in the buffer");
  }
  return received;
}

std::string masked_text_frame(std::string_view payload) {
  constexpr std::string_view mask = "\x37\xfa\x21\x3d";
  std::string frame;
  http::append_frame(frame, Opcode::text, payload);
  frame.resize(frame.size() - payload.size());
  frame[1] = static_cast<char>(frame[1] | '\x80');
  frame += mask;
  for (std::size_t at = 0; at < payload.size(); ++at) {
    frame += static_cast<char>(payload[at] ^ mask[at % mask.size()]);
  }
  return frame;
}

}  // namespace

void check_input(std::string_view input) {
  const Received received = receive({input});
  require(received == receive(split(input)), "the frames do not depend on how the bytes are split");
  require(received.refusal.size() <= 2 + control_bytes_max, "a refusal fits into a close frame");
  for (const Frame& frame : received.frames) {
    const bool is_text = frame.opcode == Opcode::text;
    require(frame.payload.size() <= (is_text ? text_bytes_max : control_bytes_max),
            "a payload is within its limit");
    require(!is_text || is_utf8(frame.payload), "a text message is UTF-8");
  }

  std::vector<Frame> expected;
  if (input.size() <= text_bytes_max && is_utf8(input)) {
    expected.push_back({Opcode::text, std::string(input)});
  }
  require(receive({masked_text_frame(input)}).frames == expected,
          "valid text arrives unchanged, and other text does not arrive");
}

}  // namespace stepd::fuzz
