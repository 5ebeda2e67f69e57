#include <amqp.h>

#include <algorithm>
#include <array>
#include <map>
#include <optional>
#include <utility>

#include "plugins/brokers/amqp_claim.hpp"
#include "plugins/brokers/amqp_confirmations.hpp"
#include "plugins/brokers/amqp_connection.hpp"
#include "plugins/brokers/amqp_metadata.hpp"
#include "plugins/brokers/amqp_readers.hpp"
#include "plugins/brokers/amqp_stream_offset.hpp"
#include "plugins/brokers/names.hpp"
#include "plugins/brokers/steps.hpp"

namespace brokers {
namespace {

using std::chrono::milliseconds;
using Clock = std::chrono::steady_clock;

/// Messages that the broker sends ahead of their confirmation: those of two calls.
constexpr std::uint16_t prefetched = 2 * received_max;

/// AMQP has 255 bytes for it.
[[nodiscard]] std::string message_id_of(const Outgoing& message) {
  if (message.amqp_properties.message_id) return *message.amqp_properties.message_id;
  return message.id.size() <= 255 ? message.id : fingerprint({message.id});
}

/// The broker closes the channel over a single message, and does not say which one. Other reply
/// codes, such as 311 and 405, are temporary, and so is every close of the connection.
[[nodiscard]] Trouble trouble_of(const amqp_channel_close_t& close, std::size_t unconfirmed) {
  constexpr std::array<int, 3> codes{AMQP_ACCESS_REFUSED, AMQP_NOT_FOUND, AMQP_PRECONDITION_FAILED};
  if (std::ranges::count(codes, close.reply_code) == 0) return Trouble::lost;
  if (unconfirmed != 1) return Trouble::suspected;
  return close.reply_code == AMQP_NOT_FOUND ? Trouble::missing : Trouble::refused;
}

/// Returns the properties that the job has set. They point into `given`.
[[nodiscard]] amqp_basic_properties_t basic_properties(const AmqpProperties& given) {
  amqp_basic_properties_t set{};
  const auto text = [&set](amqp_flags_t flag, const std::optional<std::string>& value) {
    if (!value) return amqp_empty_bytes;
    set._flags |= flag;
    return bytes_of(*value);
  };
  set.reply_to = text(AMQP_BASIC_REPLY_TO_FLAG, given.reply_to);
  set.type = text(AMQP_BASIC_TYPE_FLAG, given.type);
  set.app_id = text(AMQP_BASIC_APP_ID_FLAG, given.app_id);
  set.user_id = text(AMQP_BASIC_USER_ID_FLAG, given.user_id);
  set.content_encoding = text(AMQP_BASIC_CONTENT_ENCODING_FLAG, given.content_encoding);
  set.expiration = text(AMQP_BASIC_EXPIRATION_FLAG, given.expiration);
  if (given.priority) set._flags |= AMQP_BASIC_PRIORITY_FLAG;
  set.priority = given.priority.value_or(0);
  if (given.timestamp) set._flags |= AMQP_BASIC_TIMESTAMP_FLAG;
  set.timestamp = given.timestamp.value_or(0);
  return set;
}

/// During a memory or disk alarm, RabbitMQ blocks a connection at its next publish. It delivers
/// what was sent once the alarm ends, even from a closed connection, so the sender keeps it open.
class RabbitmqSender final : public Sender {
 public:
  RabbitmqSender(const Broker& broker, const Patience& patience)
      : connection_{broker, patience, 0}, patience_{patience} {
    amqp_confirm_select(connection_.get(), channel);
    connection_.expect_answer("confirm messages");
  }

