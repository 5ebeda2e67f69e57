#include <atomic>
#include <catch2/catch.hpp>
#include <fstream>
#include <stepd/client/client.hpp>

#include "tests/client/played_stepd.hpp"

using namespace std::chrono_literals;
using stepd::client::Client;
using stepd::client::Job;

namespace {

const std::string accepted = R"({"id":"J-1","existing":false,"warnings":[]})";

Job greeting() { return Job("greet").step("it", "demo.greet", {{"name", "Ada"}}); }

stepd::client::Settings within(std::chrono::milliseconds timeout) {
  stepd::client::Settings settings;
  settings.timeout = timeout;
  return settings;
}

Said problem(int status, const std::string& code, const std::string& more = "") {
  return {status, R"({"status":)" + std::to_string(status) + R"(,"code":")" + code +
                      R"(","detail":"said in a sentence")" + more + "}"};
}

/// Asks for a job and answers with what was thrown.
template <class Thrown>
Thrown thrown_for(const Said& said) {
  PlayedStepd stepd([&](const Heard&) { return said; });
  Client client(stepd.address(), within(50ms));
  try {
    client.submit(greeting());
  } catch (const Thrown& thrown) {
    return thrown;
  }
  throw std::runtime_error("nothing was thrown");
}

}  // namespace

TEST_CASE("a job is sent as a job file has it") {
  PlayedStepd stepd([](const Heard&) { return Said{201, accepted}; });
  Client client(stepd.address());
  const Job job = Job("transfer")
                      .key("order-42")
                      .args({{"cents", 2500}})
                      .deadline(2h)
                      .priority(5)
                      .step(stepd::client::Step("out", "bank.out",
                                                {{"cents", stepd::client::ref("/args/cents")}})
                                .timeout(1500ms)
                                .retry(stepd::client::RetryPolicy().attempts_max(3).initial(1s)))
                      .step("in", "bank.in");

  const stepd::client::Submitted submitted = client.submit(job);

  CHECK(submitted.id == "J-1");
  CHECK(submitted.key == "order-42");
  CHECK(stepd.heard().front().path == "/v1/jobs");
  CHECK(stepd.heard().front().json() == boost::json::parse(R"({
    "name": "transfer", "key": "order-42", "args": {"cents": 2500}, "deadline": "2h",
    "priority": 5, "steps": [
      {"id": "out", "step": "bank.out", "args": {"cents": {"$ref": "/args/cents"}},
       "timeout": "1500ms", "retry": {"attempts_max": 3, "initial": "1s"}},
      {"id": "in", "step": "bank.in"}]})"));
}

TEST_CASE("K1 Q1: a job is given its queue and its start time") {
  const std::chrono::system_clock::time_point time(1'900'000'000s + 1ms);

  CHECK(Job("a").queue("mail").delay(90min).json() ==
        boost::json::parse(R"({"name": "a", "queue": "mail", "delay": "90m"})"));
  CHECK(Job("a").run_at(time).json() == Job("a").run_at("2030-03-17T17:46:41Z").json());
}

TEST_CASE("a job file is sent as it is and its numbers as people write them") {
  PlayedStepd stepd([](const Heard&) { return Said{201, accepted}; });
  Client client(stepd.address());
  const std::string text =
      R"({"name":"buy","key":"k","args":{"price":12.5,"of":[0.1,null,"\"é"]}})";

  client.submit(Job::parse(text));

  CHECK(stepd.heard().front().body == text);
  CHECK_THROWS_WITH(Job::parse(R"({"name": "a",})"), Catch::Contains("is no JSON"));
  CHECK_THROWS_WITH(Job::parse("[]"), Catch::Contains("no object"));
}

TEST_CASE("a job file keeps its references and what is added to it is checked") {
  PlayedStepd stepd([](const Heard&) { return Said{201, accepted}; });
  Client client(stepd.address());
  const std::string text = R"({"key":"k","steps":[{"id":"a","args":{"to":{"$secret":"bank"}}}],)"
                           R"("tags":{"a":{"$ref":"typo"}},"output":[{"$cel":"1"}]})";
  const boost::json::value customers = boost::json::parse(R"({"$secret": "bank"})");

  client.submit(Job::parse(text));

  CHECK(stepd.heard().front().body == text);
  CHECK_THROWS_WITH(client.submit(Job::parse(text).step("b", "demo.greet", {{"name", customers}})),
                    Catch::Contains("/steps/1/args/name"));
  CHECK_THROWS_WITH(client.send_event("paid", stepd::client::ref("/args")),
                    Catch::Contains("only data"));
}

