#include <amqp.h>

#include <algorithm>
#include <array>
#include <map>
#include <utility>

#include "plugins/brokers/amqp_connection.hpp"
#include "plugins/brokers/amqp_metadata.hpp"
#include "plugins/brokers/amqp_readers.hpp"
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
  return message.id.size() <= 255 ? message.id : fingerprint({message.id});
}

/// The reply codes of AMQP 0-9-1 with which a channel's close refuses a message. The others, such
/// as 311 and 405, are temporary, and so is every close of the connection (320, 506, 541).
constexpr std::array<int, 3> permanent_replies{AMQP_ACCESS_REFUSED, AMQP_NOT_FOUND,
                                               AMQP_PRECONDITION_FAILED};

/// What becomes of messages that were sent together, by the numbers that the channel gives them.
class Confirmations {
 public:
  Confirmations(const std::vector<const Outgoing*>& messages, std::uint64_t before)
      : messages_{messages}, before_{before}, refusals_(messages.size()) {
    for (std::size_t at = 0; at < messages.size(); ++at) open_.push_back(before + at + 1);
  }

  [[nodiscard]] bool are_complete() const { return open_.empty(); }

  void settle(std::uint64_t number, bool with_all_before, const Refusal& refusal) {
    const auto is_meant = [&](std::uint64_t one) {
      return one == number || (with_all_before && one < number);
    };
    for (const std::uint64_t one : open_) {
      if (is_meant(one) && refusal) refusals_[one - before_ - 1] = refusal;
    }
    std::erase_if(open_, is_meant);
  }
  /// It goes to no queue, and is confirmed right after the broker has said so.
  void note_returned(const std::string& id, const BrokerError& why) {
    for (std::size_t at = 0; at < messages_.size(); ++at) {
      if (message_id_of(*messages_[at]) == id) refusals_[at] = why;
    }
  }
  /// The broker closes the channel over a single message, and does not say which one.
  void settle_rest(const amqp_channel_close_t& close) {
    const bool is_permanent = std::ranges::count(permanent_replies, close.reply_code) != 0;
    const Trouble if_permanent = open_.size() == 1 ? Trouble::refused : Trouble::suspected;
    settle(before_ + messages_.size(), true,
           BrokerError{is_permanent ? if_permanent : Trouble::lost, text_of(close.reply_text)});
  }
  [[nodiscard]] std::vector<Refusal> refusals() && { return std::move(refusals_); }

 private:
  const std::vector<const Outgoing*>& messages_;
  std::uint64_t before_;
  std::vector<Refusal> refusals_;
  std::vector<std::uint64_t> open_;
};

class RabbitmqSender final : public Sender {
 public:
  RabbitmqSender(const Broker& broker, const Patience& patience)
      : connection_{broker, patience, 0}, patience_{patience} {
    amqp_confirm_select(connection_.get(), channel);
    connection_.expect_answer("confirm messages");
  }

  std::vector<Refusal> send(const std::vector<const Outgoing*>& messages) override {
    Confirmations confirmations{messages, sent_};
    for (const Outgoing* message : messages) publish(*message);
    sent_ += messages.size();
    const auto until = Clock::now() + patience_.answer;
    while (!confirmations.are_complete()) {
      const auto left = std::chrono::ceil<milliseconds>(until - Clock::now());
      const auto frame = connection_.frame(left);
      if (!frame) {
        throw BrokerError{Trouble::lost,
                          "it has not answered in time (is it out of memory or disk?)"};
      }
      if (frame->frame_type == AMQP_FRAME_METHOD) heed(frame->payload.method, confirmations);
    }
    connection_.release();
    return std::move(confirmations).refusals();
  }

  [[nodiscard]] bool is_usable() const override { return !is_closed_ && connection_.is_quiet(); }
  /// RabbitMQ logs a warning for a connection that just ends.
  void check() override { amqp_connection_close(connection_.get(), AMQP_REPLY_SUCCESS); }

