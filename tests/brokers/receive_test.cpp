#include "plugins/brokers/receive.hpp"

#include <catch2/catch.hpp>
#include <set>
#include <span>
#include <stepd/once.hpp>

#include "tests/brokers/office.hpp"

using namespace std::chrono_literals;
using stepd::testing::Ending;
using stepd::testing::Outcome;
using Bodies = std::vector<std::string>;

namespace {

/// The step in a job that ends after some calls.
class ReceiveForAWhile : public stepd::Step<brokers::Receiving> {
 public:
  explicit ReceiveForAWhile(brokers::SharedBrokers brokers) : receive_{std::move(brokers)} {}
  void execute(stepd::Context& context, const brokers::Receiving& asked) {
    if (context.facts().call() < 6) receive_.execute(context, asked);
  }

 private:
  brokers::Receive receive_;
};

}  // namespace

TEST_CASE("what comes from a broker is published and then confirmed there") {
  Server& server = GENERATE(from_range(every_server()))();
  CAPTURE(server.driver().plugin);
  server.make("orders");
  Office office{server};
  static_cast<void>(office.receive());  // from now on MQTT keeps them for stepd
  server.send("orders", R"({"order": 1})");
  server.send("orders", R"({"order": 2})");

  Bodies bodies = office.received();
  const auto first = office.receiving.observed.published.at(0);
  while (bodies.size() < 2) {
    for (const auto& body : office.received()) bodies.push_back(body);
  }

  CHECK(bodies == Bodies{R"({"order":1})", R"({"order":2})"});
  CHECK(first.type == "shop.ordered");
  CHECK(office.received() == Bodies{});
  Office restarted{server};
  CHECK(restarted.received() == Bodies{});
}

TEST_CASE("a RabbitMQ stream is read from its end and then without a gap or a new id") {
  Server& server = rabbitmq_server();
  make_rabbitmq_stream("log");
  const Office office{server, "log"};
  std::optional<brokers::StoredPosition> stored;
  const auto connect = [&] {
    const auto now = std::chrono::floor<std::chrono::seconds>(std::chrono::system_clock::now());
    return server.driver().open_receiver(office.entry, "log",
                                         {.opened_at = now, .position = stored});
  };
  const auto next = [](brokers::Receiver& receiver) {
    const std::vector<brokers::Incoming> taken = receiver.take(20s, -1);
    REQUIRE(taken.size() == 1);
    return taken.front().body + " at " + taken.front().mark;
  };
  const auto restart = [&](std::unique_ptr<brokers::Receiver>& receiver) {
    receiver->close(std::chrono::steady_clock::now() + 20s);
    receiver = connect();
  };
  auto receiver = connect();
  CHECK(receiver->take(100ms, -1).empty());
  stored = receiver->position_to_store();

  restart(receiver);
  server.send("log", "during a restart");
  CHECK(next(*receiver) == "during a restart at offset 0");
  server.send("log", "before a pause");
  receiver->pause();
  stored = receiver->position_to_store();
  receiver->confirm();
  CHECK(next(*receiver) == "before a pause at offset 1");
  restart(receiver);
  CHECK(next(*receiver) == "before a pause at offset 1");
  stored = receiver->position_to_store();
  restart(receiver);
  server.send("log", "last");
  CHECK(next(*receiver) == "last at offset 2");
}

TEST_CASE("what was not confirmed comes again as the same message where the broker can say so") {
  Server& server = GENERATE(from_range(every_server()))();
  CAPTURE(server.driver().plugin);
  server.make("orders");
  const auto next_id = [](Office& office) {
    for (int tries = 0; tries < 200; ++tries) {
      static_cast<void>(office.receive());
      const auto& published = office.receiving.observed.published;
      if (!published.empty()) return published.front().id;
    }
    return std::string{};
  };
  std::string before;
  {
    Office office{server};
    static_cast<void>(office.receive());
    server.send("orders", "{}");
    before = next_id(office);
  }

  Office restarted{server};
  const std::string again = next_id(restarted);

  CHECK(before != "");
  CHECK(again != "");
  const bool knows_it = &server == &redis_server() || &server == &nats_server();
  CHECK((before == again) == knows_it);
  CHECK(restarted.received() == Bodies{});
}

TEST_CASE("a crash at any host call neither loses a message nor doubles it") {
  Server& server = redis_server();
  const Office office{server, "orders", 1s, 0ms};
  auto receiving = stepd::testing::Rehearsal::of<ReceiveForAWhile>(office.brokers);
  receiving.before_each_run([&] {
    server.make("orders");
    for (const char* body : {R"({"a":1})", R"({"b":1})", R"({"c":1})"}) {
      server.send("orders", body);
    }
  });

  receiving.survives_every_crash(office.asked(), [&] {
    Bodies bodies;
    std::set<std::string> ids;
    for (const auto& message : receiving.observed.published) {
      if (ids.insert(message.id).second) bodies.push_back(message.body);
    }
    CHECK(bodies == Bodies{R"({"a":1})", R"({"b":1})", R"({"c":1})"});
  });
}