TEST_CASE("a job without a key is sent again under the random one that it got") {
  std::atomic<int> asked = 0;
  PlayedStepd stepd([&](const Heard&) {
    switch (++asked) {
      case 1:
        return Said{.hangs_up = true};
      case 2:
        return problem(503, "unsure");
      default:
        return Said{200, R"({"id":"J-1","existing":true,"warnings":[]})"};
    }
  });
  Client client(stepd.address());

  const stepd::client::Submitted submitted = client.submit(greeting());

  CHECK(submitted.existing);
  CHECK_THAT(submitted.key, Catch::Matches("auto~[0-9a-f]{32}"));
  REQUIRE(stepd.heard().size() >= 3);
  for (const Heard& heard : stepd.heard()) CHECK(heard.json().at("key") == submitted.key.c_str());
  CHECK(client.submit(greeting()).key != submitted.key);
}

TEST_CASE("a client waits for a stepd that restarts") {
  PlayedStepd stepd([](const Heard&) { return Said{201, accepted}; });
  Client client(stepd.address());
  client.submit(greeting());
  stepd.stop();

  std::jthread later([&] { stepd.listen(); });

  CHECK(client.submit(greeting()).id == "J-1");
}

TEST_CASE("what is thrown says what to do next") {
  using namespace stepd::client;
  const auto refused = thrown_for<Refused>(problem(
      422, "duplicate_step",
      R"(,"errors":[{"code":"twice","pointer":"/steps/1/id","message":"is there twice"}])"));
  CHECK(refused.code() == "duplicate_step");
  CHECK(refused.status() == 422);
  REQUIRE(refused.remarks().size() == 1);
  CHECK(refused.remarks().front().pointer == "/steps/1/id");
  CHECK(std::string(refused.what()) == "/steps/1/id is there twice");

  CHECK(thrown_for<KeyTaken>(problem(409, "key_taken", R"(,"id":"J-9")")).job() == "J-9");
  CHECK(thrown_for<WrongState>(problem(409, "wrong_state")).code() == "wrong_state");
  CHECK(thrown_for<NotFound>(problem(404, "no_such_job")).status() == 404);
  CHECK(thrown_for<NotAllowed>(problem(401, "no_token")).status() == 401);
  CHECK(thrown_for<NotStored>(problem(507, "not_stored")).status() == 507);
  CHECK(std::string(thrown_for<Error>(problem(500, "refused")).what()) == "said in a sentence");
  CHECK(thrown_for<Error>({501, "<html>no stepd</html>"}).status() == 501);
  for (const int gateway : {500, 502, 503, 504}) {
    CHECK(thrown_for<Unsure>({gateway, "<html>no stepd</html>"}).code() == "unsure");
  }
}

TEST_CASE("a client tells whether what got no answer may have been recorded") {
  const auto ending = thrown_for<stepd::client::Unreachable>(problem(503, "ending"));
  CHECK(ending.code() == "ending");
  const auto unsure = thrown_for<stepd::client::Unsure>({.hangs_up = true});
  CHECK(unsure.code() == "unsure");
  CHECK_THAT(unsure.key(), Catch::Matches("auto~[0-9a-f]{32}"));

  Client nobody("unix:/nowhere/stepd.sock", within(50ms));
  CHECK_THROWS_AS(nobody.submit(greeting()), stepd::client::Unreachable);
  CHECK_THROWS_WITH(nobody.job("J-1"),
                    "no stepd answers at unix:/nowhere/stepd.sock: No such file or directory");
}

TEST_CASE("connections are used again") {
  PlayedStepd stepd([](const Heard&) { return Said{201, accepted}; });
  Client client(stepd.address());
  for (int count = 0; count < 20; ++count) client.submit(greeting());
  CHECK(stepd.connections() == 1);
}

