#include <amqp.h>
#include <amqp_ssl_socket.h>
#include <amqp_tcp_socket.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <map>
#include <utility>

#include "plugins/brokers/amqp_metadata.hpp"
#include "plugins/brokers/names.hpp"
#include "plugins/brokers/steps.hpp"
#include "plugins/brokers/url.hpp"

namespace brokers {
namespace {

using std::chrono::milliseconds;
using Clock = std::chrono::steady_clock;

constexpr amqp_channel_t channel = 1;
/// Messages that the broker sends ahead of their confirmation: those of two calls.
constexpr std::uint16_t prefetched = 2 * received_max;

[[nodiscard]] timeval as_timeval(milliseconds span) {
  return {.tv_sec = span.count() / 1000, .tv_usec = span.count() % 1000 * 1000};
}
[[nodiscard]] amqp_bytes_t bytes_of(const std::string& text) {
  return {text.size(), const_cast<char*>(text.data())};
}

/// AMQP has 255 bytes for it.
[[nodiscard]] std::string message_id_of(const Outgoing& message) {
  return message.id.size() <= 255 ? message.id : fingerprint({message.id});
}

/// The reply codes of AMQP 0-9-1 with which a channel's close refuses a message. The others, such
/// as 311 and 405, are temporary, and so is every close of the connection (320, 506, 541).
constexpr std::array<int, 3> permanent_replies{AMQP_ACCESS_REFUSED, AMQP_NOT_FOUND,
                                               AMQP_PRECONDITION_FAILED};

/// What the broker said when it closed a channel or the connection.
[[nodiscard]] std::string reason_in(const amqp_method_t& method) {
  if (method.id == AMQP_CHANNEL_CLOSE_METHOD) {
    return text_of(static_cast<const amqp_channel_close_t*>(method.decoded)->reply_text);
  }
  if (method.id == AMQP_CONNECTION_CLOSE_METHOD) {
    return text_of(static_cast<const amqp_connection_close_t*>(method.decoded)->reply_text);
  }
  return "it says what it should not say now";
}

/// A connection with one channel.
class AmqpConnection {
 public:
  /// A heartbeat of 0 seconds is none.
  AmqpConnection(const Broker& broker, const Patience& patience, int heartbeat)
      : connection_{amqp_new_connection()}, answer_{patience.answer} {
    const Url url = Url::from(broker.url);
    connect(url, patience);
    log_in(url, password_of(broker), heartbeat);
    amqp_channel_open(get(), channel);
    expect_answer("open a channel");
  }

  [[nodiscard]] amqp_connection_state_t get() const { return connection_.get(); }

  /// Nothing: none has come in time. What it points at lives until release().
  [[nodiscard]] std::optional<amqp_frame_t> frame(milliseconds wait) const {
    amqp_frame_t frame{};
    const timeval span = as_timeval(std::max(wait, milliseconds{0}));
    const int status = amqp_simple_wait_frame_noblock(get(), &frame, &span);
    if (status == AMQP_STATUS_TIMEOUT) return std::nullopt;
    expect_ok(status);
    return frame;
  }
  /// The next one, which has to come soon.
  [[nodiscard]] amqp_frame_t next_frame(std::uint8_t type) const {
    const auto next = frame(answer_);
    if (!next) throw BrokerError{Trouble::lost, "it has stopped in the middle of a message"};
    if (next->frame_type == type) return *next;
    throw BrokerError{Trouble::lost, next->frame_type == AMQP_FRAME_METHOD
                                         ? reason_in(next->payload.method)
                                         : "it sends parts of a message in disorder"};
  }
  void release() const { amqp_maybe_release_buffers(get()); }

  static void expect_ok(int status) {
    if (status == AMQP_STATUS_OK) return;
    throw BrokerError{Trouble::lost, amqp_error_string2(status)};
  }
  /// Of the question that was asked last.
  void expect_answer(const std::string& wish, Trouble trouble = Trouble::unreachable) const {
    const amqp_rpc_reply_t reply = amqp_get_rpc_reply(get());
    if (reply.reply_type == AMQP_RESPONSE_NORMAL) return;
    throw BrokerError{trouble, "it does not " + wish + ": " + reason_of(reply)};
  }

  /// Whether it is there and says nothing, as one does that nobody has asked.
  [[nodiscard]] bool is_quiet() const {
    pollfd end{amqp_get_sockfd(get()), POLLIN, 0};
    return ::poll(&end, 1, 0) == 0;
  }

 private:
  struct Destroy {
    void operator()(amqp_connection_state_t connection) const {
      amqp_destroy_connection(connection);
    }
  };

