#include <catch2/catch.hpp>

#include "tests/stepctl/canned/canned_daemon.hpp"
#include "tests/stepctl/child.hpp"
#include "tools/stepctl/client/json_text.hpp"

using namespace stepd::test;
using stepd::stepctl::parse_object;

namespace {

CannedDaemon::Answer always(int status, const std::string& body) {
  return [=](const CannedRequest&) { return CannedReply{status, body}; };
}

bool has(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

}  // namespace

TEST_CASE("M1: message publish sends the body to the last digit and counts who gets it") {
  CannedDaemon daemon(always(201, R"({"id":"m-1","type":"a.b","correlation":"c","letters":2,
      "dead":1,"repeated":false})"));

  const ChildEnd end =
      stepctl(daemon.address(), {"message", "publish", "a.b", R"({"cents": 2.50})", "--id", "m-1",
                                 "--correlation", "c", "--to", "x.y"});

  CHECK(end.code == 0);
  CHECK(end.out == "message m-1: 2 deliveries, 1 of them dead (see: stepctl message show m-1)\n");
  const auto request = daemon.requests().at(0);
  CHECK(request.target == "/v1/messages");
  CHECK(request.body ==
        R"({"id":"m-1","type":"a.b","correlation":"c","to":"x.y","body":{"cents": 2.50}})");
}

TEST_CASE("M3: a message that nobody hears is published and told to be unheard") {
  CannedDaemon daemon(always(201, R"({"id":"m-1","type":"a.b","correlation":"c","letters":0,
      "dead":0,"repeated":false})"));

  const ChildEnd end = stepctl(daemon.address(), {"message", "publish", "a.b"});

  CHECK(end.code == 0);
  CHECK(end.out ==
        "message m-1: published, but not delivered: a.b has no subscriber, or no saga instance "
        "matches\n");
}

TEST_CASE("M2: a publish whose answer is lost can be repeated under its id") {
  CannedDaemon daemon([](const CannedRequest&) { return CannedReply{.hangs_up = true}; });

  const ChildEnd end = stepctl(daemon.address(), {"message", "publish", "a.b"});

  CHECK(end.code == 3);
  CHECK(has(end.err, "repeat the command with --id "));
  const auto body = parse_object(daemon.requests().at(0).body);
  REQUIRE(body);
  CHECK(stepd::stepctl::text_at(*body, "id").size() == 36);
}

TEST_CASE("the body of a message comes from a file or from stdin") {
  CannedDaemon daemon(always(201, R"({"id":"m-1","letters":1})"));
  const ScratchFile file("body.json", "\n{\"n\": 1.50}\n");
  const std::vector<std::string> publish{"message", "publish", "a.b", "--id", "m", "--body-file"};
  const auto with = [&](const std::string& name) {
    std::vector<std::string> arguments = publish;
    arguments.push_back(name);
    return arguments;
  };

  CHECK(stepctl(daemon.address(), with(file.path())).code == 0);
  CHECK(stepctl(daemon.address(), with("-"), {.input = R"({"n":2})"}).code == 0);

  const auto first = parse_object(daemon.requests().at(0).body);
  REQUIRE(first);
  CHECK(has(daemon.requests().at(0).body, R"({"n": 1.50})"));
  CHECK(daemon.requests().at(1).body == R"({"id":"m","type":"a.b","body":{"n":2}})");
}

TEST_CASE("a body that is no JSON object is refused before anything is asked") {
  CannedDaemon daemon(always(500, ""));
  const ScratchFile broken("body.json", "{\"n\": }");

  const ChildEnd text = stepctl(daemon.address(), {"message", "publish", "a.b", "hello"});
  const ChildEnd both =
      stepctl(daemon.address(), {"message", "publish", "a.b", "{}", "--body-file", broken.path()});
  const ChildEnd file =
      stepctl(daemon.address(), {"message", "publish", "a.b", "--body-file", broken.path()});
  const ChildEnd none =
      stepctl(daemon.address(), {"message", "publish", "a.b", "--body-file", "/nonexistent/x"});

  CHECK(text.code == 2);
  CHECK(has(text.err, "BODY must be a JSON object, not hello"));
  CHECK(both.code == 2);
  CHECK(file.code == 1);
  CHECK(has(file.err, broken.path() + ":1:7: "));
  CHECK(none.code == 2);
  CHECK(has(none.err, "cannot read /nonexistent/x"));
  CHECK(daemon.requests().empty());
}

TEST_CASE("messages are listed and those that nobody has heard stand out") {
  CannedDaemon daemon(always(200, R"({"messages":[
      {"number":8,"id":"m-2","type":"a.b","correlation":"c","at":"2026-03-01T12:00:00.000000Z",
       "by":null,"letters":0},
      {"number":7,"id":"m-1","type":"a.b","correlation":"c","at":"2026-03-01T12:00:00.000000Z",
       "by":"J-1","letters":3}],"next":7})"));

