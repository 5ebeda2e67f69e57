#include "plugins/brokers/mqtt_packet.hpp"

#include <algorithm>
#include <utility>

namespace brokers {
namespace {

[[noreturn]] void throw_disorder() { throw BrokerError{Trouble::lost, "it does not speak MQTT"}; }

/// Reads the data types of MQTT 5.0, section 1.5.
class PropertyReader {
 public:
  explicit PropertyReader(std::string_view bytes) : rest_{bytes} {}

  [[nodiscard]] std::size_t left() const { return rest_.size(); }
  [[nodiscard]] std::uint32_t variable_number() {
    std::uint32_t whole = 0;
    for (unsigned shift = 0; shift <= 21; shift += 7) {
      const std::uint32_t digit = number(1);
      whole |= (digit & 0x7fU) << shift;
      if (digit < 0x80U) return whole;
    }
    throw_disorder();
  }
  [[nodiscard]] MqttProperty property() {
    const unsigned id = number(1);
    const auto is_one_of = [id](std::initializer_list<unsigned> ids) {
      return std::ranges::count(ids, id) != 0;
    };
    if (is_one_of({1, 23, 25, 36, 37, 40, 41, 42})) return {.id = id, .number = number(1)};
    if (is_one_of({19, 33, 34, 35})) return {.id = id, .number = number(2)};
    if (is_one_of({2, 17, 24, 39})) return {.id = id, .number = number(4)};
    if (is_one_of({3, 8, 9, 18, 21, 22, 26, 28, 31})) return {.id = id, .bytes = text()};
    if (id == 11) return {.id = id, .number = variable_number()};
    if (id == mqtt_property::user) return {.id = id, .name = text(), .bytes = text()};
    throw_disorder();
  }

 private:
  [[nodiscard]] std::string_view part(std::size_t length) {
    if (rest_.size() < length) throw_disorder();
    return std::exchange(rest_, rest_.substr(length)).substr(0, length);
  }
  [[nodiscard]] std::uint32_t number(std::size_t length) {
    std::uint32_t whole = 0;
    for (const char byte : part(length)) whole = (whole << 8U) | static_cast<unsigned char>(byte);
    return whole;
  }
  [[nodiscard]] std::string text() { return std::string{part(number(2))}; }

  std::string_view rest_;
};

}  // namespace

PacketWriter& PacketWriter::sized(std::string_view bytes) {
  // Seven bits a byte, the lowest first (2.2.3).
  std::size_t left = bytes.size();
  do {
    const std::size_t digit = left & 0x7fU;
    left >>= 7U;
    body_ += static_cast<char>(digit | (left > 0 ? 0x80U : 0U));
  } while (left > 0);
  return rest(bytes);
}

std::string PacketWriter::packet() const {
  return first_ + PacketWriter{PacketType::publish}.sized(body_).body();
}

unsigned Packet::take_byte() {
  if (body.empty()) throw_disorder();
  const unsigned byte = static_cast<unsigned char>(body.front());
  body.erase(0, 1);
  return byte;
}

std::vector<MqttProperty> Packet::take_properties() {
  PropertyReader reader{body};
  const std::size_t length = reader.variable_number();
  const std::size_t end = body.size() - reader.left() + length;
  if (end > body.size()) throw_disorder();
  std::vector<MqttProperty> properties;
  PropertyReader list{std::string_view{body}.substr(end - length, length)};
  while (list.left() != 0) properties.push_back(list.property());
  body.erase(0, end);
  return properties;
}

std::uint16_t Packet::take_number() {
  if (body.size() < 2) throw_disorder();
  const auto number = static_cast<std::uint16_t>((static_cast<unsigned char>(body[0]) << 8U) |
                                                 static_cast<unsigned char>(body[1]));
  body.erase(0, 2);
  return number;
}

std::string Packet::take_text() {
  const std::size_t length = take_number();
  if (body.size() < length) throw_disorder();
  std::string text = body.substr(0, length);
  body.erase(0, length);
  return text;
}

std::optional<Packet> PacketReader::next(const Line& line, Line::Clock::time_point until,
                                         std::chrono::milliseconds answer, int stop) {
  if (bytes_.empty()) bytes_ = line.read(until, stop);
  if (bytes_.empty()) return std::nullopt;
  const auto end = Line::Clock::now() + answer;
  const auto read_more = [&] {
    std::string more = line.read(end);
    if (more.empty()) throw BrokerError{Trouble::lost, "it has stopped in the middle of a packet"};
    return more;
  };
  const auto byte_at = [&](std::size_t at) {
    while (bytes_.size() <= at) bytes_ += read_more();
    return static_cast<unsigned char>(bytes_[at]);
  };
  const unsigned first = byte_at(0);
  Packet packet{.type = static_cast<PacketType>(first >> 4U), .flags = first & 0xfU};
  std::size_t head = 1;
  std::size_t length = 0;
  for (unsigned shift = 0, digit = 0x80U; (digit & 0x80U) != 0; shift += 7) {
    if (shift > 21) throw_disorder();
    digit = byte_at(head++);
    length |= std::size_t{digit & 0x7fU} << shift;
  }
  bytes_.erase(0, head);
  while (bytes_.size() < length) bytes_ += read_more();
  packet.body = std::exchange(bytes_, bytes_.substr(length));
  packet.body.resize(length);
  return packet;
}

}  // namespace brokers
