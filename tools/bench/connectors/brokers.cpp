#include <amqp.h>
#include <amqp_tcp_socket.h>
#include <hiredis/hiredis.h>
#include <mosquitto.h>
#include <nats/nats.h>

#include <set>

#include "tools/bench/connectors/bare.hpp"

/// Each has one connection, and sends ahead of the broker's confirmations.
namespace stepd::bench {
namespace {

constexpr amqp_channel_t channel = 1;

[[nodiscard]] amqp_connection_state_t open_rabbitmq(int port) {
  auto* const line = amqp_new_connection();
  demand(amqp_socket_open(amqp_tcp_socket_new(line), loopback, port) == 0, "no RabbitMQ");
  amqp_login(line, "/", 0, AMQP_DEFAULT_FRAME_SIZE, 0, AMQP_SASL_METHOD_PLAIN, "guest", "guest");
  amqp_channel_open(line, channel);
  amqp_queue_declare(line, channel, amqp_cstring_bytes(place), 0, /*durable=*/1, 0, 0,
                     amqp_empty_table);
  demand(amqp_confirm_select(line, channel) != nullptr, "RabbitMQ makes no queue");
  return line;
}

void send_to_rabbitmq(amqp_connection_state_t line, const std::string& body) {
  const std::string id = fresh_key();
  amqp_basic_properties_t properties{};
  properties._flags = AMQP_BASIC_DELIVERY_MODE_FLAG | AMQP_BASIC_MESSAGE_ID_FLAG;
  properties.delivery_mode = AMQP_DELIVERY_PERSISTENT;
  properties.message_id = amqp_cstring_bytes(id.c_str());
  amqp_basic_publish(line, channel, amqp_empty_bytes, amqp_cstring_bytes(place), /*mandatory=*/1, 0,
                     &properties, amqp_cstring_bytes(body.c_str()));
}

void expect(natsStatus status) { demand(status == NATS_OK, natsStatus_GetText(status)); }

[[nodiscard]] jsCtx* open_stream(natsConnection* line) {
  jsOptions options;
  jsOptions_Init(&options);
  options.PublishAsync.MaxPending = in_flight;
  options.PublishAsync.StallWait = 10'000;
  options.PublishAsync.ErrHandler = [](jsCtx*, jsPubAckErr* error, void*) { expect(error->Err); };
  jsCtx* context = nullptr;
  expect(natsConnection_JetStream(&context, line, &options));
  jsStreamConfig stream;
  jsStreamConfig_Init(&stream);
  stream.Name = place;  // and its subject
  expect(js_AddStream(nullptr, context, &stream, nullptr, nullptr));
  return context;
}

}  // namespace

void publish_rabbitmq(Load& load) {
  auto* const line = open_rabbitmq(std::stoi(load.address));
  std::set<std::uint64_t> open;
  for (std::uint64_t sent = 0;;) {
    while (std::ssize(open) < in_flight && load.begin_call()) {
      send_to_rabbitmq(line, load.body);
      open.insert(++sent);
    }
    if (open.empty()) break;
    amqp_method_t method{};
    demand(amqp_simple_wait_method(line, channel, AMQP_BASIC_ACK_METHOD, &method) == 0,
           "RabbitMQ has not confirmed");
    const auto& confirmed = *static_cast<amqp_basic_ack_t*>(method.decoded);
    if (confirmed.multiple != 0) open.erase(open.begin(), open.lower_bound(confirmed.delivery_tag));
    open.erase(confirmed.delivery_tag);
    amqp_maybe_release_buffers(line);
  }
  amqp_destroy_connection(line);
}

void publish_redis(Load& load) {
  redisContext* const line = redisConnect(loopback, std::stoi(load.address));
  for (int open = 0;; --open) {
    for (; open < in_flight && load.begin_call(); ++open) {
      redisAppendCommand(line, "XADD %s * id %s body %s", place, fresh_key().c_str(),
                         load.body.c_str());
    }
    if (open == 0) break;
    void* reply = nullptr;
    demand(redisGetReply(line, &reply) == REDIS_OK &&
               static_cast<redisReply*>(reply)->type == REDIS_REPLY_STRING,
           "Redis has not confirmed");
    freeReplyObject(reply);
  }
  redisFree(line);
}

void publish_nats(Load& load) {
  natsConnection* line = nullptr;
  expect(natsConnection_ConnectTo(&line, load.address.c_str()));
  jsCtx* const context = open_stream(line);
  while (load.begin_call()) {
    const std::string id = fresh_key();
    jsPubOptions options;
    jsPubOptions_Init(&options);
    options.MsgId = id.c_str();
    expect(js_PublishAsync(context, place, load.body.data(), static_cast<int>(load.body.size()),
                           &options));
  }
  expect(js_PublishAsyncComplete(context, nullptr));
  jsCtx_Destroy(context);
  natsConnection_Destroy(line);
}

void publish_mqtt(Load& load) {
  mosquitto_lib_init();
  int open = 0;
  mosquitto* const line = mosquitto_new(nullptr, true, &open);
  mosquitto_int_option(line, MOSQ_OPT_SEND_MAXIMUM, in_flight);
  mosquitto_publish_callback_set(line,
                                 [](mosquitto*, void* count, int) { --*static_cast<int*>(count); });
  demand(mosquitto_connect(line, loopback, std::stoi(load.address), 60) == 0, "no Mosquitto");
  do {
    for (; open < in_flight && load.begin_call(); ++open) {
      mosquitto_publish(line, nullptr, place, static_cast<int>(load.body.size()), load.body.data(),
                        /*qos=*/1, false);
    }
    demand(open == 0 || mosquitto_loop(line, 1000, 1) == 0, "Mosquitto has not confirmed");
  } while (open > 0 || std::chrono::steady_clock::now() < load.end);
  mosquitto_destroy(line);
}

}  // namespace stepd::bench