  const ChildEnd end = stepctl(
      daemon.address(), {"message", "list", "--type", "a.b", "--correlation", "c", "--limit", "2"});
  const ChildEnd ids = stepctl(daemon.address(), {"--quiet", "message", "list"});

  CHECK(end.code == 0);
  CHECK(daemon.requests().at(0).target == "/v1/messages?limit=2&type=a.b&correlation=c");
  CHECK(has(end.out, "a.b   m-2  c            none\n"));
  CHECK(has(end.out, "a.b   m-1  c            3\n"));
  CHECK(has(end.err, "--before 7"));
  CHECK(ids.out == "m-2\nm-1\n");
}

TEST_CASE("a message is shown with who got it and what to do about dead letters") {
  CannedDaemon daemon(always(200, R"({"number":7,"id":"m/1","type":"a.b","correlation":"c",
      "at":"2026-03-01T12:00:00.000000Z","by":null,"body":{"n":1},"letters":[
       {"number":1,"subscriber":"x.saga","state":"waiting","job":null,"reason":null,"error":null},
       {"number":2,"subscriber":"x.mailer","state":"dead","job":"J-1","reason":"gave_up",
        "error":{"code":"closed","message":"the box is closed","details":null}}]})"));

  const ChildEnd end = stepctl(daemon.address(), {"message", "show", "m/1"});
  const ChildEnd states = stepctl(daemon.address(), {"--quiet", "message", "show", "m/1"});

  CHECK(end.code == 0);
  CHECK(daemon.requests().at(0).target == "/v1/messages/m%2F1");
  CHECK(has(end.out, "{\"n\":1}"));
  CHECK(has(end.out,
            "2         x.mailer    dead     J-1  failed permanently: closed: the box is closed\n"));
  CHECK(has(end.err, "stepctl message replay NUMBER"));
  CHECK(states.out == "x.saga waiting\nx.mailer dead\n");
}

TEST_CASE("M16: dead letters are listed with why and their numbers alone for programs") {
  CannedDaemon daemon(always(200, R"({"letters":[
      {"number":7,"message":"m-1","type":"a.b","correlation":"c","subscriber":"x.saga",
       "state":"dead","job":null,"reason":"no_instance","error":null,
       "died_at":"2026-03-01T12:00:00.000000Z"}],"next":null})"));

  const ChildEnd end = stepctl(daemon.address(), {"message", "dead", "--subscriber", "x.saga"});
  const ChildEnd numbers = stepctl(daemon.address(), {"--quiet", "message", "dead"});

  CHECK(daemon.requests().at(0).target == "/v1/dead-letters?limit=50&subscriber=x.saga");
  CHECK(has(end.out,
            "x.saga      a.b   m-1      waits for a saga instance with its correlation id\n"));
  CHECK(numbers.out == "7\n");
}

