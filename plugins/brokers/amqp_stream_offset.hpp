#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include "plugins/brokers/amqp_connection.hpp"

namespace brokers {

/// Says where stepd goes on reading a RabbitMQ stream, which does not remember that itself (M36).
/// It is for one connection and one thread. All functions throw BrokerError.
class AmqpStreamOffset {
 public:
  /// A source without a stored offset takes the one that the previous release has left in `queue`.
  AmqpStreamOffset(const AmqpConnection& connection, const std::string& queue,
                   const Patience& patience);

  /// Returns the argument `x-stream-offset` for the next subscription. Each connection reads the
  /// oldest message once, because a stream that was created again counts from zero.
  [[nodiscard]] amqp_table_entry_t argument();
  /// The subscription has to be renewed before the next message is taken.
  [[nodiscard]] bool is_misplaced() const { return is_misplaced_; }
  /// Notes a message of the stream. Returns false if it is only the oldest one, and not due.
  [[nodiscard]] bool take(std::uint64_t offset, const Incoming& message);
  /// Describes, once, the messages that the stream has removed unread. It is otherwise empty.
  [[nodiscard]] std::string take_loss() { return std::exchange(loss_, {}); }
  [[nodiscard]] const StoredPosition& position() const { return position_; }

 private:
  StoredPosition position_;
  std::string loss_;
  bool starts_at_end_ = false;  // Nothing was stored, and no subscription has begun.
  bool reads_oldest_ = false;
  bool has_seen_oldest_ = false;
  bool is_misplaced_ = false;
};

/// Throws BrokerError if the message has no offset.
[[nodiscard]] std::uint64_t stream_offset_in(const amqp_basic_properties_t& properties);

/// Leaves the position as the only message of `queue`, where the previous release reads it.
void hand_back_offset(const AmqpConnection& connection, const std::string& queue,
                      const StoredPosition& position);

}  // namespace brokers