  std::vector<Refusal> send(const std::vector<const Outgoing*>& messages) override {
    const auto until = Clock::now() + patience_.answer;
    bool was_blocked = false;
    for (auto next = messages.begin();;) {
      while (next != messages.end() && may_publish()) publish_once(**next++);
      if (is_closed_ || (next == messages.end() && confirmations_.open() == 0)) break;
      was_blocked = was_blocked || is_blocked_;
      const auto frame = connection_.frame(std::chrono::ceil<milliseconds>(until - Clock::now()));
      if (!frame) {
        if (!was_blocked) throw BrokerError{Trouble::lost, "it has not answered in time"};
        // Only a write reveals that the host of a blocked connection is gone.
        const amqp_frame_t heartbeat{.frame_type = AMQP_FRAME_HEARTBEAT};
        AmqpConnection::expect_ok(amqp_send_frame(connection_.get(), &heartbeat));
        break;
      }
      if (frame->frame_type == AMQP_FRAME_METHOD) heed(frame->payload.method);
    }
    connection_.release();
    return confirmations_.collect(
        messages, {Trouble::busy, is_closed_ ? "it closed the channel before the message was sent"
                                             : "it is out of memory or disk"});
  }

  [[nodiscard]] bool is_usable() const override {
    return !is_closed_ && (is_blocked_ || confirmations_.open() != 0 || connection_.is_quiet());
  }
  /// RabbitMQ logs a warning for a connection that just ends.
  void check() override { amqp_connection_close(connection_.get(), AMQP_REPLY_SUCCESS); }

 private:
  /// A connection's first message goes alone, because only a publish reveals an alarm. A whole
  /// group could fill the socket, which would end the connection and repeat with each retry.
  [[nodiscard]] bool may_publish() const {
    return !is_closed_ && !is_blocked_ &&
           (confirmations_.has_answers() || confirmations_.open() == 0);
  }

  void publish_once(const Outgoing& message) {
    if (confirmations_.was_sent(message.id)) return;
    amqp_basic_properties_t properties = basic_properties(message.amqp_properties);
    properties._flags |=
        AMQP_BASIC_DELIVERY_MODE_FLAG | AMQP_BASIC_MESSAGE_ID_FLAG | AMQP_BASIC_CONTENT_TYPE_FLAG;
    properties.delivery_mode = AMQP_DELIVERY_PERSISTENT;
    const std::string id = message_id_of(message);
    properties.message_id = bytes_of(id);
    properties.content_type = bytes_of(message.content_type);
    if (!message.correlation.empty()) {
      properties._flags |= AMQP_BASIC_CORRELATION_ID_FLAG;
      properties.correlation_id = bytes_of(message.correlation);
    }
    std::vector<amqp_table_entry_t> headers;
    headers.reserve(message.headers.size());
    for (const auto& [name, text] : message.headers) {
      headers.push_back({bytes_of(name), {AMQP_FIELD_KIND_UTF8, {.bytes = bytes_of(text)}}});
      properties._flags |= AMQP_BASIC_HEADERS_FLAG;
    }
    properties.headers = {static_cast<int>(headers.size()), headers.data()};
    AmqpConnection::expect_ok(amqp_basic_publish(
        connection_.get(), channel, bytes_of(message.exchange), bytes_of(message.to),
        message.is_mandatory ? 1 : 0, 0, &properties, bytes_of(message.body)));
    confirmations_.note_sent(message.id, {message.exchange, message.to, id});
  }

  void heed(const amqp_method_t& method) {
    switch (method.id) {
      case AMQP_BASIC_ACK_METHOD: {
        const auto* ack = static_cast<const amqp_basic_ack_t*>(method.decoded);
        return confirmations_.settle(ack->delivery_tag, ack->multiple != 0, std::nullopt);
      }
      case AMQP_BASIC_NACK_METHOD: {
        const auto* nack = static_cast<const amqp_basic_nack_t*>(method.decoded);
        return confirmations_.settle(
            nack->delivery_tag, nack->multiple != 0,
            BrokerError{Trouble::busy, "the queue is full, or could not write it"});
      }
      case AMQP_BASIC_RETURN_METHOD:
        return note_returned(*static_cast<const amqp_basic_return_t*>(method.decoded));
      case AMQP_CONNECTION_BLOCKED_METHOD:
      case AMQP_CONNECTION_UNBLOCKED_METHOD:
        is_blocked_ = method.id == AMQP_CONNECTION_BLOCKED_METHOD;
        return;
      case AMQP_CHANNEL_CLOSE_METHOD: {
        is_closed_ = true;
        const auto& close = *static_cast<const amqp_channel_close_t*>(method.decoded);
        return confirmations_.settle_rest(
            {trouble_of(close, confirmations_.open()), reason_in(method)});
      }
      default:
        // The end of the connection, as at a shutdown, says nothing about a message.
        is_closed_ = true;
        confirmations_.settle_rest({Trouble::lost, reason_in(method)});
    }
  }

