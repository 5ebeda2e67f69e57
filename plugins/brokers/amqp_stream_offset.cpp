#include "plugins/brokers/amqp_stream_offset.hpp"

#include <array>
#include <charconv>
#include <span>
#include <utility>

#include "plugins/brokers/amqp_metadata.hpp"

namespace brokers {
namespace {

constexpr amqp_channel_t offset_channel = 3;  // A refusal closes only this channel.
constexpr const char* offset_name = "x-stream-offset";

}  // namespace

/// The time of the first reading stands in until a message has come. Without it, the messages that
/// come during a restart before that would be skipped.
AmqpStreamOffset::AmqpStreamOffset(const AmqpConnection& connection, std::string queue,
                                   std::chrono::sys_seconds now)
    : connection_{connection}, queue_{std::move(queue)} {
  amqp_channel_open(connection_.get(), offset_channel);
  connection_.expect_answer("open a channel");
  is_refused_ = !read_saved() || !prepare_saving();
  is_new_ = saved_.empty();
  place_ = is_new_ ? "@" + std::to_string(now.time_since_epoch().count()) : saved_;
  save();
}

bool AmqpStreamOffset::is_allowed(const amqp_rpc_reply_t& reply) {
  if (reply.reply_type == AMQP_RESPONSE_NORMAL) return true;
  const auto* close = reply.reply_type == AMQP_RESPONSE_SERVER_EXCEPTION &&
                              reply.reply.id == AMQP_CHANNEL_CLOSE_METHOD
                          ? static_cast<const amqp_channel_close_t*>(reply.reply.decoded)
                          : nullptr;
  if (close == nullptr || close->reply_code != AMQP_ACCESS_REFUSED) {
    throw BrokerError{Trouble::lost, "it does not keep the stream's offset in the queue " + queue_ +
                                         ": " + AmqpConnection::reason_of(reply)};
  }
  connection_.confirm_close(offset_channel);
  return false;
}

/// The message goes back into the queue, where the next one replaces it.
bool AmqpStreamOffset::read_saved() {
  std::array<amqp_table_entry_t, 2> arguments{
      {{amqp_cstring_bytes("x-max-length"), {AMQP_FIELD_KIND_I32, {.i32 = 1}}},
       {amqp_cstring_bytes("x-queue-type"),
        {AMQP_FIELD_KIND_UTF8, {.bytes = amqp_cstring_bytes("classic")}}}}};
  amqp_queue_declare(connection_.get(), offset_channel, bytes_of(queue_), 0, 1, 0, 0,
                     {static_cast<int>(arguments.size()), arguments.data()});
  if (!is_allowed()) return false;
  const auto reply = amqp_basic_get(connection_.get(), offset_channel, bytes_of(queue_), 0);
  if (!is_allowed(reply)) return false;
  if (reply.reply.id != AMQP_BASIC_GET_OK_METHOD) return true;
  const std::uint64_t tag =
      static_cast<const amqp_basic_get_ok_t*>(reply.reply.decoded)->delivery_tag;
  amqp_message_t message{};
  if (!is_allowed(amqp_read_message(connection_.get(), offset_channel, &message, 0))) return false;
  saved_ = text_of(message.body);
  amqp_destroy_message(&message);
  AmqpConnection::expect_ok(amqp_basic_reject(connection_.get(), offset_channel, tag, 1));
  return true;
}

/// The default exchange would need a permission to write to every queue.
bool AmqpStreamOffset::prepare_saving() {
  amqp_exchange_declare(connection_.get(), offset_channel, bytes_of(queue_),
                        amqp_cstring_bytes("fanout"), 0, 1, 1, 0, amqp_empty_table);
  if (!is_allowed()) return false;
  amqp_queue_bind(connection_.get(), offset_channel, bytes_of(queue_), bytes_of(queue_),
                  amqp_empty_bytes, amqp_empty_table);
  if (!is_allowed()) return false;
  amqp_tx_select(connection_.get(), offset_channel);
  return is_allowed();
}

amqp_table_entry_t AmqpStreamOffset::argument() {
  const amqp_bytes_t name = amqp_cstring_bytes(offset_name);
  if (std::exchange(is_new_, false))
    return {name, {AMQP_FIELD_KIND_UTF8, {.bytes = amqp_cstring_bytes("next")}}};
  const bool is_time = place_.starts_with('@');
  std::uint64_t number = 0;
  const char* const end = place_.data() + place_.size();
  if (std::from_chars(place_.data() + (is_time ? 1 : 0), end, number).ptr != end) {
    throw BrokerError{Trouble::refused, "the queue " + queue_ +
                                            " holds no offset; purge it to read from the "
                                            "stream's end"};
  }
  if (is_time) return {name, {AMQP_FIELD_KIND_TIMESTAMP, {.u64 = number}}};
  return {name, {AMQP_FIELD_KIND_I64, {.u64 = number}}};
}

std::uint64_t AmqpStreamOffset::note_taken(const amqp_basic_properties_t& properties) {
  const bool has_headers = (properties._flags & AMQP_BASIC_HEADERS_FLAG) != 0;
  const auto count = static_cast<std::size_t>(has_headers ? properties.headers.num_entries : 0);
  for (const amqp_table_entry_t& header : std::span(properties.headers.entries, count)) {
    if (text_of(header.key) != offset_name || header.value.kind != AMQP_FIELD_KIND_I64) continue;
    place_ = std::to_string(header.value.value.u64 + 1);
    return header.value.value.u64;
  }
  throw BrokerError{Trouble::lost, "a message of the stream has no offset"};
}

void AmqpStreamOffset::save() {
  if (is_refused_ || place_ == saved_) return;
  amqp_basic_properties_t properties{};
  properties._flags = AMQP_BASIC_DELIVERY_MODE_FLAG;
  properties.delivery_mode = AMQP_DELIVERY_PERSISTENT;
  AmqpConnection::expect_ok(amqp_basic_publish(connection_.get(), offset_channel, bytes_of(queue_),
                                               amqp_empty_bytes, 0, 0, &properties,
                                               bytes_of(place_)));
  amqp_tx_commit(connection_.get(), offset_channel);
  is_refused_ = !is_allowed();
  saved_ = place_;
}

}  // namespace brokers
