#include "base/http/websocket_frames.hpp"

#include <algorithm>
#include <cstring>
#include <span>
#include <utility>

#include "base/encoding/utf8.hpp"

namespace stepd::http {
namespace {

constexpr std::size_t short_length_max = 125;
constexpr unsigned length_in_two_bytes = 126;
constexpr unsigned length_in_eight_bytes = 127;

std::uint64_t read_big_endian(std::string_view bytes) {
  std::uint64_t number = 0;
  for (const char byte : bytes) number = number << 8U | static_cast<unsigned char>(byte);
  return number;
}

void append_big_endian(std::string& out, std::uint64_t number, unsigned bytes) {
  while (bytes-- != 0) out += static_cast<char>(number >> (8 * bytes));
}

/// `offset` is the position of the bytes in their frame's payload.
void unmask(std::span<char> bytes, const std::array<char, 4>& mask, std::size_t offset) {
  std::array<char, 8> key{};
  for (std::size_t at = 0; at < key.size(); ++at) key[at] = mask[(offset + at) % mask.size()];
  std::uint64_t wide_key = 0;
  std::memcpy(&wide_key, key.data(), key.size());
  for (; bytes.size() >= key.size(); bytes = bytes.subspan(key.size())) {
    std::uint64_t word = 0;
    std::memcpy(&word, bytes.data(), key.size());
    word ^= wide_key;
    std::memcpy(bytes.data(), &word, key.size());
  }
  for (std::size_t at = 0; at < bytes.size(); ++at) {
    bytes[at] = static_cast<char>(bytes[at] ^ key[at]);
  }
}

bool is_valid_close_code(std::uint64_t code) {
  return (code >= 1000 && code <= 1003) || (code >= 1007 && code <= 1014) ||
         (code >= 3000 && code <= 4999);
}

std::optional<FrameViolation> violation_in_payload(const Frame& frame) {
  std::string_view content = frame.payload;
  if (frame.opcode == Opcode::close && !content.empty()) {
    if (!is_valid_close_code(read_big_endian(content.substr(0, 2)))) {
      return FrameViolation{.reason = "a close frame has an invalid status code"};
    }
    content.remove_prefix(2);
  } else if (frame.opcode != Opcode::text) {
    return std::nullopt;
  }
  const std::size_t valid = text::utf8_prefix(content);
  if (valid == content.size()) return std::nullopt;
  return FrameViolation{CloseCode::invalid_text,
                        "a message is not valid UTF-8 at byte " + std::to_string(valid)};
}

}  // namespace

void append_frame(std::string& out, Opcode opcode, std::string_view payload) {
  out += static_cast<char>(0x80U | static_cast<unsigned>(opcode));
  if (payload.size() <= short_length_max) {
    out += static_cast<char>(payload.size());
  } else if (payload.size() <= 0xffff) {
    out += static_cast<char>(length_in_two_bytes);
    append_big_endian(out, payload.size(), 2);
  } else {
    out += static_cast<char>(length_in_eight_bytes);
    append_big_endian(out, payload.size(), 8);
  }
  out += payload;
}

std::string close_frame(CloseCode code, std::string_view reason) {
  std::string payload;
  append_big_endian(payload, static_cast<std::uint64_t>(code), 2);
  payload += reason;
  std::string frame;
  append_frame(frame, Opcode::close, payload);
  return frame;
}

FrameReader::Read FrameReader::read(std::string_view bytes) {
  std::size_t taken = 0;
  do {
    if (missing_ == 0) {
      const std::optional<Header> header = parse_header(bytes.substr(taken));
      if (!header) return {taken};
      if (auto violation = violation_in(*header)) return {taken, *std::move(violation)};
      header_ = *header;
      taken += header_.bytes;
      missing_ = header_.length;
      if (!header_.is_control()) is_fragmented_ = !header_.is_final;
    }
    taken += take_payload(bytes.substr(taken));
    if (missing_ != 0) return {taken};
  } while (!header_.is_final);
  Frame frame = header_.is_control() ? Frame{header_.opcode, std::exchange(control_, {})}
                                     : Frame{Opcode::text, std::exchange(message_, {})};
  if (auto violation = violation_in_payload(frame)) return {taken, *std::move(violation)};
  return {taken, std::move(frame)};
}

std::optional<FrameReader::Header> FrameReader::parse_header(std::string_view bytes) {
  if (bytes.size() < 2) return std::nullopt;
  const unsigned first = static_cast<unsigned char>(bytes[0]);
  const unsigned second = static_cast<unsigned char>(bytes[1]);
  Header header{.opcode = static_cast<Opcode>(first & 0x0fU),
                .is_final = (first & 0x80U) != 0,
                .has_reserved_bits = (first & 0x70U) != 0,
                .is_masked = (second & 0x80U) != 0,
                .length = second & 0x7fU};
  std::size_t length_bytes = 0;
  if (header.length == length_in_two_bytes) length_bytes = 2;
  if (header.length == length_in_eight_bytes) length_bytes = 8;
  header.bytes = 2 + length_bytes + (header.is_masked ? header.mask.size() : 0);
  if (bytes.size() < header.bytes) return std::nullopt;
  if (length_bytes != 0) header.length = read_big_endian(bytes.substr(2, length_bytes));
  if (header.is_masked) bytes.copy(header.mask.data(), header.mask.size(), 2 + length_bytes);
  return header;
}

std::optional<FrameViolation> FrameReader::violation_in(const Header& header) const {
  const auto broken = [](const char* reason) { return FrameViolation{.reason = reason}; };
  if (header.has_reserved_bits) return broken("a frame has reserved bits set: use no extension");
  if (header.opcode > (header.is_control() ? Opcode::pong : Opcode::binary)) {
    return broken("a frame has an unknown opcode");
  }
  if (!header.is_masked) return broken("a frame is not masked: a client must mask every frame");
  if (header.is_control()) {
    if (header.is_final && header.length <= short_length_max) return std::nullopt;
    return broken("a control frame is fragmented or has more than 125 bytes");
  }
  if (header.opcode == Opcode::binary) {
    return FrameViolation{CloseCode::unsupported_data, "a message is binary: send text"};
  }
  if (is_fragmented_ != (header.opcode == Opcode::continuation)) {
    return broken(is_fragmented_ ? "a message begins before the previous one has ended"
                                 : "a continuation frame belongs to no message");
  }
  if (header.length <= message_bytes_max_ - message_.size()) return std::nullopt;
  return FrameViolation{CloseCode::too_large, "a message has more than " +
                                                  std::to_string(message_bytes_max_) +
                                                  " bytes: send less at once"};
}

/// Memory grows with the bytes that arrive, not with the length that the header announces.
std::size_t FrameReader::take_payload(std::string_view bytes) {
  std::string& payload = header_.is_control() ? control_ : message_;
  const std::size_t count = std::min(missing_, bytes.size());
  payload += bytes.substr(0, count);
  unmask(std::span<char>(payload).last(count), header_.mask, header_.length - missing_);
  missing_ -= count;
  return count;
}

}  // namespace stepd::http
