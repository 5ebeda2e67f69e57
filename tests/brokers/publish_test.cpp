#include <algorithm>
#include <catch2/catch.hpp>
#include <csignal>
#include <thread>

#include "tests/brokers/office.hpp"

using namespace std::chrono_literals;
using stepd::testing::Ending;
using stepd::testing::Outcome;
using Bodies = std::vector<std::string>;

TEST_CASE("a message has reached its broker when the step succeeds") {
  Server& server = GENERATE(from_range(every_server()))();
  CAPTURE(server.driver().plugin);
  const Office office{server};
  server.make("mails");

  const Ending json = office.publish({{"cents", 12.5}}, "mails");
  const Ending text = office.publish("it's ü", "mails", "job-2");
  const Ending large = office.publish(boost::json::string(900'000, 'x'), "mails", "job-3");

  CHECK(json.message == "");
  CHECK(text.outcome == Outcome::succeeded);
  CHECK(large.message == "");
  const Bodies bodies = server.taken("mails");
  REQUIRE(bodies.size() == 3);
  CHECK(bodies[0] == R"({"cents":12.5})");
  CHECK(bodies[1] == "it's ü");
  CHECK(bodies[2].size() == 900'000);
}

TEST_CASE("calls that come together share a connection and each has its own answer") {
  Server& server = GENERATE(from_range(every_server()))();
  CAPTURE(server.driver().plugin);
  const Office office{server};
  server.make("mails");

  std::vector<std::jthread> callers;
  std::atomic<int> succeeded = 0;
  for (int caller = 0; caller < 20; ++caller) {
    callers.emplace_back([&office, &succeeded, caller] {
      for (int number = 0; number < 10; ++number) {
        const std::string job = std::to_string(caller * 10 + number);
        if (office.publish(boost::json::string{job}, "mails", job).outcome == Outcome::succeeded)
          ++succeeded;
      }
    });
  }
  callers.clear();

  CHECK(succeeded == 200);
  Bodies bodies = server.taken("mails");
  std::ranges::sort(bodies);
  CHECK(bodies.size() == 200);
  CHECK(std::ranges::adjacent_find(bodies) == bodies.end());
}

TEST_CASE("JetStream takes a message that is sent again for the one that it has") {
  const Office office{nats_server()};
  office.server.make("mails");

  CHECK(office.publish("once", "mails").outcome == Outcome::succeeded);
  CHECK(office.publish("once", "mails").outcome == Outcome::succeeded);

  CHECK(office.server.taken("mails") == Bodies{"once"});
}

TEST_CASE("a place that is not there is reported with the remedy") {
  const Office rabbitmq{rabbitmq_server()};
  rabbitmq.server.make("mails");
  const Office nats{nats_server()};

  const Ending no_queue = rabbitmq.publish("lost", "nowhere");
  auto step = rabbitmq.rehearse("publish");
  const Ending no_exchange = step.execute(boost::json::value{
      {"broker", "events"}, {"exchange", "none"}, {"key", "mails"}, {"body", "lost"}});
  const Ending after = rabbitmq.publish("found", "mails");
  const Ending no_stream = nats.publish("lost", "nowhere");

  CHECK(no_queue.outcome == Outcome::refused);
  CHECK(no_queue.message ==
        "the broker events does not take the message: no queue takes what is sent to the exchange "
        "\"\" with the key \"nowhere\" (bind one, or set mandatory to false)");
  CHECK(no_exchange.outcome == Outcome::retry);
  CHECK(no_exchange.code == "no_destination");
  CHECK(no_exchange.message.find("no exchange 'none'") != std::string::npos);
  CHECK(after.outcome == Outcome::succeeded);
  CHECK(rabbitmq.server.taken("mails") == Bodies{"found"});
  CHECK(no_stream.outcome == Outcome::refused);
  CHECK(no_stream.message.find("no stream of JetStream has the subject nowhere") !=
        std::string::npos);
}

TEST_CASE("names that would hurt others on the connection are refused before it") {
  const Office mqtt{mqtt_server()};
  const Office nats{nats_server()};
  for (const char* bad : {"", "a/+", "#"}) {
    CAPTURE(bad);
    CHECK(mqtt.publish("x", bad).code == "bad_topic");
  }
  for (const char* bad : {"", "a..b", "a b", "a.*", ">", "a\r\nPUB b"}) {
    CAPTURE(bad);
    CHECK(nats.publish("x", bad).code == "bad_subject");
  }
  const Office rabbitmq{rabbitmq_server()};
  CHECK(rabbitmq.publish("x", std::string(256, 'x')).code == "too_long");
}

TEST_CASE("a broker that stops answering ends the call in time and is used again later") {
  Server& server = GENERATE(from_range(every_server()))();
  CAPTURE(server.driver().plugin);
  const Office office{server, "orders", 500ms};
  server.make("mails");
  REQUIRE(office.publish("before", "mails").outcome == Outcome::succeeded);

  server.send_signal(SIGSTOP);
  const auto begin = std::chrono::steady_clock::now();
  const Ending silent = office.publish("silence", "mails", "job-2");
  const Ending unreachable = office.publish("silence", "mails", "job-3");
  const auto took = std::chrono::steady_clock::now() - begin;
  server.send_signal(SIGCONT);
  Ending after = office.publish("after", "mails", "job-4");
  for (int tries = 0; tries < 20 && after.outcome == Outcome::retry; ++tries) {
    after = office.publish("after", "mails", "job-4");
  }

  CHECK(silent.outcome == Outcome::retry);
  CHECK(silent.code == "not_confirmed");
  CHECK(unreachable.outcome == Outcome::retry);
  // A socket of this machine is connected before the server knows of it.
  if (&server != &redis_server()) CHECK(unreachable.code == "cannot_connect");
  CHECK(took < 8s);
  CHECK(after.outcome == Outcome::succeeded);
  CHECK(server.taken("mails").back() == "after");
}
