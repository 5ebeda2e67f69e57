#include <Poco/Net/HTTPServerResponse.h>

#include <boost/json/parse.hpp>
#include <catch2/catch.hpp>
#include <chrono>
#include <string>

#include "tests/plugins/servers.hpp"
#include "tests/remote/configured.hpp"
#include "tests/support/temporary_folder.hpp"

using namespace std::chrono_literals;
using boost::json::value;
using Catch::Contains;
using Poco::Net::HTTPServerResponse;
using stepd::testing::Outcome;

namespace {

/// A server that answers every call so.
Server::Answer always(int status, const std::string& body = "", const std::string& after = "") {
  return [=](const Seen&, HTTPServerResponse& response) {
    response.setStatus(static_cast<HTTPServerResponse::HTTPStatus>(status));
    response.setReason("so");
    if (!after.empty()) response.set("Retry-After", after);
    response.sendBuffer(body.data(), body.size());
  };
}

const value arguments{{"account", "ann"}, {"cents", 5}};

}  // namespace

TEST_CASE("a server is told who asks for what and what it answers is the output") {
  Server server{always(200, R"({"outcome": "succeeded", "output": {"receipt": 7}})")};
  Configured step{{{"url", server.url("/charge?shop=1")}, {"token", "s3cret"}}};

  const auto ending = step.rehearsal->execute(arguments);

  REQUIRE(ending.outcome == Outcome::succeeded);
  CHECK(ending.output == R"({"receipt":7})");
  const auto seen = server.seen().at(0);
  CHECK(seen.method == "POST");
  CHECK(seen.path == "/charge?shop=1");
  CHECK(seen.content_type == "application/json");
  const auto call = boost::json::parse(seen.body).as_object();
  CHECK(call.at("phase") == "execute");
  CHECK(call.at("step_type") == "shop.charge");
  CHECK(call.at("tenant") == "default");
  CHECK(call.at("job") == "job-1");
  CHECK(call.at("step") == "step-1");
  CHECK(call.at("attempt") == 1);
  CHECK(call.at("outcome_unknown") == false);
  CHECK(call.at("idempotency_key") == seen.idempotency_key.c_str());
  CHECK(call.at("execute_key") == call.at("idempotency_key"));
  CHECK(call.at("time_left_ms").as_int64() > 0);
  CHECK(call.at("args") == arguments);
  CHECK_FALSE(call.contains("output"));
}

TEST_CASE("arguments reach the server to the last digit") {
  Server server{always(200)};
  Configured step{{{"url", server.url("/")}}};

  CHECK(step.rehearsal->execute(stepd::JsonText{R"({"rate": 0.1000000000000000055})"}).outcome ==
        Outcome::succeeded);

  CHECK_THAT(server.seen().at(0).body, Contains(R"("args":{"rate":0.1000000000000000055})"));
}

TEST_CASE("every outcome means to stepd what the server says") {
  struct Row {
    std::string outcome;
    Outcome becomes;
  };
  const Row row = GENERATE(values<Row>({{"retry", Outcome::retry},
                                        {"refused", Outcome::refused},
                                        {"failed", Outcome::failed},
                                        {"effect_unknown", Outcome::effect_unknown}}));
  // The word counts, not the status.
  const int status = GENERATE(200, 500);
  Server server{always(status, R"({"outcome": ")" + row.outcome +
                                   R"(", "code": "too_poor", "message": "ann has 3 cents",
                                       "details": {"cents": 3}})")};
  Configured step{{{"url", server.url("/")}}};

  const auto ending = step.rehearsal->execute(arguments);

  CHECK(ending.outcome == row.becomes);
  CHECK(ending.code == "too_poor");
  CHECK(ending.message == "ann has 3 cents");
  CHECK(ending.details == R"({"cents":3})");
}