TEST_CASE("M16: a replay says as which job and a discard what is gone") {
  CannedDaemon daemon([](const CannedRequest& request) {
    const bool replays = request.method == "POST";
    return CannedReply{200, R"({"number":7,"subscriber":"x.y","accepted":true,"verb":")" +
                                std::string(replays ? "replay" : "discard") + R"(","job":)" +
                                (replays ? "\"J-2\"" : "null") + "}"};
  });

  const ChildEnd replayed =
      stepctl(daemon.address(), {"message", "replay", "7", "--reason", "mended"});
  const ChildEnd discarded = stepctl(daemon.address(), {"message", "discard", "7"});

  CHECK(replayed.out == "delivery 7 to x.y is replayed, as job J-2\n");
  CHECK(discarded.out == "delivery 7 to x.y is discarded\n");
  const auto requests = daemon.requests();
  CHECK(requests.at(0).target == "/v1/dead-letters/7:replay");
  const auto body = parse_object(requests.at(0).body);
  REQUIRE(body);
  CHECK(body->at("reason") == "mended");
  CHECK(body->contains("request_id"));
  CHECK(body->contains("actor"));
  CHECK(requests.at(1).method == "DELETE");
  CHECK(requests.at(1).target.starts_with("/v1/dead-letters/7?actor="));
}

TEST_CASE("a lost answer says what the answer to a repeat means") {
  CannedDaemon daemon([](const CannedRequest&) { return CannedReply{.hangs_up = true}; });
  const auto said = [&](std::vector<std::string> arguments) {
    const ChildEnd end = stepctl(daemon.address(), std::move(arguments));
    CHECK(end.code == 3);
    return end.err;
  };

  CHECK(has(said({"message", "replay", "7"}), "no such dead letter then means that it is done"));
  CHECK(has(said({"message", "discard", "7"}), "no such dead letter then means that it is done"));
  CHECK(has(said({"subscription", "add", "a.b", "--step", "x.y"}),
            "there is one already then means that it is done"));
  CHECK(has(said({"subscription", "delete", "a.b", "x.y"}),
            "no such subscription then means that it is done"));
}

TEST_CASE("instances of sagas are listed by name and correlation id") {
  CannedDaemon daemon(always(200, R"({"sagas":[
      {"name":"x.order","correlation":"4711","job":"J-1","state":"parked","ended_at":null}],
      "next":"x.order/4711"})"));

  const ChildEnd end = stepctl(daemon.address(), {"saga", "list", "--live", "--name", "x.order"});
  const ChildEnd names = stepctl(daemon.address(), {"--quiet", "saga", "list"});

  CHECK(daemon.requests().at(0).target == "/v1/sagas?limit=50&name=x.order&live=true");
  CHECK(has(end.out, "x.order  4711      parked  J-1\n"));
  CHECK(has(end.err, "--after x.order/4711"));
  CHECK(names.out == "x.order 4711\n");
}

TEST_CASE("a saga is shown with what it keeps and waits for and what waits for it") {
  CannedDaemon daemon(always(200, R"({"name":"x.order","correlation":"47/11","job":"J-1",
      "state":"waiting","ended_at":null,"saved":{"paid":true},
      "reasons":[{"step":"x","code":"waiting","message":"waits for a letter","until":null}],
      "letters":[{"number":9,"message":"m-9","type":"x.paid","subscriber":"x.order",
       "state":"waiting","reason":null,"error":null}]})"));

  const ChildEnd end = stepctl(daemon.address(), {"saga", "show", "x.order", "47/11"});
  const ChildEnd state = stepctl(daemon.address(), {"--quiet", "saga", "show", "x.order", "47/11"});

  CHECK(daemon.requests().at(0).target == "/v1/sagas/x.order?correlation=47%2F11");
  CHECK(has(end.out, "{\"paid\":true}"));
  CHECK(has(end.out, "waits for a letter\n"));
  CHECK(has(end.out, "9         x.paid  m-9      waiting\n"));
  CHECK(state.out == "waiting\n");
}