TEST_CASE("a body that is no JSON object is a member of one") {
  Server& server = redis_server();
  server.make("orders");
  Office office{server};
  for (const char* body : {"21.5", "[1]", "it's ü\n", "\xff\x01", "{\"a\":1,\"a\":2}", ""}) {
    server.send("orders", body);
  }

  Bodies bodies;
  for (int call = 0; call < 3; ++call) {
    for (const auto& body : office.received()) bodies.push_back(body);
  }

  CHECK(bodies == Bodies{R"({"text":"21.5"})", R"({"text":"[1]"})", R"({"text":"it's ü\n"})",
                         R"({"base64":"/wE="})", R"({"text":"{\"a\":1,\"a\":2}"})",
                         R"({"text":""})"});
}

TEST_CASE("what is larger than a message can be is kept whole in dead letters and holds up none") {
  Server& server = GENERATE(from_range(every_server()))();
  CAPTURE(server.driver().plugin);
  server.make("orders");
  Office office{server};
  static_cast<void>(office.receive());
  // What NATS takes at most is text that base64 makes too large.
  const bool is_nats = &server == &nats_server();
  const std::string large = std::string(is_nats ? 1'047'997 : 4'999'997, '\xff') + "end";
  const std::size_t parts = is_nats ? 2 : 7;
  server.send("orders", large);
  server.send("orders", R"({"order":2})");

  std::vector<stepd::testing::RehearsedMessage> published;
  for (int tries = 0; tries < 200 && published.size() <= parts; ++tries) {
    static_cast<void>(office.receive());
    const auto& more = office.receiving.observed.published;
    published.insert(published.end(), more.begin(), more.end());
  }

  REQUIRE(published.size() == parts + 1);
  std::string content;
  for (const auto& part : std::span(published).first(parts)) {
    CHECK(part.type == std::string{server.driver().plugin} + ".unreadable");
    content += stepd::JsonText{part.body}.value().at("content").as_string();
  }
  CHECK((stepd::once_output(content) == large));
  CHECK(published.back().body == R"({"order":2})");
  const Ending told = office.rehearse("unreadable").handle(published[0]);
  CHECK(told.outcome == Outcome::refused);
  CHECK(told.message.find(is_nats ? "1048000" : "5000000") != std::string::npos);
  CHECK(office.received() == Bodies{});
}

TEST_CASE("what stood for the wildcards of a topic is the correlation id") {
  Office office{mqtt_server(), "rooms/+/warm"};
  static_cast<void>(office.receive());
  office.server.send("rooms/kitchen/warm", "21.5");

  CHECK(office.received() == Bodies{R"({"text":"21.5"})"});
  CHECK(office.receiving.observed.published.at(0).correlation == "kitchen");
}

TEST_CASE("RabbitMQ passes on what stands beside the body of a message") {
  Office office{rabbitmq_server()};
  office.server.make("orders");
  const boost::json::object headers{{"routing_key", "forged"}, {"name", "Müller"}};
  REQUIRE(
      office.rehearse("check").execute(boost::json::value{{"broker", "events"}}).message.empty());
  const boost::json::value sent{
      {"broker", "events"}, {"key", "orders"}, {"body", "x"}, {"headers", headers}};
  REQUIRE(office.rehearse("publish").execute(sent).message.empty());

  for (int tries = 0; tries < 200 && office.received().empty();) ++tries;

  const boost::json::object& found = office.receiving.observed.published.at(0).headers;
  CHECK(found.at("routing_key") == "orders");
  CHECK(found.at("properties").at("content_type") == "text/plain");
  CHECK(found.at("fields") == headers);
}

TEST_CASE("a retained message is one however often MQTT sends it") {
  const Office sender{mqtt_server()};
  auto step = sender.rehearse("publish");
  REQUIRE(
      step.execute(boost::json::value{
                       {"broker", "events"}, {"topic", "state"}, {"body", "on"}, {"retain", true}})
          .outcome == Outcome::succeeded);
  const auto id_at_new_connection = [] {
    Office office{mqtt_server(), "state"};
    CHECK(office.received() == Bodies{R"({"text":"on"})"});
    return office.receiving.observed.published.at(0).id;
  };

  CHECK(id_at_new_connection() == id_at_new_connection());
}

TEST_CASE("of two jobs that receive from one place the one that goes on for longer has it") {
  brokers::Places places;
  using Standing = brokers::Places::Standing;
  const brokers::Places::Claim today{"events/orders", "job-1", 100};
  const brokers::Places::Claim tomorrow{"events/orders", "job-2", 200};
  const auto enter = [&](const auto& claim) { return places.enter(claim).first; };

  CHECK(enter(today) == Standing::own);
  CHECK(enter(today) == Standing::later);  // another call of the same job
  CHECK(enter(tomorrow) == Standing::later);
  places.leave(today, {.batch = "a"});

  // The old job keeps the place until it has confirmed its batch.
  CHECK(enter(tomorrow) == Standing::later);
  CHECK(enter(today) == Standing::last);
  places.leave(today, {});
  CHECK(enter(today) == Standing::replaced);
  CHECK(enter(tomorrow) == Standing::own);
  places.leave(tomorrow, {.batch = "b"});
  CHECK(places.enter(tomorrow).second.batch == "b");
}