TEST_CASE("a status code alone is an answer") {
  struct Row {
    int status;
    Outcome becomes;
    std::string code;
  };
  const Row row = GENERATE(values<Row>({{204, Outcome::succeeded, ""},
                                        {202, Outcome::suspended, ""},
                                        {302, Outcome::failed, "http_302"},
                                        {401, Outcome::retry, "http_401"},
                                        {404, Outcome::refused, "http_404"},
                                        {429, Outcome::retry, "http_429"},
                                        {503, Outcome::retry, "http_503"}}));
  Server server{always(row.status)};
  Configured step{{{"url", server.url("/")}}};

  const auto ending = step.rehearsal->execute(arguments);

  CHECK(ending.outcome == row.becomes);
  CHECK(ending.code == row.code);
}

TEST_CASE("a server says when it is to be asked again") {
  struct Row {
    std::string body, after;
    std::chrono::milliseconds waits;
  };
  const Row row = GENERATE(values<Row>({{"", "7", 7s},
                                        {R"({"after_ms": 40})", "7", 40ms},
                                        {R"({"outcome": "retry", "after_ms": 40})", "", 40ms}}));
  Server server{always(503, row.body, row.after)};
  Configured step{{{"url", server.url("/")}}};

  const auto ending = step.rehearsal->execute(arguments);

  CHECK(ending.outcome == Outcome::retry);
  CHECK(ending.retry_after == row.waits);
}

TEST_CASE("a server that is still at work is asked again with what it has left") {
  Server server{[](const Seen& seen, HTTPServerResponse& response) {
    const auto call = boost::json::parse(seen.body).as_object();
    const std::string body = call.contains("checkpoint")
                                 ? R"({"outcome": "succeeded", "output": "done"})"
                                 : R"({"outcome": "suspended", "after_ms": 60000,
                                       "checkpoint": {"page": 3}})";
    response.sendBuffer(body.data(), body.size());
  }};
  Configured step{{{"url", server.url("/")}}};
  const auto began = step.rehearsal->record.now;

  const auto ending = step.rehearsal->run(arguments);

  CHECK(ending.output == R"("done")");
  CHECK(step.rehearsal->record.now - began >= 1min);
  const auto seen = server.seen();
  REQUIRE(seen.size() == 2);
  CHECK(seen[0].idempotency_key == seen[1].idempotency_key);
  CHECK(boost::json::parse(seen[1].body).at("checkpoint") == value{{"page", 3}});
}

TEST_CASE("a server is told what is to be undone") {
  Server server{always(200, R"({"receipt": 7})")};
  Configured step{{{"url", server.url("/")}, {"compensate", true}}};

  REQUIRE(step.rehearsal->run(arguments).outcome == Outcome::succeeded);
  CHECK(step.rehearsal->undo(arguments).outcome == Outcome::succeeded);

  const auto seen = server.seen();
  REQUIRE(seen.size() == 2);
  const auto executed = boost::json::parse(seen[0].body).as_object();
  const auto undone = boost::json::parse(seen[1].body).as_object();
  CHECK(undone.at("phase") == "compensate");
  CHECK(undone.at("output") == value{{"receipt", 7}});
  CHECK(undone.at("execute_key") == executed.at("idempotency_key"));
  CHECK(undone.at("idempotency_key") != executed.at("idempotency_key"));
}

TEST_CASE("a probe finds out or is made again") {
  struct Row {
    int status;
    std::string body;
    Outcome becomes;
  };
  const Row row =
      GENERATE(values<Row>({{200, R"({"outcome": "succeeded", "output": 1})", Outcome::succeeded},
                            {200, R"({"outcome": "no_effect"})", Outcome::no_effect},
                            {200, R"({"outcome": "effect_unknown"})", Outcome::effect_unknown},
                            {200, R"({"outcome": "suspended", "after_ms": 5})", Outcome::retry},
                            {404, "", Outcome::effect_unknown}}));
  Server server{always(row.status, row.body)};
  Configured step{{{"url", server.url("/")}, {"probe", true}}};

  CHECK(step.rehearsal->probe(arguments).outcome == row.becomes);
  CHECK(boost::json::parse(server.seen().at(0).body).at("phase") == "probe");
}