  [[nodiscard]] static std::string reason_of(const amqp_rpc_reply_t& reply) {
    if (reply.reply_type == AMQP_RESPONSE_SERVER_EXCEPTION) return reason_in(reply.reply);
    return amqp_error_string2(reply.library_error);
  }

  void connect(const Url& url, const Patience& patience) const {
    const bool is_secured = url.scheme == "amqps";
    amqp_socket_t* const socket =
        is_secured ? amqp_ssl_socket_new(get()) : amqp_tcp_socket_new(get());
    const bool is_trusting =
        !is_secured ||
        (url.ssl_ca.empty() ? SSL_CTX_set_default_verify_paths(
                                  static_cast<SSL_CTX*>(amqp_ssl_socket_get_context(socket))) == 1
                            : amqp_ssl_socket_set_cacert(socket, url.ssl_ca.c_str()) == 0);
    if (!is_trusting) {
      throw BrokerError{Trouble::unreachable,
                        "the certificate authorities of " + url.ssl_ca + " cannot be read"};
    }
    const timeval span = as_timeval(patience.connect);
    const int port = url.port != 0 ? url.port : is_secured ? 5671 : 5672;
    const int status = amqp_socket_open_noblock(socket, url.host.c_str(), port, &span);
    if (status != AMQP_STATUS_OK) {
      throw BrokerError{Trouble::unreachable, amqp_error_string2(status)};
    }
    // Also ends a write to a broker that has stopped reading, as RabbitMQ does when it runs out of
    // memory or disk.
    const auto unread = static_cast<unsigned>(patience.answer.count());
    setsockopt(amqp_get_sockfd(get()), IPPROTO_TCP, TCP_USER_TIMEOUT, &unread, sizeof unread);
    amqp_set_handshake_timeout(get(), &span);
    const timeval answer = as_timeval(patience.answer);
    amqp_set_rpc_timeout(get(), &answer);
  }

  void log_in(const Url& url, const std::string& password, int heartbeat) const {
    // Or else it would say nothing when the queue is deleted.
    amqp_table_entry_t wish{.key = amqp_cstring_bytes("consumer_cancel_notify"),
                            .value = {.kind = AMQP_FIELD_KIND_BOOLEAN, .value = {.boolean = 1}}};
    amqp_table_entry_t wishes{
        .key = amqp_cstring_bytes("capabilities"),
        .value = {.kind = AMQP_FIELD_KIND_TABLE, .value = {.table = {1, &wish}}}};
    const amqp_table_t properties{1, &wishes};
    const std::string host = url.path.empty() ? "/" : url.path;
    const std::string user = url.user.empty() ? "guest" : url.user;
    const std::string secret = url.user.empty() && password.empty() ? "guest" : password;
    const amqp_rpc_reply_t reply = amqp_login_with_properties(
        get(), host.c_str(), 0, AMQP_DEFAULT_FRAME_SIZE, heartbeat, &properties,
        AMQP_SASL_METHOD_PLAIN, user.c_str(), secret.c_str());
    if (reply.reply_type == AMQP_RESPONSE_NORMAL) return;
    throw BrokerError{Trouble::unreachable,
                      "it does not let the user " + user + " in: " + reason_of(reply)};
  }

  std::unique_ptr<amqp_connection_state_t_, Destroy> connection_;
  milliseconds answer_;
};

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
      : connection_{broker, patience, 60}, queue_{queue} {
    amqp_basic_qos(connection_.get(), channel, 0, prefetched, 0);
    connection_.expect_answer("limit what it sends ahead");
    consume();
  }

  std::vector<Incoming> take(milliseconds wait, int stop) override {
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

  /// Closing the connection would also give back what is recorded but not confirmed, and a message
  /// without an id would then arrive twice.
  void pause() override {
    if (consumer_.empty()) return;
    amqp_basic_cancel_t cancel{.consumer_tag = bytes_of(consumer_), .nowait = 0};
    AmqpConnection::expect_ok(
        amqp_send_method(connection_.get(), channel, AMQP_BASIC_CANCEL_METHOD, &cancel));
    consumer_.clear();
    for (const std::uint64_t tag : deliveries_until_cancelled()) {
      AmqpConnection::expect_ok(amqp_basic_reject(connection_.get(), channel, tag, 1));
    }
  }

 private:
  void consume() {
    const auto* answer = amqp_basic_consume(connection_.get(), channel, bytes_of(queue_),
                                            amqp_empty_bytes, 0, 0, 0, amqp_empty_table);
    if (answer != nullptr) consumer_ = text_of(answer->consumer_tag);
    connection_.expect_answer("let stepd read the queue");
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
  std::string queue_;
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