  void note_returned(const amqp_basic_return_t& returned) {
    const BrokerError why{Trouble::refused, "no queue takes what is sent to the exchange \"" +
                                                text_of(returned.exchange) + "\" with the key \"" +
                                                text_of(returned.routing_key) +
                                                "\" (bind one, or set mandatory to false)"};
    const amqp_frame_t head = connection_.next_frame(AMQP_FRAME_HEADER);
    const auto* properties =
        static_cast<const amqp_basic_properties_t*>(head.payload.properties.decoded);
    confirmations_.note_returned({text_of(returned.exchange), text_of(returned.routing_key),
                                  text_of(properties->message_id)},
                                 why);
    for (std::uint64_t left = head.payload.properties.body_size; left > 0;) {
      left -= connection_.next_frame(AMQP_FRAME_BODY).payload.body_fragment.len;
    }
  }

  AmqpConnection connection_;
  Patience patience_;
  Confirmations confirmations_;
  bool is_blocked_ = false;
  bool is_closed_ = false;
};

class RabbitmqReceiver final : public Receiver {
 public:
  RabbitmqReceiver(const Broker& broker, const std::string& queue, const Patience& patience)
      : connection_{broker, patience, 60},
        claim_{connection_, broker.client, queue},
        readers_{connection_, "stepd.readers." + fingerprint({broker.client, broker.name, queue})},
        queue_{queue},
        patience_{patience} {
    limit_prefetch();
  }

  std::vector<Incoming> take(milliseconds wait, int stop) override {
    if (!has_turn_ && !wait_for_turn(wait, stop)) return {};
    std::vector<Incoming> messages;
    std::size_t bytes = 0;
    const auto until = Clock::now() + wait;
    while (messages.size() < received_max && bytes < received_bytes_max) {
      if (stream_ && stream_->is_misplaced()) pause();
      if (consumer_.empty()) consume();
      const auto frame = connection_.frame(messages.empty() ? slice(until) : milliseconds{0});
      if (frame) {
        auto message = message_after(*frame);
        if (const std::string loss = stream_ ? stream_->take_loss() : ""; !loss.empty()) {
          messages.push_back({.mark = loss, .problem = loss});
        }
        if (message) bytes += messages.emplace_back(*std::move(message)).body.size();
      } else if (!messages.empty() || Clock::now() >= until || is_asked_to_stop(stop)) {
        break;
      }
    }
    return messages;
  }

  void confirm() override {
    for (const std::uint64_t tag : std::exchange(too_large_, {})) {
      AmqpConnection::expect_ok(amqp_basic_reject(connection_.get(), channel, tag, 0));
    }
    if (const std::uint64_t last = std::exchange(last_, 0); last != 0) {
      AmqpConnection::expect_ok(amqp_basic_ack(connection_.get(), channel, last, 1));
    }
  }

  /// The broker answers the end of the channel after all that was sent on it. The marker queue's
  /// channel ends later, so the next host finds the unconfirmed messages back in the queue.
  void close(Clock::time_point until) override {
    amqp_channel_close_t of_channel{};
    of_channel.reply_code = AMQP_REPLY_SUCCESS;
    AmqpConnection::expect_ok(
        amqp_send_method(connection_.get(), channel, AMQP_CHANNEL_CLOSE_METHOD, &of_channel));
    skip_until(AMQP_CHANNEL_CLOSE_OK_METHOD, until);
    amqp_connection_close_t of_connection{};
    of_connection.reply_code = AMQP_REPLY_SUCCESS;
    AmqpConnection::expect_ok(
        amqp_send_method(connection_.get(), 0, AMQP_CONNECTION_CLOSE_METHOD, &of_connection));
    skip_until(AMQP_CONNECTION_CLOSE_OK_METHOD, until);
  }

