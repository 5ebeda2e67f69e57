#pragma once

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

#include "plugins/brokers/amqp_metadata.hpp"
#include "plugins/brokers/url.hpp"

namespace brokers {

inline constexpr amqp_channel_t channel = 1;

[[nodiscard]] inline timeval as_timeval(std::chrono::milliseconds span) {
  return {.tv_sec = span.count() / 1000, .tv_usec = span.count() % 1000 * 1000};
}
[[nodiscard]] inline amqp_bytes_t bytes_of(const std::string& text) {
  // NOLINTNEXTLINE(cppcoreguidelines-pro-type-const-cast): librabbitmq only reads the bytes.
  return {text.size(), const_cast<char*>(text.data())};
}

/// What the broker said when it closed a channel or the connection.
[[nodiscard]] inline std::string reason_in(const amqp_method_t& method) {
  if (method.id == AMQP_CHANNEL_CLOSE_METHOD) {
    return text_of(static_cast<const amqp_channel_close_t*>(method.decoded)->reply_text);
  }
  if (method.id == AMQP_CONNECTION_CLOSE_METHOD) {
    return text_of(static_cast<const amqp_connection_close_t*>(method.decoded)->reply_text);
  }
  return "it says what it should not say now";
}

/// A connection on which `channel` is open.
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
  [[nodiscard]] std::optional<amqp_frame_t> frame(std::chrono::milliseconds wait) const {
    amqp_frame_t frame{};
    const timeval span = as_timeval(std::max(wait, std::chrono::milliseconds{0}));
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

  [[nodiscard]] static std::string reason_of(const amqp_rpc_reply_t& reply) {
    if (reply.reply_type == AMQP_RESPONSE_SERVER_EXCEPTION) return reason_in(reply.reply);
    return amqp_error_string2(reply.library_error);
  }

  /// Answers the broker's closing of a channel.
  void confirm_close(amqp_channel_t closed) const {
    amqp_channel_close_ok_t answer{};
    expect_ok(amqp_send_method(get(), closed, AMQP_CHANNEL_CLOSE_OK_METHOD, &answer));
  }

  /// Returns the reply code with which the broker has closed the channel over the last request, or
  /// zero if that has succeeded.
  [[nodiscard]] int refusal_on(amqp_channel_t asked) const {
    const amqp_rpc_reply_t reply = amqp_get_rpc_reply(get());
    if (reply.reply_type != AMQP_RESPONSE_SERVER_EXCEPTION ||
        reply.reply.id != AMQP_CHANNEL_CLOSE_METHOD) {
      expect_answer("let stepd use the queues stepd.readers.*");
      return 0;
    }
    confirm_close(asked);
    return static_cast<const amqp_channel_close_t*>(reply.reply.decoded)->reply_code;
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
    // The broker reports a deleted queue and an alarm only to clients that ask for it.
    const amqp_field_value_t yes{.kind = AMQP_FIELD_KIND_BOOLEAN, .value = {.boolean = 1}};
    std::array<amqp_table_entry_t, 2> wanted{{{amqp_cstring_bytes("consumer_cancel_notify"), yes},
                                              {amqp_cstring_bytes("connection.blocked"), yes}}};
    amqp_table_entry_t wishes{
        .key = amqp_cstring_bytes("capabilities"),
        .value = {.kind = AMQP_FIELD_KIND_TABLE, .value = {.table = {2, wanted.data()}}}};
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
  std::chrono::milliseconds answer_;
};

}  // namespace brokers