TEST_CASE("M17: a workflow subscribes with the job of a file") {
  CannedDaemon daemon(always(201, R"({"type":"a.b","subscriber":"w","once":true,"warnings":[
      {"code":"unknown_step_type","pointer":"/workflow","message":"nobody has it"}]})"));
  const ScratchFile file("w.json", R"({"steps":[{"id":"s","step":"x.y","args":{"n":1.50}}]})");

  const ChildEnd end = stepctl(daemon.address(), {"subscription", "add", "a.b", "--workflow",
                                                  file.path(), "--name", "w", "--once"});

  CHECK(end.code == 0);
  CHECK(end.out == "w is subscribed to the next a.b\n");
  CHECK(has(end.err, "nobody has it"));
  const auto request = daemon.requests().at(0);
  CHECK(request.target == "/v1/subscriptions");
  CHECK(has(request.body, R"("workflow":{"steps":[{"id":"s","step":"x.y","args":{"n":1.50}}]})"));
  CHECK(has(request.body, R"("once":true)"));
}

TEST_CASE("a subscription has one subscriber") {
  CannedDaemon daemon(always(500, ""));

  const ChildEnd end = stepctl(daemon.address(), {"subscription", "add", "a.b", "--step", "x.y",
                                                  "--post", "http://localhost/"});

  CHECK(end.code == 2);
  CHECK(daemon.requests().empty());
}

TEST_CASE("subscriptions are listed with what they run and ended by type and subscriber") {
  CannedDaemon daemon([](const CannedRequest& request) {
    if (request.method == "DELETE") {
      return CannedReply{200, R"({"type":"fault:a.b","subscriber":"h","accepted":true})"};
    }
    return CannedReply{200, R"({"subscriptions":[
      {"type":"a.b","subscriber":"x.saga","kind":"saga","once":false,"by_plugin":true,
       "ordered":true,"steps":null},
      {"type":"fault:a.b","subscriber":"h","kind":"workflow","once":true,"by_plugin":false,
       "ordered":true,
       "steps":[{"id":"post","step":"http.request","args":{"url":"http://h/in"}}]}]})"};
  });

  const ChildEnd end = stepctl(daemon.address(), {"subscription", "list"});
  const ChildEnd names = stepctl(daemon.address(), {"--quiet", "subscription", "list"});
  const ChildEnd ended = stepctl(daemon.address(), {"subscription", "delete", "fault:a.b", "h"});

  CHECK(has(end.out, "x.saga      saga      its plugin\n"));
  CHECK(has(end.out, "workflow  an operator, once  http.request http://h/in\n"));
  CHECK(names.out == "a.b x.saga\nfault:a.b h\n");
  CHECK(ended.err == "the subscription of h to fault:a.b is deleted\n");
  CHECK(daemon.requests().at(2).target.starts_with(
      "/v1/subscriptions/fault%3Aa.b?subscriber=h&actor="));
}

TEST_CASE("what a message says does not steer the terminal of who looks at it") {
  CannedDaemon daemon(always(200, R"({"id":"\u001b[2J","type":"\u001b[2J","correlation":"c",
      "letters":[{"number":1,"subscriber":"\u001b[2J","state":"dead","reason":"\u001b[2J"}],
      "subscriber":"\u001b[2J","job":null,"verb":"replay","warnings":[],"saved":"\u001b[2J",
      "name":"\u001b[2J"})"));
  const auto arguments =
      GENERATE(values<std::vector<std::string>>({{"message", "publish", "a.b"},
                                                 {"message", "show", "m"},
                                                 {"message", "replay", "7"},
                                                 {"message", "dead"},
                                                 {"saga", "show", "s", "c"},
                                                 {"subscription", "add", "a.b", "--step", "x.y"},
                                                 {"subscription", "delete", "a.b", "x.y"}}));

  const ChildEnd end = stepctl(daemon.address(), arguments);

  CAPTURE(arguments);
  CHECK(end.code == 0);
  CHECK_FALSE(has(end.out + end.err, "\x1b"));
}