  /// Closing the connection would also give back what is recorded but not confirmed, and a message
  /// without an id would then arrive twice.
  void pause() override {
    if (consumer_.empty()) return;
    amqp_basic_cancel_t cancel{.consumer_tag = bytes_of(consumer_), .nowait = 0};
    AmqpConnection::expect_ok(
        amqp_send_method(connection_.get(), channel, AMQP_BASIC_CANCEL_METHOD, &cancel));
    consumer_.clear();
    next_redelivery_ = Order::in_doubt;
    const std::vector<std::uint64_t> tags = deliveries_until_cancelled();
    if (stream_) return;  // The next subscription starts behind the last message that was taken.
    for (const std::uint64_t tag : tags) {
      AmqpConnection::expect_ok(amqp_basic_reject(connection_.get(), channel, tag, 1));
    }
  }

  [[nodiscard]] bool has_successor() override { return readers_.has_others(); }

  [[nodiscard]] std::optional<StoredPosition> position_to_store() const override {
    return stream_ ? std::optional{stream_->position()} : std::nullopt;
  }

  void hand_back_position() override {
    consume();
    pause();
    if (stream_) hand_back_offset(connection_, offset_queue(), stream_->position());
  }

 private:
  /// The broker ends a connection's subscriptions one by one, so a pause follows the last reader's
  /// end.
  [[nodiscard]] bool wait_for_turn(milliseconds wait, int stop) {
    constexpr std::chrono::seconds reported_after{20};
    const auto until = Clock::now() + wait;
    pollfd stopped{stop, POLLIN, 0};
    while (readers_.has_others()) {
      has_waited_ = true;
      if (Clock::now() - opened_ > reported_after) {
        throw BrokerError{
            Trouble::busy,
            "an earlier connection may still hold older messages; wait up to three minutes, or "
            "close it in RabbitMQ. A second stepd needs a queue and a client name of its own"};
      }
      if (Clock::now() >= until || ::poll(&stopped, 1, 200) > 0) return false;
    }
    has_turn_ = !has_waited_ || ::poll(&stopped, 1, 200) <= 0;
    return has_turn_;
  }

  [[nodiscard]] std::string offset_queue() const { return readers_.marker() + ".offset"; }

  void limit_prefetch() {
    amqp_basic_qos(connection_.get(), channel, 0, prefetched, 0);
    connection_.expect_answer("limit what it sends ahead");
  }

  /// A stream is the only type of queue that refuses a priority, of which 0 is the default.
  void consume() {
    if (stream_) return subscribe(stream_->argument());
    try {
      return subscribe({amqp_cstring_bytes("x-priority"), {AMQP_FIELD_KIND_I32, {.i32 = 0}}});
    } catch (const BrokerError& error) {
      const std::string_view reason = error.what();
      if (reason.contains("NOT_FOUND - no queue"))
        throw BrokerError{Trouble::missing,
                          "the queue does not exist (create it, or correct the source)"};
      if (!reason.ends_with("rabbit_stream_queue")) throw;
    }
    connection_.confirm_close(channel);
    claim_.give_up();
    amqp_channel_open(connection_.get(), channel);
    connection_.expect_answer("open a channel");
    limit_prefetch();
    subscribe(stream_.emplace(connection_, offset_queue(), patience_).argument());
  }

  void subscribe(amqp_table_entry_t argument) {
    const auto* answer = amqp_basic_consume(connection_.get(), channel, bytes_of(queue_),
                                            amqp_empty_bytes, 0, 0, 0, {1, &argument});
    if (answer != nullptr) consumer_ = text_of(answer->consumer_tag);
    connection_.expect_answer("let stepd read the queue");
  }