TEST_CASE("threads share a client") {
  PlayedStepd stepd([](const Heard& heard) {
    return Said{201, R"({"id":")" + std::string(heard.json().at("key").as_string()) + R"("})"};
  });
  Client client(stepd.address());
  std::atomic<int> right = 0;
  {
    std::vector<std::jthread> threads;
    for (int thread = 0; thread < 4; ++thread) {
      threads.emplace_back([&, thread] {
        for (int count = 0; count < 25; ++count) {
          const std::string key = std::to_string(thread) + "-" + std::to_string(count);
          if (client.submit(greeting().key(key)).id == key) ++right;
        }
      });
    }
  }
  CHECK(right == 100);
  CHECK(stepd.connections() <= 4);
}

TEST_CASE("tenant and token go with each request") {
  const stepd::support::TemporaryFolder folder;
  std::ofstream(folder.path() / "token") << "secret \n";
  PlayedStepd stepd([](const Heard&) { return Said{200, "{}"}; });
  stepd::client::Settings settings;
  settings.tenant = "acme";
  settings.token = "secret";

  Client(stepd.address(), settings).get("/v1/status");

  const Heard heard = stepd.heard().front();
  CHECK(heard.headers.at("x-stepd-tenant") == "acme");
  CHECK(heard.headers.at("authorization") == "Bearer secret");
  CHECK(stepd::client::detail::open_token_file((folder.path() / "token").string())->read().value ==
        "secret");
  CHECK_THROWS_AS(stepd::client::detail::open_token_file("/nowhere"), stepd::client::NotAllowed);
}

TEST_CASE("an address is a socket or a host with a port") {
  using stepd::client::detail::server_at;
  CHECK(server_at("unix:/run/stepd.sock").socket == "/run/stepd.sock");
  CHECK(server_at("/run/stepd.sock").socket == "/run/stepd.sock");
  CHECK(server_at("http://localhost:7000/").url == "http://localhost:7000");
  CHECK(server_at("tcp:127.0.0.1:7000").url == "http://127.0.0.1:7000");
  CHECK(server_at("tls:localhost:7000").url == "https://localhost:7000");
  CHECK(server_at("https://host/stepd/").url == "https://host/stepd");
  for (const char* wrong : {"", "unix:", "https://", "localhost:7000", "tcp:host"}) {
    CHECK_THROWS_AS(server_at(wrong), stepd::client::Refused);
  }
}

TEST_CASE("of many jobs each has an answer of its own") {
  std::atomic<int> asked = 0;
  PlayedStepd stepd([&](const Heard&) {
    if (++asked > 1) return Said{200, R"({"status":201,"id":"J-3"})"};
    return Said{200, R"({"status":201,"id":"J-1"})"
                     "\n"
                     R"({"status":422,"code":"no_steps","detail":"has no steps"})"
                     "\n"
                     R"({"status":503,"code":"unsure","detail":"ask again"})"
                     "\n"};
  });
  Client client(stepd.address());

  const auto answers = client.submit_all({greeting(), Job("empty"), greeting().key("third")});

  REQUIRE(answers.size() == 3);
  CHECK(answers[0].submitted.id == "J-1");
  CHECK_FALSE(answers[1].accepted());
  CHECK(answers[1].refusal->code == "no_steps");
  CHECK(answers[2].accepted());
  CHECK(answers[2].submitted.id == "J-3");
  CHECK(answers[2].submitted.key == "third");
  CHECK(stepd.heard().back().json().at("key") == "third");  // and nothing else was sent again
}

TEST_CASE("a batch that is refused half-way has refused all the rest") {
  PlayedStepd stepd([&](const Heard&) {
    return Said{200, R"({"status":201,"id":"J-1"})"
                     "\n"
                     R"({"status":413,"code":"batch_too_large","detail":"is too large"})"
                     "\n"};
  });
  const auto answers = Client(stepd.address()).submit_all({greeting(), greeting(), greeting()});
  CHECK(answers[0].accepted());
  CHECK(answers[1].refusal->status == 413);
  CHECK(answers[2].refusal->status == 413);
}

