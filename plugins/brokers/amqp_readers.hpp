#pragma once

#include <array>
#include <optional>
#include <string>
#include <utility>

#include "plugins/brokers/amqp_connection.hpp"

namespace brokers {

/// Lets the connections by which stepd's hosts read one queue see each other, so that a new one can
/// wait until RabbitMQ has requeued the messages of the last. Each subscribes to an empty marker
/// queue, whose consumers the broker counts. Unlike an exclusive consumer, that locks out no other
/// program. It borrows the connection, and is for one thread. All functions throw BrokerError.
class AmqpReaders {
 public:
  AmqpReaders(const AmqpConnection& connection, std::string marker)
      : connection_{connection}, marker_{std::move(marker)} {
    amqp_channel_open(connection_.get(), own_channel);
    connection_.expect_answer("open a channel");
    if (!consumers()) return;
    amqp_basic_consume(connection_.get(), own_channel, bytes_of(marker_), amqp_empty_bytes, 0, 1, 0,
                       amqp_empty_table);
    note_answer();
  }

  [[nodiscard]] bool has_others() { return consumers() > 1U; }
  [[nodiscard]] const std::string& marker() const { return marker_; }
  /// The broker does not allow the marker queue, so no other connection is seen.
  [[nodiscard]] bool is_refused() const { return is_refused_; }

 private:
  static constexpr amqp_channel_t own_channel = 2;  // A refusal closes only this channel.

  /// The queue is durable, because RabbitMQ 4 deprecates other shared queues.
  [[nodiscard]] std::optional<std::uint32_t> consumers() {
    if (is_refused_) return std::nullopt;
    std::array<amqp_table_entry_t, 2> arguments{
        {{amqp_cstring_bytes("x-expires"), {AMQP_FIELD_KIND_I32, {.i32 = 600'000}}},
         {amqp_cstring_bytes("x-queue-type"),
          {AMQP_FIELD_KIND_UTF8, {.bytes = amqp_cstring_bytes("classic")}}}}};
    connection_.release();
    const auto* answer =
        amqp_queue_declare(connection_.get(), own_channel, bytes_of(marker_), 0, 1, 0, 0,
                           {static_cast<int>(arguments.size()), arguments.data()});
    note_answer();
    return answer != nullptr ? std::optional(answer->consumer_count) : std::nullopt;
  }

  void note_answer() { is_refused_ = connection_.refusal_on(own_channel) != 0; }

  const AmqpConnection& connection_;
  std::string marker_;
  bool is_refused_ = false;
};

}  // namespace brokers