  void skip_until(amqp_method_number_t answer, Clock::time_point until) {
    while (Clock::now() < until) {
      const auto frame = connection_.frame(slice(until));
      if (frame && frame->frame_type == AMQP_FRAME_METHOD && frame->payload.method.id == answer) {
        return;
      }
      connection_.release();
    }
    throw BrokerError{Trouble::lost, "it has not answered in time"};
  }

  /// Returns their tags, and keeps nothing of their content.
  [[nodiscard]] std::vector<std::uint64_t> deliveries_until_cancelled() {
    std::vector<std::uint64_t> tags;
    while (const auto frame = connection_.frame(Patience{}.answer)) {
      if (frame->frame_type == AMQP_FRAME_METHOD) {
        const amqp_method_t& method = frame->payload.method;
        if (method.id == AMQP_BASIC_CANCEL_OK_METHOD) return tags;
        if (method.id != AMQP_BASIC_DELIVER_METHOD) break;
        tags.push_back(static_cast<const amqp_basic_deliver_t*>(method.decoded)->delivery_tag);
      }
      connection_.release();
    }
    throw BrokerError{Trouble::lost, "it has not confirmed the end of a subscription"};
  }

  /// Short enough for who asks it to stop.
  [[nodiscard]] static milliseconds slice(Clock::time_point until) {
    return std::clamp(std::chrono::ceil<milliseconds>(until - Clock::now()), milliseconds{0},
                      milliseconds{200});
  }

  /// Returns nothing for a message of a stream that was taken before.
  [[nodiscard]] std::optional<Incoming> message_after(const amqp_frame_t& frame) {
    const bool is_method = frame.frame_type == AMQP_FRAME_METHOD;
    if (is_method && frame.payload.method.id == AMQP_BASIC_CANCEL_METHOD) {
      throw BrokerError{Trouble::lost, "the queue has been deleted"};
    }
    if (!is_method || frame.payload.method.id != AMQP_BASIC_DELIVER_METHOD) {
      throw BrokerError{Trouble::lost, reason_in(frame.payload.method)};
    }
    const auto& delivery = *static_cast<const amqp_basic_deliver_t*>(frame.payload.method.decoded);
    const std::uint64_t tag = delivery.delivery_tag;
    const amqp_frame_t head = connection_.next_frame(AMQP_FRAME_HEADER);
    Incoming message = message_in(delivery, head);
    const auto size = static_cast<std::size_t>(head.payload.properties.body_size);
    const std::uint64_t offset = stream_ ? stream_offset_in(properties_in(head)) : 0;
    // The offset tells a message without an id from all others.
    if (stream_ && message.mark.empty()) message.mark = "offset " + std::to_string(offset);
    if (readers_.is_refused() && delivery.redelivered != 0) message.order = next_redelivery_;
    next_redelivery_ = delivery.redelivered == 0 ? Order::overtaken : Order::kept;
    while (message.body.size() < size) {
      message.body += text_of(connection_.next_frame(AMQP_FRAME_BODY).payload.body_fragment);
      connection_.release();
    }
    connection_.release();
    if (stream_ && !stream_->take(offset, message)) return std::nullopt;
    message.mark = routes_.mark_of(message);
    if (message.is_too_large() && !stream_) {
      too_large_.push_back(tag);
    } else {
      last_ = tag;
    }
    return message;
  }

  [[nodiscard]] static const amqp_basic_properties_t& properties_in(const amqp_frame_t& head) {
    return *static_cast<const amqp_basic_properties_t*>(head.payload.properties.decoded);
  }

  [[nodiscard]] static Incoming message_in(const amqp_basic_deliver_t& delivery,
                                           const amqp_frame_t& head) {
    const auto& properties = properties_in(head);
    const auto said = [&](amqp_flags_t flag, amqp_bytes_t text) {
      return (properties._flags & flag) != 0 ? text_of(text) : std::string{};
    };
    return {.mark = said(AMQP_BASIC_MESSAGE_ID_FLAG, properties.message_id),
            .correlation = said(AMQP_BASIC_CORRELATION_ID_FLAG, properties.correlation_id),
            .metadata = metadata_of(delivery, properties)};
  }

