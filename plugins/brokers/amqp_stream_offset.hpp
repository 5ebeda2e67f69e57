#pragma once

#include <chrono>
#include <cstdint>
#include <string>

#include "plugins/brokers/amqp_connection.hpp"

namespace brokers {

/// Says where stepd goes on reading a RabbitMQ stream, which does not remember that itself. The
/// place is the only message of a durable queue, and is sent there through an exchange of the same
/// name. It borrows the connection, and is for one thread. All functions throw BrokerError.
class AmqpStreamOffset {
 public:
  AmqpStreamOffset(const AmqpConnection& connection, std::string queue,
                   std::chrono::sys_seconds now);

  /// Returns the argument `x-stream-offset` for the next subscription.
  [[nodiscard]] amqp_table_entry_t argument();
  /// Notes a message that was taken from the stream, and returns its offset.
  std::uint64_t note_taken(const amqp_basic_properties_t& properties);
  /// All that was taken is on record.
  void save();
  /// The user may not use the queue, so a new connection starts at the end of the stream.
  [[nodiscard]] bool is_refused() const { return is_refused_; }

 private:
  /// Returns false if the last request was refused for lack of a permission.
  bool is_allowed(const amqp_rpc_reply_t& reply);
  bool is_allowed() { return is_allowed(amqp_get_rpc_reply(connection_.get())); }
  bool read_saved();
  bool prepare_saving();

  const AmqpConnection& connection_;
  std::string queue_;
  std::string place_;  // This is the next offset, or "@" and the Unix time of the first reading.
  std::string saved_;
  bool is_new_ = false;  // Nothing was saved, and no subscription has begun.
  bool is_refused_ = false;
};

}  // namespace brokers
