#pragma once

#include <array>
#include <string>
#include <string_view>
#include <utility>

#include "plugins/brokers/amqp_connection.hpp"
#include "plugins/brokers/names.hpp"

namespace brokers {

/// Keeps a second installation from sharing a RabbitMQ queue by accident (M37). The claim is an
/// empty queue, which RabbitMQ lets nobody declare again with other arguments. It borrows the
/// connection, and is for one thread. All functions throw BrokerError.
class AmqpClaim {
 public:
  /// Throws if another client has the claim, unless the configuration has chosen this one's name.
  AmqpClaim(const AmqpConnection& connection, const std::string& client, const std::string& queue)
      : connection_{connection}, name_{"stepd.readers." + fingerprint({queue}) + ".claim"} {
    constexpr int unused_ms_max = 3 * 86'400'000;
    const int number_of_client = std::stoi(fingerprint({client}).substr(0, 7), nullptr, 16);
    std::array<amqp_table_entry_t, 3> arguments{
        {{amqp_cstring_bytes("x-max-length"), {AMQP_FIELD_KIND_I32, {.i32 = number_of_client}}},
         {amqp_cstring_bytes("x-expires"), {AMQP_FIELD_KIND_I32, {.i32 = unused_ms_max}}},
         {amqp_cstring_bytes("x-queue-type"),
          {AMQP_FIELD_KIND_UTF8, {.bytes = amqp_cstring_bytes("classic")}}}}};
    amqp_channel_open(connection_.get(), own_channel);
    connection_.expect_answer("open a channel");
    amqp_queue_declare(connection_.get(), own_channel, bytes_of(name_), 0, 1, 0, 0,
                       {static_cast<int>(arguments.size()), arguments.data()});
    const int refusal = connection_.refusal_on(own_channel);
    if (refusal == AMQP_PRECONDITION_FAILED && is_name_of_store(client)) {
      throw BrokerError{Trouble::refused,
                        "another stepd has claimed the queue. Bind a queue of its own for this "
                        "one. To share the messages, state a client name; to take over, delete "
                        "the queue " +
                            name_};
    }
    if (refusal != 0) return;
    // A queue with a consumer does not expire.
    amqp_basic_consume(connection_.get(), own_channel, bytes_of(name_), bytes_of(name_), 0, 1, 0,
                       amqp_empty_table);
    is_held_ = connection_.refusal_on(own_channel) == 0;
  }

  /// Each reader of a stream gets all of its messages, so a stream needs no claim.
  void give_up() {
    if (!std::exchange(is_held_, false)) return;
    amqp_basic_cancel(connection_.get(), own_channel, bytes_of(name_));
    if (connection_.refusal_on(own_channel) != 0) return;
    amqp_queue_delete(connection_.get(), own_channel, bytes_of(name_), 0, 0);
    static_cast<void>(connection_.refusal_on(own_channel));
  }

 private:
  static constexpr amqp_channel_t own_channel = 4;  // A refusal closes only this channel.

  [[nodiscard]] static bool is_name_of_store(std::string_view client) {
    constexpr std::string_view prefix = "stepd-";
    return client.size() == prefix.size() + 8 && client.starts_with(prefix) &&
           client.find_first_not_of("0123456789abcdef", prefix.size()) == client.npos;
  }

  const AmqpConnection& connection_;
  std::string name_;
  bool is_held_ = false;
};

}  // namespace brokers