  AmqpConnection connection_;
  AmqpClaim claim_;
  AmqpReaders readers_;
  std::string queue_;
  Patience patience_;
  Clock::time_point opened_ = Clock::now();
  bool has_waited_ = false;
  bool has_turn_ = false;
  Order next_redelivery_ = Order::in_doubt;  // Only the first of a series is reported.
  std::string consumer_;  // This is the tag of the subscription, and empty during a pause.
  std::optional<AmqpStreamOffset> stream_;
  RecentRoutes routes_;
  std::uint64_t last_ = 0;  // of what is to be confirmed; 0: nothing
  std::vector<std::uint64_t> too_large_;
};

struct ToRabbitmq {
  std::string broker;
  std::string exchange;
  std::string key;
  stepd::JsonText body;
  std::optional<std::string> correlation;
  std::optional<OutgoingHeaders> headers;
  std::optional<std::string> content_type;
  std::optional<AmqpProperties> properties;
  bool mandatory = true;
  std::optional<BodyEncoding> body_encoding;
};
BOOST_DESCRIBE_STRUCT(ToRabbitmq, (),
                      (broker, exchange, key, body, correlation, headers, content_type, properties,
                       mandatory, body_encoding))

void check_properties(const AmqpProperties& given) {
  for (const auto* text : {&given.reply_to, &given.type, &given.message_id, &given.app_id,
                           &given.user_id, &given.content_encoding, &given.expiration}) {
    if (text->value_or("").size() <= 255) continue;
    throw stepd::Refused{"too_long", "/properties: a value has 255 bytes at most in RabbitMQ"};
  }
  // The broker would close the channel, with all other messages that are on it.
  const std::string expiration = given.expiration.value_or("0");
  if (expiration.empty() || expiration.find_first_not_of("0123456789") != std::string::npos) {
    throw stepd::Refused{"bad_property",
                         "/properties/expiration: must be milliseconds, such as \"60000\""};
  }
}

[[nodiscard]] Outgoing outgoing_of(const ToRabbitmq& target) {
  Outgoing message =
      outgoing(target.body, target.body_encoding, target.correlation, target.headers);
  message.exchange = target.exchange;
  message.to = target.key;
  message.is_mandatory = target.mandatory;
  message.amqp_properties = target.properties.value_or(AmqpProperties{});
  check_properties(message.amqp_properties);
  if (target.content_type) message.content_type = *target.content_type;
  for (const std::string* text :
       {&message.exchange, &message.to, &message.correlation, &message.content_type}) {
    if (text->size() <= 255) continue;
    throw stepd::Refused{
        "too_long",
        "exchange, key, correlation and content_type have 255 bytes at most in RabbitMQ"};
  }
  std::size_t bytes = 0;  // all have to fit into one frame
  for (const auto& [name, text] : message.headers) {
    bytes += name.size() + text.size() + 6;
    if (name.size() <= 255 && bytes <= 65'536) continue;
    refuse_header(name, "a name has at most 255 bytes, and all headers together 64 KiB");
  }
  return message;
}

void describe_publish(stepd::Plugin& plugin, const SharedBrokers& brokers) {
  // The exchange without a name takes a message to the queue that is named like its key.
  describe_publish_to<ToRabbitmq>(plugin, brokers)
      .default_value(&ToRabbitmq::exchange, "")
      .default_value(&ToRabbitmq::mandatory, true);
}

}  // namespace

const Driver rabbitmq{
    .kind = Kind::rabbitmq,
    .plugin = "rabbitmq",
    .address = "amqp://user@host:5672/vhost",
    .schemes = {"amqp", "amqps"},
    .open_sender = [](const Broker& broker, const Patience& patience) -> std::unique_ptr<Sender> {
      return std::make_unique<RabbitmqSender>(broker, patience);
    },
    .open_receiver = [](const Broker& broker, const std::string& source,
                        const Patience& patience) -> std::unique_ptr<Receiver> {
      return std::make_unique<RabbitmqReceiver>(broker, source, patience);
    },
    .describe_publish = &describe_publish};

}  // namespace brokers
