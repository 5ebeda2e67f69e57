#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "plugins/brokers/line.hpp"

/// The few packets of the OASIS standards MQTT 5.0 and 3.1.1 that are needed to publish and to
/// receive with QoS 1. Numbers in brackets are sections of 3.1.1.
namespace brokers {

enum class PacketType : std::uint8_t {
  connect = 1,
  connect_answer = 2,
  publish = 3,
  publish_answer = 4,
  subscribe = 8,
  subscribe_answer = 9,
  ping = 12,
  ping_answer = 13,
  disconnect = 14
};

/// Identifiers from MQTT 5.0, section 2.2.2.2.
namespace mqtt_property {
inline constexpr unsigned payload_format = 1;
inline constexpr unsigned message_expiry = 2;
inline constexpr unsigned content_type = 3;
inline constexpr unsigned response_topic = 8;
inline constexpr unsigned correlation_data = 9;
inline constexpr unsigned session_expiry = 17;
inline constexpr unsigned keep_alive = 19;
inline constexpr unsigned receive_maximum = 33;
inline constexpr unsigned retain_available = 37;
inline constexpr unsigned user = 38;
inline constexpr unsigned packet_size = 39;
}  // namespace mqtt_property

struct MqttProperty {
  unsigned id = 0;
  std::uint32_t number = 0;
  std::string name{};  // of a user property
  std::string bytes{};
};

/// Writes a packet: first its type, then the parts of its body.
class PacketWriter {
 public:
  /// `flags` are the lower four bits of the first byte.
  explicit PacketWriter(PacketType type, unsigned flags = 0)
      : first_{static_cast<char>((static_cast<unsigned>(type) << 4U) | flags)} {}

  PacketWriter& byte(unsigned number) {
    body_ += static_cast<char>(number);
    return *this;
  }
  PacketWriter& number(std::uint16_t number) { return byte(number >> 8U).byte(number & 0xffU); }
  /// With its length before it; 65535 bytes at most.
  PacketWriter& text(std::string_view text) {
    number(static_cast<std::uint16_t>(text.size()));
    return rest(text);
  }
  PacketWriter& rest(std::string_view bytes) {
    body_ += bytes;
    return *this;
  }
  /// Writes the bytes after their length as a variable byte integer (2.2.3).
  PacketWriter& sized(std::string_view bytes);
  [[nodiscard]] const std::string& body() const { return body_; }
  [[nodiscard]] std::string packet() const;

 private:
  char first_;
  std::string body_;
};

/// A packet that has come.
struct Packet {
  PacketType type{};
  unsigned flags = 0;
  std::string body;

  /// Each takes its part off the body. Throws BrokerError when there is none.
  [[nodiscard]] unsigned take_byte();
  [[nodiscard]] std::uint16_t take_number();
  [[nodiscard]] std::string take_text();
  /// Only MQTT 5 has properties.
  [[nodiscard]] std::vector<MqttProperty> take_properties();

  [[nodiscard]] unsigned quality() const { return (flags >> 1U) & 3U; }  // of a message: QoS
  [[nodiscard]] bool is_retained() const { return (flags & 1U) != 0; }
  [[nodiscard]] bool is_resent() const { return (flags & 8U) != 0; }  // DUP
};

/// Reads packets off a line.
class PacketReader {
 public:
  /// Nothing: the time is up, or `stop` can be read. A packet that has begun has to end within
  /// `answer`. Throws BrokerError.
  [[nodiscard]] std::optional<Packet> next(const Line& line, Line::Clock::time_point until,
                                           std::chrono::milliseconds answer, int stop = -1);

 private:
  std::string bytes_;  // that have come and are not read yet
};

}  // namespace brokers