 private:
  void publish(const Outgoing& message) const {
    amqp_basic_properties_t properties{};
    properties._flags =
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
        1 /* to some queue */, 0, &properties, bytes_of(message.body)));
  }

  void heed(const amqp_method_t& method, Confirmations& confirmations) {
    switch (method.id) {
      case AMQP_BASIC_ACK_METHOD: {
        const auto* ack = static_cast<const amqp_basic_ack_t*>(method.decoded);
        return confirmations.settle(ack->delivery_tag, ack->multiple != 0, std::nullopt);
      }
      case AMQP_BASIC_NACK_METHOD: {
        const auto* nack = static_cast<const amqp_basic_nack_t*>(method.decoded);
        return confirmations.settle(
            nack->delivery_tag, nack->multiple != 0,
            BrokerError{Trouble::busy, "the queue is full, or could not write it"});
      }
      case AMQP_BASIC_RETURN_METHOD:
        return note_returned(*static_cast<const amqp_basic_return_t*>(method.decoded),
                             confirmations);
      case AMQP_CHANNEL_CLOSE_METHOD:
        is_closed_ = true;
        return confirmations.settle_rest(*static_cast<const amqp_channel_close_t*>(method.decoded));
      default:
        // The end of the connection, as at a shutdown, says nothing about a message.
        is_closed_ = true;
        confirmations.settle(sent_, true, BrokerError{Trouble::lost, reason_in(method)});
    }
  }

  void note_returned(const amqp_basic_return_t& returned, Confirmations& confirmations) const {
    const BrokerError why{Trouble::refused, "no queue takes what is sent to the exchange \"" +
                                                text_of(returned.exchange) + "\" with the key \"" +
                                                text_of(returned.routing_key) +
                                                "\" (declare and bind one)"};
    const amqp_frame_t head = connection_.next_frame(AMQP_FRAME_HEADER);
    const auto* properties =
        static_cast<const amqp_basic_properties_t*>(head.payload.properties.decoded);
    confirmations.note_returned(text_of(properties->message_id), why);
    for (std::uint64_t left = head.payload.properties.body_size; left > 0;) {
      left -= connection_.next_frame(AMQP_FRAME_BODY).payload.body_fragment.len;
    }
  }

  AmqpConnection connection_;
  Patience patience_;
  std::uint64_t sent_ = 0;
  bool is_closed_ = false;
};

class RabbitmqReceiver final : public Receiver {
 public:
  RabbitmqReceiver(const Broker& broker, const std::string& queue, const Patience& patience)
      : connection_{broker, patience, 60},
        readers_{connection_, "stepd.readers." + fingerprint({broker.client, broker.name, queue})},
        queue_{queue} {
    amqp_basic_qos(connection_.get(), channel, 0, prefetched, 0);
    connection_.expect_answer("limit what it sends ahead");
  }