TEST_CASE("what is no answer leaves the effect unknown and says why") {
  struct Row {
    std::string body, says;
  };
  const Row row = GENERATE(
      values<Row>({{"<html>Log in</html>", "is this the address of the step's server?"},
                   {R"({"outcome": "done"})", "it must be one of succeeded, retry, refused"},
                   {R"({"outcome": "no_effect"})", "which only a probe is answered"},
                   {R"({"outcome": "retry", "after_ms": -1})", "a whole number of milliseconds"},
                   {R"({"outcome": "retry", "no_effect": 1})", "it must be true or false"},
                   {R"({"outcome": "failed", "code": 7})", "\"code\": it must be a text"}}));
  Server server{always(200, row.body)};
  Configured step{{{"url", server.url("/")}}};

  const auto ending = step.rehearsal->execute(arguments);

  CHECK(ending.outcome == Outcome::effect_unknown);
  CHECK(ending.code == "bad_answer");
  CHECK_THAT(ending.message, Contains(row.says));
}

TEST_CASE("a server that drops the line or sends without end holds no call") {
  SECTION("the line is dropped") {
    BareServer server{""};
    Configured step{{{"url", server.url()}}};
    const auto ending = step.rehearsal->execute(arguments);
    CHECK(ending.outcome == Outcome::effect_unknown);
    CHECK(ending.code == "broken_answer");
  }
  SECTION("it never answers") {
    BareServer server{wait_for_the_end};
    Configured step{{{"url", server.url()}, {"timeout", "200ms"}}};
    const auto ending = step.rehearsal->execute(arguments);
    CHECK(ending.outcome == Outcome::effect_unknown);
    CHECK(ending.code == "timed_out");
  }
  SECTION("a gigabyte comes") {
    BareServer server{[](Poco::Net::StreamSocket& connection) {
      const std::string head = "HTTP/1.1 200 OK\r\nContent-Length: 1073741824\r\n\r\n";
      connection.sendBytes(head.data(), static_cast<int>(head.size()));
      const std::string some(1 << 20, ' ');
      for (int sent = 0; sent < 1024; ++sent) {
        connection.sendBytes(some.data(), static_cast<int>(some.size()));
      }
    }};
    Configured step{{{"url", server.url()}}};
    const auto ending = step.rehearsal->execute(arguments);
    CHECK(ending.outcome == Outcome::failed);
    CHECK(ending.code == "body_too_large");
  }
  SECTION("nobody is there") {
    const std::string nobody = BareServer{""}.url();
    Configured step{{{"url", nobody}}};
    const auto ending = step.rehearsal->execute(arguments);
    CHECK(ending.outcome == Outcome::retry);
    CHECK(ending.code == "unreachable");
  }
}

TEST_CASE("a server may listen at a UNIX socket") {
  const stepd::support::TemporaryFolder folder;
  const auto path = (folder.path() / "shop.sock").string();
  BareServer server{[](Poco::Net::StreamSocket& connection) {
                      const std::string answer = "HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n5";
                      connection.sendBytes(answer.data(), static_cast<int>(answer.size()));
                      wait_for_the_end(connection);
                    },
                    {Poco::Net::SocketAddress::UNIX_LOCAL, path}};
  Configured step{{{"url", "unix:" + path + ":/charge"}}};
  Configured other{{{"url", "unix:" + path + ".other"}}};

  CHECK(step.rehearsal->execute(arguments).output == "5");
  CHECK_THAT(other.rehearsal->execute(arguments).message,
             Contains("could not connect to " + path + ".other: No such file"));
}

TEST_CASE("a step type that cannot be is refused by name") {
  struct Row {
    boost::json::object step;
    std::string says;
  };
  const Row row = GENERATE(
      values<Row>({{{{"url", ""}}, "/steps/shop.charge/url: \"\" must begin with http://"},
                   {{{"url", "unix:shop"}}, "/steps/shop.charge/url: \"unix:shop\" must be unix:/"},
                   {{{"uri", "http://shop/"}}, "/steps/shop.charge/uri: is unknown"}}));
  stepd::Plugin plugin{"remote", "0"};
  remote::describe(plugin, std::make_shared<std::optional<http::Client>>());

  std::string message;
  try {
    plugin.configure(Configured::with(row.step));
  } catch (const stepd::Refused& refused) {
    message = refused.message;
  } catch (const stepd::BadValue& bad) {
    message = bad.what();
  }
  CHECK_THAT(message, Contains(row.says));
}
