#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>

/// The server's side of WebSocket framing (RFC 6455, section 5), for text and without extensions.
namespace stepd::http {

enum class Opcode : std::uint8_t {
  continuation = 0,
  text = 1,
  binary = 2,
  close = 8,
  ping = 9,
  pong = 10
};

enum class CloseCode : std::uint16_t {
  normal = 1000,
  going_away = 1001,
  protocol_error = 1002,
  unsupported_data = 1003,
  invalid_text = 1007,
  too_large = 1009
};

/// A whole text message or a control frame, unmasked.
struct Frame {
  Opcode opcode = Opcode::text;
  std::string payload{};
  friend bool operator==(const Frame&, const Frame&) = default;
};

/// Says how the client has violated the protocol. The reason fits into a close frame.
struct FrameViolation {
  CloseCode code = CloseCode::protocol_error;
  std::string reason{};
};

void append_frame(std::string& out, Opcode opcode, std::string_view payload);
[[nodiscard]] std::string close_frame(CloseCode code, std::string_view reason = {});

/// Reassembles a client's messages from bytes that arrive in any pieces. One thread at a time.
class FrameReader {
 public:
  explicit FrameReader(std::size_t message_bytes_max) : message_bytes_max_(message_bytes_max) {}

  struct Read {
    std::size_t taken = 0;
    std::variant<std::monostate, Frame, FrameViolation> found{};
  };
  /// Reads until it has found something or needs more bytes. The next call must begin with the
  /// bytes that were not taken. No call may follow a violation.
  [[nodiscard]] Read read(std::string_view bytes);

 private:
  struct Header {
    std::size_t bytes = 0;  // This is the size of the header itself.
    Opcode opcode = Opcode::text;
    bool is_final = false;
    bool has_reserved_bits = false;
    bool is_masked = false;
    std::uint64_t length = 0;
    std::array<char, 4> mask{};

    [[nodiscard]] bool is_control() const { return opcode >= Opcode::close; }
  };

  [[nodiscard]] static std::optional<Header> parse_header(std::string_view bytes);
  [[nodiscard]] std::optional<FrameViolation> violation_in(const Header& header) const;
  [[nodiscard]] std::size_t take_payload(std::string_view bytes);

  std::size_t message_bytes_max_;
  Header header_;
  std::size_t missing_ = 0;  // So many bytes of the frame's payload have not arrived yet.
  bool is_fragmented_ = false;
  std::string message_;
  std::string control_;  // A control frame may come between the fragments of a message.
};

}  // namespace stepd::http