  std::vector<Incoming> take(milliseconds wait, int stop) override {
    if (!has_turn_ && !wait_for_turn(wait, stop)) return {};
    if (consumer_.empty()) consume();
    std::vector<Incoming> messages;
    std::size_t bytes = 0;
    const auto until = Clock::now() + wait;
    while (messages.size() < received_max && bytes < received_bytes_max) {
      const auto frame = connection_.frame(messages.empty() ? slice(until) : milliseconds{0});
      if (frame) {
        messages.push_back(message_after(*frame));
        bytes += messages.back().body.size();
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
    for (const std::uint64_t tag : deliveries_until_cancelled()) {
      AmqpConnection::expect_ok(amqp_basic_reject(connection_.get(), channel, tag, 1));
    }
  }

  [[nodiscard]] bool has_successor() override { return readers_.has_others(); }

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
            "close it in RabbitMQ. A second stepd needs its own client name"};
      }
      if (Clock::now() >= until || ::poll(&stopped, 1, 200) > 0) return false;
    }
    has_turn_ = !has_waited_ || ::poll(&stopped, 1, 200) <= 0;
    return has_turn_;
  }

  /// A stream forgets what was confirmed, and would skip all that comes while nobody reads it. It
  /// is the only type of queue that refuses a priority, of which 0 is the default.
  void consume() {
    amqp_table_entry_t priority{amqp_cstring_bytes("x-priority"),
                                {AMQP_FIELD_KIND_I32, {.i32 = 0}}};
    const auto* answer = amqp_basic_consume(connection_.get(), channel, bytes_of(queue_),
                                            amqp_empty_bytes, 0, 0, 0, {1, &priority});
    if (answer != nullptr) consumer_ = text_of(answer->consumer_tag);
    try {
      connection_.expect_answer("let stepd read the queue");
    } catch (const BrokerError& error) {
      if (!std::string_view{error.what()}.ends_with("rabbit_stream_queue")) throw;
      throw BrokerError{Trouble::refused,
                        "the queue is a stream, which would skip the messages that come while "
                        "stepd is down; bind a quorum or classic queue beside it, and read that"};
    }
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

  /// A body that is too large is read to its end and not kept.
  [[nodiscard]] Incoming message_after(const amqp_frame_t& frame) {
    const bool is_method = frame.frame_type == AMQP_FRAME_METHOD;
    if (is_method && frame.payload.method.id == AMQP_BASIC_CANCEL_METHOD) {
      throw BrokerError{Trouble::lost, "the queue has been deleted"};
    }
    if (!is_method || frame.payload.method.id != AMQP_BASIC_DELIVER_METHOD) {
      throw BrokerError{Trouble::lost, reason_in(frame.payload.method)};
    }
    const auto& delivery = *static_cast<const amqp_basic_deliver_t*>(frame.payload.method.decoded);
    const std::uint64_t tag = delivery.delivery_tag;
    Incoming message = message_in(delivery, connection_.next_frame(AMQP_FRAME_HEADER));
    if (readers_.is_refused() && delivery.redelivered != 0) message.order = next_redelivery_;
    next_redelivery_ = delivery.redelivered == 0 ? Order::overtaken : Order::kept;
    for (std::size_t read = 0; read < message.bytes;) {
      const amqp_bytes_t part = connection_.next_frame(AMQP_FRAME_BODY).payload.body_fragment;
      read += part.len;
      if (message.body.size() < body_bytes_max) message.body += text_of(part);
      connection_.release();
    }
    connection_.release();
    message.mark = routes_.mark_of(message);
    if (message.is_too_large()) {
      message.left_where = "it is in the dead letter exchange of its queue, if that has one";
      too_large_.push_back(tag);
    } else {
      last_ = tag;
    }
    return message;
  }

  [[nodiscard]] static Incoming message_in(const amqp_basic_deliver_t& delivery,
                                           const amqp_frame_t& head) {
    const auto& properties =
        *static_cast<const amqp_basic_properties_t*>(head.payload.properties.decoded);
    const auto said = [&](amqp_flags_t flag, amqp_bytes_t text) {
      return (properties._flags & flag) != 0 ? text_of(text) : std::string{};
    };
    return {.mark = said(AMQP_BASIC_MESSAGE_ID_FLAG, properties.message_id),
            .correlation = said(AMQP_BASIC_CORRELATION_ID_FLAG, properties.correlation_id),
            .bytes = static_cast<std::size_t>(head.payload.properties.body_size),
            .metadata = metadata_of(delivery, properties)};
  }

  AmqpConnection connection_;
  AmqpReaders readers_;
  std::string queue_;
  Clock::time_point opened_ = Clock::now();
  bool has_waited_ = false;
  bool has_turn_ = false;
  Order next_redelivery_ = Order::in_doubt;  // Only the first of a series is reported.
  std::string consumer_;  // This is the tag of the subscription, and empty during a pause.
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
};
BOOST_DESCRIBE_STRUCT(ToRabbitmq, (),
                      (broker, exchange, key, body, correlation, headers, content_type))

[[nodiscard]] Outgoing outgoing_of(const ToRabbitmq& target) {
  Outgoing message = outgoing(target.body, target.correlation, target.headers);
  message.exchange = target.exchange;
  message.to = target.key;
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
  describe_publish_to<ToRabbitmq>(plugin, brokers).default_value(&ToRabbitmq::exchange, "");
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
