#include "plugins/brokers/amqp_stream_offset.hpp"

#include <array>
#include <charconv>
#include <span>
#include <utility>

#include "plugins/brokers/amqp_metadata.hpp"
#include "plugins/brokers/names.hpp"

namespace brokers {
namespace {

constexpr amqp_channel_t offset_channel = 3;  // A refusal closes only this channel.
constexpr const char* offset_name = "x-stream-offset";

/// The queue's message is the next offset, or "@" and the Unix time of the first reading. It is not
/// acknowledged, and so stays for a backup of the previous release.
[[nodiscard]] std::optional<StoredPosition> imported(const AmqpConnection& connection,
                                                     const std::string& queue) {
  amqp_channel_open(connection.get(), offset_channel);
  connection.expect_answer("open a channel");
  amqp_rpc_reply_t reply = amqp_basic_get(connection.get(), offset_channel, bytes_of(queue), 0);
  if (reply.reply_type == AMQP_RESPONSE_SERVER_EXCEPTION &&
      reply.reply.id == AMQP_CHANNEL_CLOSE_METHOD) {
    const bool is_down = AmqpConnection::reason_of(reply).contains("is down");
    connection.confirm_close(offset_channel);
    if (is_down) throw BrokerError{Trouble::busy, "the node of the queue " + queue + " is down"};
    return std::nullopt;
  }
  if (reply.reply_type == AMQP_RESPONSE_NORMAL && reply.reply.id != AMQP_BASIC_GET_OK_METHOD) {
    amqp_channel_close(connection.get(), offset_channel, AMQP_REPLY_SUCCESS);
    return std::nullopt;
  }
  amqp_message_t message{};
  if (reply.reply_type == AMQP_RESPONSE_NORMAL) {
    reply = amqp_read_message(connection.get(), offset_channel, &message, 0);
  }
  if (reply.reply_type != AMQP_RESPONSE_NORMAL) {
    throw BrokerError{Trouble::lost, AmqpConnection::reason_of(reply)};
  }
  const std::string saved = text_of(message.body);
  amqp_destroy_message(&message);
  amqp_channel_close(connection.get(), offset_channel, AMQP_REPLY_SUCCESS);
  const bool is_time = saved.starts_with('@');
  std::uint64_t number = 0;
  const char* const end = saved.data() + saved.size();
  if (std::from_chars(saved.data() + (is_time ? 1 : 0), end, number).ptr != end) {
    throw BrokerError{Trouble::refused, "the queue " + queue +
                                            " holds no offset; delete it to read from the "
                                            "stream's end"};
  }
  if (is_time) return StoredPosition{.since = static_cast<std::int64_t>(number)};
  return StoredPosition{.next = number};
}

[[nodiscard]] amqp_table_entry_t named_offset(const char* name) {
  return {amqp_cstring_bytes(offset_name),
          {AMQP_FIELD_KIND_UTF8, {.bytes = amqp_cstring_bytes(name)}}};
}

}  // namespace

AmqpStreamOffset::AmqpStreamOffset(const AmqpConnection& connection, const std::string& queue,
                                   const Patience& patience) {
  auto known = patience.position;
  if (!known || !known->next) {
    if (auto older = imported(connection, queue)) known = std::move(older);
  }
  starts_at_end_ = !known;
  position_ =
      known.value_or(StoredPosition{.since = patience.opened_at.time_since_epoch().count()});
}

amqp_table_entry_t AmqpStreamOffset::argument() {
  const amqp_bytes_t name = amqp_cstring_bytes(offset_name);
  is_misplaced_ = false;
  if (std::exchange(starts_at_end_, false)) return named_offset("next");
  reads_oldest_ = position_.next ? !has_seen_oldest_ : position_.since == 0;
  if (reads_oldest_) return named_offset("first");
  if (position_.next) return {name, {AMQP_FIELD_KIND_I64, {.u64 = *position_.next}}};
  return {name, {AMQP_FIELD_KIND_TIMESTAMP, {.u64 = static_cast<std::uint64_t>(position_.since)}}};
}

bool AmqpStreamOffset::take(std::uint64_t offset, const Incoming& message) {
  if (std::exchange(reads_oldest_, false)) {
    std::string digest = fingerprint({message.mark, message.correlation, message.body});
    const bool is_new_stream = offset <= position_.oldest &&
                               (offset < position_.oldest || digest != position_.oldest_digest);
    position_.oldest = offset;
    position_.oldest_digest = std::move(digest);
    has_seen_oldest_ = true;
    is_misplaced_ = !is_new_stream && offset < position_.next;
    if (is_misplaced_) return false;
    if (position_.next && offset > *position_.next && !is_new_stream) {
      loss_ = "RabbitMQ deleted the offsets " + std::to_string(*position_.next) + " to " +
              std::to_string(offset - 1) + " before stepd read them (raise the stream's retention)";
    }
  }
  position_.next = offset + 1;
  is_misplaced_ = !has_seen_oldest_;
  return true;
}

std::uint64_t stream_offset_in(const amqp_basic_properties_t& properties) {
  const bool has_headers = (properties._flags & AMQP_BASIC_HEADERS_FLAG) != 0;
  const auto count = static_cast<std::size_t>(has_headers ? properties.headers.num_entries : 0);
  for (const amqp_table_entry_t& header : std::span(properties.headers.entries, count)) {
    if (text_of(header.key) != offset_name || header.value.kind != AMQP_FIELD_KIND_I64) continue;
    return header.value.value.u64;
  }
  throw BrokerError{Trouble::lost, "a message of the stream has no offset"};
}

/// The default exchange would need a permission to write to every queue.
void hand_back_offset(const AmqpConnection& connection, const std::string& queue,
                      const StoredPosition& position) {
  const std::string action = "let stepd write to the queue " + queue;
  const amqp_bytes_t name = bytes_of(queue);
  amqp_channel_open(connection.get(), offset_channel);
  connection.expect_answer("open a channel");
  std::array<amqp_table_entry_t, 2> arguments{
      {{amqp_cstring_bytes("x-max-length"), {AMQP_FIELD_KIND_I32, {.i32 = 1}}},
       {amqp_cstring_bytes("x-queue-type"),
        {AMQP_FIELD_KIND_UTF8, {.bytes = amqp_cstring_bytes("classic")}}}}};
  amqp_queue_declare(connection.get(), offset_channel, name, 0, 1, 0, 0,
                     {static_cast<int>(arguments.size()), arguments.data()});
  connection.expect_answer(action);
  amqp_exchange_declare(connection.get(), offset_channel, name, amqp_cstring_bytes("fanout"), 0, 1,
                        1, 0, amqp_empty_table);
  connection.expect_answer(action);
  amqp_queue_bind(connection.get(), offset_channel, name, name, amqp_empty_bytes, amqp_empty_table);
  connection.expect_answer(action);
  amqp_tx_select(connection.get(), offset_channel);
  connection.expect_answer(action);
  amqp_basic_properties_t properties{};
  properties._flags = AMQP_BASIC_DELIVERY_MODE_FLAG;
  properties.delivery_mode = AMQP_DELIVERY_PERSISTENT;
  const std::string saved =
      position.next ? std::to_string(*position.next) : "@" + std::to_string(position.since);
  AmqpConnection::expect_ok(amqp_basic_publish(connection.get(), offset_channel, name,
                                               amqp_empty_bytes, 0, 0, &properties,
                                               bytes_of(saved)));
  amqp_tx_commit(connection.get(), offset_channel);
  connection.expect_answer(action);
}

}  // namespace brokers
