#include <amqp.h>
#include <amqp_tcp_socket.h>

#include <csignal>
#include <cstdlib>
#include <fstream>
#include <stdexcept>

#include "tests/brokers/server.hpp"
#include "tests/support/server_program.hpp"

namespace {

using stepd::support::BackgroundProgram;
namespace detail = stepd::support::detail;

/// One connection with one channel, as a program of the application's has it.
class Client {
 public:
  explicit Client(const std::string& port) {
    const timeval patience{5, 0};
    is_open_ = amqp_socket_open_noblock(amqp_tcp_socket_new(get()), "127.0.0.1",
                                        std::atoi(port.c_str()), &patience) == AMQP_STATUS_OK &&
               amqp_login(get(), "/", 0, AMQP_DEFAULT_FRAME_SIZE, 0, AMQP_SASL_METHOD_PLAIN,
                          "guest", "guest")
                       .reply_type == AMQP_RESPONSE_NORMAL;
    if (is_open_) amqp_channel_open(get(), 1);
  }
  [[nodiscard]] bool is_open() const { return is_open_; }
  [[nodiscard]] amqp_connection_state_t get() const { return connection_.get(); }
  void expect_answer() const {
    if (amqp_get_rpc_reply(get()).reply_type == AMQP_RESPONSE_NORMAL) return;
    throw std::runtime_error{"RabbitMQ does not do what the test wants"};
  }

 private:
  struct Destroy {
    void operator()(amqp_connection_state_t connection) const {
      amqp_destroy_connection(connection);
    }
  };
  std::unique_ptr<amqp_connection_state_t_, Destroy> connection_{amqp_new_connection()};
  bool is_open_ = false;
};

class RabbitmqServer final : public Server {
 public:
  RabbitmqServer() {
    std::ofstream{folder_ / "settings.conf"}
        << "listeners.ssl.default = 127.0.0.1:" << secured_port_
        << "\nssl_options.certfile = " << certificate().file
        << "\nssl_options.cacertfile = " << certificate().file
        << "\nssl_options.keyfile = " << certificate().key
        << "\nssl_options.verify = verify_none\n";
    start();
  }

  const brokers::Driver& driver() const override { return brokers::rabbitmq; }
  std::string url() const override { return "amqp://127.0.0.1:" + port_; }
  std::string secured_url() const override { return "amqps://localhost:" + secured_port_; }
  boost::json::object target(const std::string& place) const override { return {{"key", place}}; }

  void make(const std::string& place) override {
    const Client client{port_};
    amqp_queue_declare(client.get(), 1, amqp_cstring_bytes(place.c_str()), 0, 1, 0, 0,
                       amqp_empty_table);
    client.expect_answer();
    amqp_queue_purge(client.get(), 1, amqp_cstring_bytes(place.c_str()));
  }
  void make_stream(const std::string& place) const {
    const Client client{port_};
    amqp_table_entry_t type{amqp_cstring_bytes("x-queue-type"),
                            {AMQP_FIELD_KIND_UTF8, {.bytes = amqp_cstring_bytes("stream")}}};
    amqp_queue_declare(client.get(), 1, amqp_cstring_bytes(place.c_str()), 0, 1, 0, 0, {1, &type});
    client.expect_answer();
  }
  void send(const std::string& place, const std::string& body) override {
    const Client client{port_};
    amqp_confirm_select(client.get(), 1);
    amqp_basic_properties_t properties{};
    properties._flags = AMQP_BASIC_DELIVERY_MODE_FLAG;
    properties.delivery_mode = AMQP_DELIVERY_PERSISTENT;
    amqp_basic_publish(client.get(), 1, amqp_empty_bytes, amqp_cstring_bytes(place.c_str()), 0, 0,
                       &properties, {body.size(), const_cast<char*>(body.data())});
    amqp_frame_t frame{};
    if (amqp_simple_wait_frame(client.get(), &frame) != AMQP_STATUS_OK ||
        frame.payload.method.id != AMQP_BASIC_ACK_METHOD) {
      throw std::runtime_error{"RabbitMQ has not confirmed"};
    }
  }
  std::vector<std::string> taken(const std::string& place) override {
    const Client client{port_};
    std::vector<std::string> bodies;
    while (true) {
      const auto reply = amqp_basic_get(client.get(), 1, amqp_cstring_bytes(place.c_str()), 1);
      if (reply.reply.id != AMQP_BASIC_GET_OK_METHOD) return bodies;
      amqp_message_t message{};
      amqp_read_message(client.get(), 1, &message, 0);
      bodies.emplace_back(static_cast<const char*>(message.body.bytes), message.body.len);
      amqp_destroy_message(&message);
    }
  }

  void kill() override { server_.reset(); }
  void start() override {
    server_ = std::make_unique<BackgroundProgram>(
        BackgroundProgram::Plan{.command = command(), .log = folder_ / "log"});
    // It takes seconds of the processor's time, which others may need, too.
    detail::wait_for_server(
        folder_ / "log", [this] { return Client{port_}.is_open() || ::poll(nullptr, 0, 50) != 0; });
  }
  void send_signal(int signal) override { server_->send(signal); }

 private:
  [[nodiscard]] std::vector<std::string> command() const {
    const std::string home = folder_.string();
    const std::string program =
        detail::found({"/usr/lib/rabbitmq/bin/rabbitmq-server"}, "rabbitmq-server");
    return {"/usr/bin/env",
            "HOME=" + home,
            "ERL_EPMD_PORT=" + names_port_,
            "RUNNING_UNDER_SYSTEMD=true",  // the server is the process itself and no child of it
            "RABBITMQ_NODENAME=stepd@localhost",
            "RABBITMQ_NODE_IP_ADDRESS=127.0.0.1",
            "RABBITMQ_NODE_PORT=" + port_,
            "RABBITMQ_DIST_PORT=" + free_port(),
            "RABBITMQ_MNESIA_BASE=" + home,
            "RABBITMQ_LOG_BASE=" + home,
            "RABBITMQ_CONFIG_FILE=" + home + "/settings",
            "RABBITMQ_CONF_ENV_FILE=/dev/null",
            "RABBITMQ_ENABLED_PLUGINS_FILE=" + home + "/plugins",
            program};
  }

  stepd::support::TemporaryFolder temporary_;
  std::filesystem::path folder_ = detail::folder_for_server(temporary_);
  std::string port_ = free_port();
  std::string secured_port_ = free_port();
  // Erlang's directory of names: without this one the server would start one that stays.
  std::string names_port_ = free_port();
  BackgroundProgram names_{{.command = {detail::found({"/usr/bin/epmd"}, "erlang-base"), "-port",
                                        names_port_, "-address", "127.0.0.1"},
                            .log = folder_ / "names"}};
  std::unique_ptr<BackgroundProgram> server_;
};

}  // namespace

Server& rabbitmq_server() {
  static RabbitmqServer server;
  return server;
}

void make_rabbitmq_stream(const std::string& place) {
  dynamic_cast<RabbitmqServer&>(rabbitmq_server()).make_stream(place);
}
