#include <arpa/inet.h>
#include <sys/socket.h>
#include <unistd.h>

#include <catch2/catch.hpp>
#include <fstream>
#include <stdexcept>
#include <thread>

#include "plugins/brokers/names.hpp"
#include "plugins/brokers/url.hpp"
#include "tests/brokers/office.hpp"

using namespace std::chrono_literals;
using brokers::Url;
using stepd::testing::Ending;
using stepd::testing::Outcome;

namespace {

/// Accepts each connection and says this, or hangs up at once.
class OddServer {
 public:
  explicit OddServer(std::string says) : says_{std::move(says)} {
    sockaddr_in address{.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t length = sizeof address;
    bind(listening_, reinterpret_cast<sockaddr*>(&address), length);
    listen(listening_, 8);
    getsockname(listening_, reinterpret_cast<sockaddr*>(&address), &length);
    port = std::to_string(ntohs(address.sin_port));
    thread_ = std::jthread{[this] { serve(); }};
  }
  ~OddServer() {
    shutdown(listening_, SHUT_RDWR);
    thread_.join();
    for (const int one : open_) close(one);
    close(listening_);
  }
  OddServer(const OddServer&) = delete;
  OddServer& operator=(const OddServer&) = delete;

  std::string port;

 private:
  void serve() {
    for (int one = accept(listening_, nullptr, nullptr); one >= 0;
         one = accept(listening_, nullptr, nullptr)) {
      static_cast<void>(send(one, says_.data(), says_.size(), MSG_NOSIGNAL));
      if (says_.empty()) {
        close(one);
      } else {
        open_.push_back(one);
      }
    }
  }

  std::string says_;
  int listening_ = socket(AF_INET, SOCK_STREAM, 0);
  std::vector<int> open_;
  std::jthread thread_;
};

}  // namespace

TEST_CASE("the address of a broker is read in all its parts") {
  const Url url = Url::from("amqps://st%40pd@[::1]:5673/sh%2Fop?ssl_ca=/ca.pem");
  CHECK(url.scheme == "amqps");
  CHECK(url.user == "st@pd");
  CHECK(url.host == "::1");
  CHECK(url.port == 5673);
  CHECK(url.path == "sh/op");
  CHECK(url.ssl_ca == "/ca.pem");
  CHECK(Url::from("redis://localhost?socket=/run/redis").socket == "/run/redis");

  for (const char* bad : {"", "amqp://", "mq", "amqp://a:b@mq", "amqp://mq:0", "amqp://mq:65536",
                          "amqp://mq:x", "amqp://mq/%2", "amqp://mq?sokcet=/run/s"}) {
    CAPTURE(bad);
    CHECK_THROWS_AS(Url::from(bad), std::invalid_argument);
  }
}

TEST_CASE("a plugin refuses an address that it cannot use and says how one looks") {
  const Office office{redis_server()};
  for (const std::string bad : {"http://mq", "redis://a:secret@mq", "mq"}) {
    auto entry = office.entry;
    entry.url = bad;
    CAPTURE(bad);
    try {
      office.configure(entry);
      FAIL("it takes the address");
    } catch (const stepd::Refused& refused) {
      CHECK(refused.message.find("redis://user@host:6379/database") != std::string::npos);
      CHECK(refused.message.find("secret") == std::string::npos);
    }
  }
}

TEST_CASE("a server that is away or hangs up or talks nonsense or nothing is a clear outcome") {
  Server& server = GENERATE(from_range(every_server()))();
  const std::string scheme{server.driver().schemes.front()};
  CAPTURE(scheme);
  Office office{server, "orders", 300ms};
  const auto tried = [&](const std::string& port) {
    office.entry.url = scheme + "://127.0.0.1:" + port;
    office.configure(office.entry);
    boost::json::value asked = office.asked();
    asked.as_object()["position"] = {
        {"since", 0}};  // Without one, RabbitMQ's first call stores it.
    const Ending receiving = office.receiving.execute(asked);
    CHECK(receiving.outcome == Outcome::retry);
    CHECK(receiving.code == "cannot_receive");
    return office.publish("x", "mails");
  };
  const OddServer hangs_up{""};
  const OddServer talks{"220 mail.example.org ready\r\n"};
  const OddServer is_silent{std::string(1, '\0')};

  const auto begin = std::chrono::steady_clock::now();
  for (const std::string& port : {free_port(), hangs_up.port, talks.port, is_silent.port}) {
    CAPTURE(port);
    const Ending ending = tried(port);
    CAPTURE(ending.message);
    CHECK(ending.outcome == Outcome::retry);
  }
  CHECK(std::chrono::steady_clock::now() - begin < 10s);
}

TEST_CASE("a broker has to show a certificate that somebody vouches for") {
  Server& server = GENERATE(from_range(every_server()))();
  CAPTURE(server.driver().plugin);
  server.make("mails");
  const auto publish_at = [&](const std::string& url) {
    const Office office{server};
    auto entry = office.entry;
    entry.url = url;
    office.configure(entry);
    return office.publish("x", "mails");
  };

  // RabbitMQ loads its TLS code in the first handshake, which can time out on a busy machine.
  const std::string trusting = server.secured_url() + "?ssl_ca=" + certificate().file;
  Ending trusted = publish_at(trusting);
  for (int repeat = 0; repeat < 30 && trusted.code == "cannot_connect"; ++repeat) {
    trusted = publish_at(trusting);
  }
  const Ending unknown = publish_at(server.secured_url());
  const Ending no_file = publish_at(server.secured_url() + "?ssl_ca=/nowhere.pem");

  CHECK(unknown.code == "cannot_connect");
  CAPTURE(unknown.message, trusted.message);
  CHECK(unknown.message.find("cert") != std::string::npos);
  // NATS has a server of its own for it, without streams.
  CHECK(trusted.code == (&server == &nats_server() ? "message_refused" : ""));
  CHECK(no_file.code == "cannot_connect");
}

TEST_CASE("a wrong password is a clear outcome and read anew at the next attempt") {
  Server& server = GENERATE(&rabbitmq_server, &redis_server)();
  CAPTURE(server.driver().plugin);
  server.make("mails");
  const Office office{server};
  const std::string file = (office.folder.path() / "password").string();
  auto entry = office.entry;
  const bool is_redis = &server == &redis_server();
  entry.url.insert(entry.url.find("//") + 2, is_redis ? "default@" : "guest@");
  entry.password_file = file;
  office.configure(entry);

  const Ending missing = office.publish("x", "mails");
  std::ofstream{file} << "wrong\n";
  const Ending wrong = office.publish("x", "mails");
  std::ofstream{file} << (is_redis ? "any" : "guest") << "\r\n";
  const Ending right = office.publish("x", "mails");

  CHECK(missing.code == "cannot_connect");
  CHECK(missing.message.find(file) != std::string::npos);
  if (!is_redis) CHECK(wrong.code == "cannot_connect");  // to whom the default user is open to all
  CHECK(wrong.message.find("wrong") == std::string::npos);
  CHECK(right.outcome == Outcome::succeeded);
}

TEST_CASE("a tenant sends and receives where the configuration says so") {
  Office office{redis_server()};
  auto step = office.rehearse("publish");
  step.surroundings.tenant = "acme";
  const boost::json::value target{{"broker", "events"}, {"stream", "mails"}, {"body", "x"}};

  CHECK(step.execute(target).code == "no_such_broker");
  office.place = "mails";
  CHECK(office.receive().code == "not_received");

  office.entry.tenants = {"default", "acme"};
  office.entry.receive = {{"orders", "shop.ordered"}, {"mails-{tenant}", "shop.mail"}};
  const brokers::Settings settings{{office.entry}};
  const auto type_from = [&](const std::string& source, const std::string& tenant) {
    return brokers::find_source(settings, "events", source, tenant).type;
  };
  CHECK(type_from("orders", "default") == "shop.ordered");
  CHECK_THROWS_AS(type_from("orders", "acme"), stepd::Refused);
  CHECK(type_from("mails-acme", "acme") == "shop.mail");
  CHECK_THROWS_AS(type_from("mails-default", "acme"), stepd::Refused);
}

TEST_CASE("what stands for the wildcards of a pattern is known") {
  using brokers::wildcard_part;
  CHECK(wildcard_part("shop/orders", "shop/orders", '/') == "");
  CHECK(wildcard_part("shop/+/paid", "shop/order-42/paid", '/') == "order-42");
  CHECK(wildcard_part("+/x/#", "a/x/b/c", '/') == "a/b/c");
  CHECK(wildcard_part("shop.*.>", "shop.7.paid.now", '.') == "7.paid.now");
}