TEST_CASE("a job is waited for over every connection that breaks") {
  std::atomic<int> asked = 0;
  PlayedStepd stepd([&](const Heard&) {
    const std::string row = "event: journal\nid: 1\ndata: {\"row\":1}\n\n: still here\n\n";
    const std::string end =
        "event: settled\nid: 3\ndata: {\"id\":\"J-1\",\"state\":\"succeeded\","
        "\"settled_at\":\"now\",\"output\":7,\"steps\":[]}\n\n";
    return Said{200, ++asked == 1 ? row : end};
  });
  Client client(stepd.address());
  std::vector<std::string> news;

  const stepd::client::JobRecord job =
      client.follow("J-1", [&](const stepd::client::JobNews& one) { news.push_back(one.kind); });

  CHECK(news == std::vector<std::string>{"journal"});
  CHECK(job.succeeded());
  CHECK(job.settled());
  CHECK(job.output() == 7);
  CHECK(job.output_of("it").is_null());
  CHECK(stepd.heard().at(1).headers.at("last-event-id") == "1");
  CHECK(client.wait("J-1").succeeded());
}

TEST_CASE("what a listener throws ends the following") {
  PlayedStepd stepd([&](const Heard&) {
    return Said{200, "event: journal\nid: 1\ndata: {\"row\":1}\n\n"};
  });
  Client client(stepd.address());
  const auto stop = [](const stepd::client::JobNews&) { throw std::out_of_range("enough"); };
  CHECK_THROWS_AS(client.follow("J-1", stop), std::out_of_range);
  CHECK_FALSE(client.wait_for("J-1", 30ms).has_value());
}

TEST_CASE("a verb that is repeated has one request id") {
  std::atomic<int> asked = 0;
  PlayedStepd stepd([&](const Heard&) {
    if (++asked == 1) return Said{.hangs_up = true};
    return Said{200, R"({"id":"J-1","job":"J-2","changed":true})"};
  });
  Client client(stepd.address());

  const stepd::client::VerbAnswer answer = client.rerun("J-1", "pay", {"asked for", "ann", ""});

  CHECK(answer.job == "J-2");
  const auto first = stepd.heard().front();
  CHECK(first.path == "/v1/jobs/J-1:rerun");
  CHECK(first.json().at("from") == "pay");
  CHECK(first.json().at("reason") == "asked for");
  CHECK(first.json().at("request_id") == answer.request_id.c_str());
  CHECK(stepd.heard().back().body == first.body);
}

TEST_CASE("a job that a lost request has removed is removed") {
  std::atomic<int> asked = 0;
  PlayedStepd stepd([&](const Heard&) {
    return ++asked == 1 ? Said{.hangs_up = true} : problem(404, "no_such_job");
  });
  Client client(stepd.address());
  CHECK_NOTHROW(client.remove("J-1"));
  CHECK_THROWS_AS(client.remove("J-1"), stepd::client::NotFound);
}

TEST_CASE("a client waits for a function's value and reads a job's error") {
  std::atomic<int> asked = 0;
  PlayedStepd stepd([&](const Heard& heard) {
    if (heard.path == "/v1/jobs/J-1") {
      return Said{200, R"({"values":{"a":1},"error":{"code":"no","details":{"left":0}}})"};
    }
    if (heard.path.find("name=gone") != std::string::npos) return problem(404, "no_such_value");
    if (heard.path.find("name=cut&wait") != std::string::npos) return Said{504, "<html>"};
    return ++asked < 3 ? problem(404, "value_not_set") : Said{200, R"({"value":7})"};
  });
  Client client(stepd.address());

  CHECK_FALSE(client.value("J-1", "a/b").has_value());
  CHECK(client.value("J-1", "a/b", 1h).value_or(nullptr) == 7);
  CHECK(stepd.heard().back().path == "/v1/jobs/J-1/value?name=a%2Fb&wait=30000ms");
  CHECK(client.value("J-1", "cut", 1h).value_or(nullptr) == 7);
  CHECK_THROWS_AS(client.value("J-1", "gone"), stepd::client::NotFound);
  CHECK(client.job("J-1").values().at("a") == 1);
  CHECK(client.job("J-1").error().value_or(stepd::client::JobError{}).details.at("left") == 0);
}
