#include <catch2/catch.hpp>

#include "tests/api/served.hpp"

namespace stepd::http {
namespace {

using engine::Subscription;
using testing::Response;
using testing::Served;

std::vector<Subscription> kept(Served& served) { return served.host.kept_messages().subscriptions; }

void offer(Served& served, engine::StepType type) {
  engine::Catalogue catalogue;
  catalogue.types.emplace(type.name, type);
  served.host.set_catalogue(std::move(catalogue));
}

TEST_CASE("M17: a workflow subscribes under its name with references to the message") {
  Served served;
  offer(served, {.name = "mail.send"});

  const Response told =
      served.post("/v1/subscriptions",
                  R"({"type":"site.registered","once":true,"workflow":{"name":"welcome","steps":[
        {"id":"mail","step":"mail.send","args":{"to":{"$ref":"/args/body/email"},
         "key":{"$ref":"/args/id"},"about":{"$ref":"/args/type"},"of":{"$ref":"/args/correlation"}}}
      ]}})");

  CAPTURE(told.body);
  CHECK(told.status == 201);
  CHECK(told.json() == boost::json::parse(
                           R"({"type":"site.registered","subscriber":"welcome","once":true,
                              "warnings":[]})"));
  const auto subscriptions = kept(served);
  REQUIRE(subscriptions.size() == 1);
  CHECK(subscriptions[0].tenant == "default");
  CHECK(subscriptions[0].subscriber == "welcome");
  CHECK(subscriptions[0].hears.type == "site.registered");
  CHECK(subscriptions[0].once);
  CHECK_FALSE(subscriptions[0].by_plugin);
  const auto job = engine::decode_definition(subscriptions[0].workflow);
  CHECK(job.name == "welcome");
  CHECK(job.steps.at(0).type == "mail.send");
  CHECK(job.steps.at(0).args_have_references);
}

TEST_CASE("M17: a name that is given takes the place of the job's own") {
  Served served;
  const std::string steps = R"("steps":[{"id":"a","step":"demo.greet"}])";

  const Response named = served.post(
      "/v1/subscriptions", R"({"type":"a.b","name":"mine","workflow":{"name":"x",)" + steps + "}}");
  const Response nameless =
      served.post("/v1/subscriptions", R"({"type":"a.b","workflow":{)" + steps + "}}");

  CHECK(named.json().at("subscriber") == "mine");
  CHECK(named.json().at("warnings").at(0).at("pointer") == "/workflow/steps/0/step");
  CHECK(nameless.status == 422);
  CHECK(nameless.json().at("errors").at(0).at("pointer") == "/name");
}

TEST_CASE("M17: a step type subscribes and need not be loaded yet") {
  Served served;
  offer(served, {.name = "mail.send"});

  const Response loaded =
      served.post("/v1/subscriptions", R"({"type":"site.send_mail","step":"mail.send"})");
  const Response absent =
      served.post("/v1/subscriptions", R"({"type":"site.send_mail","step":"mail.sned"})");

  CHECK(loaded.status == 201);
  CHECK(loaded.json().at("subscriber") == "mail.send");
  CHECK(loaded.json().at("warnings").as_array().empty());
  CHECK(absent.status == 201);
  CHECK(absent.json().at("warnings").at(0).at("code") == "unknown_step_type");
  const auto subscriptions = kept(served);
  REQUIRE(subscriptions.size() == 2);
  CHECK(subscriptions[0].workflow.empty());
  CHECK_FALSE(subscriptions[0].saga);
}

TEST_CASE("M17: an address is posted the whole message under the message's own id") {
  Served served;

  const Response told = served.post(
      "/v1/subscriptions",
      R"({"type":"shop.ordered","post":"https://partner.example:8443/in?a=b","sign":"partner"})");

  CAPTURE(told.body);
  CHECK(told.status == 201);
  CHECK(told.json().at("subscriber") == "partner.example:8443");
  CHECK(told.json().at("warnings").at(0).at("pointer") == "/post");  // the plugin is not there
  const auto subscriptions = kept(served);
  REQUIRE(subscriptions.size() == 1);
  const auto job = engine::decode_definition(subscriptions[0].workflow);
  REQUIRE(job.steps.size() == 1);
  CHECK(job.steps[0].type == "http.request");
  CHECK(job.steps[0].retry.attempts_max == 84);
  CHECK(boost::json::parse(job.steps[0].args.view()) == boost::json::parse(R"({
      "method":"POST","url":"https://partner.example:8443/in?a=b",
      "headers":{"Idempotency-Key":{"$ref":"/args/id"}},"json":{"$ref":"/args"},
      "webhook":true,"sign":"partner"})"));
}

TEST_CASE("a subscription is refused by the member at fault") {
  const std::string job = R"({"name":"n","steps":[{"id":"a","step":"demo.greet"}]})";
  const auto [body, pointer] = GENERATE_COPY(table<std::string, std::string>(
      {{R"({"step":"x.y"})", "/type"},
       {R"({"type":"No Type","step":"x.y"})", "/type"},
       {R"({"type":"a.b"})", ""},
       {R"({"type":"a.b","step":"x.y","post":"http://h/"})", "/post"},
       {R"({"type":"a.b","step":"x.y","name":"n"})", "/name"},
       {R"({"type":"a.b","step":"x.y","sign":"s"})", "/sign"},
       {R"({"type":"a.b","step":"No Type"})", "/step"},
       {R"({"type":"a.b","step":"x.saga"})", "/step"},
       {R"({"type":"a.b","post":"ftp://h/"})", "/post"},
       {R"({"type":"a.b","post":"http://user:secret@h/"})", "/post"},
       {R"({"type":"a.b","post":"no url"})", "/post"},
       {R"({"type":"a.b","post":"http:///path"})", "/post"},
       {R"({"type":"a.b","post":"http://h/","name":"\u001b[2J"})", "/name"},
       {R"({"type":"a.b","once":"yes","step":"x.y"})", "/once"},
       {R"({"type":"a.b","workflow":7})", "/workflow"},
       {R"({"type":"a.b","workflow":{"name":"n","steps":[]}})", "/workflow/steps"},
       {R"({"type":"a.b","workflow":{"name":"\u001b","steps":[{"id":"a","step":"x.y"}]}})",
        "/workflow/name"},
       {R"({"type":"a.b","workflow":{"name":"n","args":{},"steps":[{"id":"a","step":"x.y"}]}})",
        "/workflow/args"},
       {R"({"type":"a.b","workflow":{"name":"n","key":"k","steps":[{"id":"a","step":"x.y"}]}})",
        "/workflow/key"},
       {R"({"type":"a.b","workflow":{"name":"n","steps":[
            {"id":"a","step":"x.y","args":{"a":{"$ref":"/args/nothing"}}}]}})",
        "/workflow/steps/0/args/a"},
       {R"({"type":"a.b","wrokflow":)" + job + "}", "/wrokflow"}}));
  Served served;
  offer(served, {.name = "x.saga", .message_saga = true});

  const Response refused = served.post("/v1/subscriptions", body);

  CAPTURE(body, refused.body);
  CHECK(refused.status == 422);
  CHECK(refused.json().at("errors").at(0).at("pointer").as_string() == pointer);
  CHECK(refused.body.find('\x1b') == std::string::npos);
  CHECK(kept(served).empty());
}

TEST_CASE("M17: a type has each subscriber once") {
  Served served;
  served.host.script([](auto& script) {
    script.messages.subscriptions = {
        {.subscriber = "x.y", .hears = {.type = "a.b"}, .by_plugin = true},
        {.tenant = "other", .subscriber = "x.z", .hears = {.type = "a.b"}}};
  });

  const Response taken = served.post("/v1/subscriptions", R"({"type":"a.b","step":"x.y"})");
  const Response other_type = served.post("/v1/subscriptions", R"({"type":"a.c","step":"x.y"})");
  const Response other_tenant = served.post("/v1/subscriptions", R"({"type":"a.b","step":"x.z"})");

  CHECK(taken.status == 409);
  CHECK(taken.code() == "subscription_exists");
  CHECK(taken.detail().starts_with("\"x.y\" has subscribed to a.b already"));
  CHECK(other_type.status == 201);
  CHECK(other_tenant.status == 201);
}

TEST_CASE("subscriptions are listed with who made them and what they run") {
  Served served;
  served.host.script([](auto& script) {
    script.messages.subscriptions = {
        {.subscriber = "x.saga", .hears = {.type = "a.b"}, .saga = true, .by_plugin = true},
        {.tenant = "other", .subscriber = "x.z", .hears = {.type = "a.b"}}};
  });
  CHECK(served
            .post("/v1/subscriptions",
                  R"({"type":"a.b","workflow":{"name":"w","steps":[{"id":"s","step":"x.y"}]}})")
            .status == 201);

  const Response listed = served.get("/v1/subscriptions");

  CHECK(listed.json() == boost::json::parse(R"({"subscriptions":[
      {"type":"a.b","subscriber":"x.saga","kind":"saga","once":false,"ordered":true,
       "by_plugin":true,"steps":null},
      {"type":"a.b","subscriber":"w","kind":"workflow","once":false,"ordered":true,
       "by_plugin":false,"steps":[{"id":"s","step":"x.y","args":{}}]}]})"));
}

TEST_CASE("M17: an operator ends a subscription and one that a plugin has made as well") {
  HttpSettings settings;
  std::vector<std::string> notes;
  settings.api.note = [&notes](const std::string& line) { notes.push_back(line); };
  Served served(settings);
  const Subscription made{
      .subscriber = "x.saga", .hears = {.type = "fault:a.b"}, .saga = true, .by_plugin = true};
  served.host.script([&](auto& script) { script.messages.subscriptions = {made}; });

  const std::string path = "/v1/subscriptions/fault%3Aa.b?subscriber=x.saga";
  const Response ended = served.remove(path + "&actor=ann");
  const Response again = served.remove(path);

  CHECK(ended.status == 200);
  CHECK(ended.json().at("type") == "fault:a.b");
  const auto edits = served.host.kept_messages().edits;
  REQUIRE(edits.size() == 1);
  CHECK(edits[0].ends);
  Subscription of_tenant = made;
  of_tenant.tenant = "default";
  CHECK(edits[0].subscription == of_tenant);
  CHECK(notes == std::vector<std::string>{R"(subscription ended type=fault:a.b)"
                                          R"( subscriber="x.saga" tenant="default" actor="ann")"});
  CHECK(again.status == 404);
  CHECK(again.code() == "no_such_subscription");
}

TEST_CASE("a subscription is ended by its type and its subscriber or not at all") {
  Served served;

  const Response half = served.remove("/v1/subscriptions/a.b");
  const Response hostile = served.remove("/v1/subscriptions/%1B%5B2J?subscriber=%0Ax");

  CHECK(half.status == 400);
  CHECK(half.detail() == "the parameter subscriber is needed");
  CHECK(hostile.status == 404);
  CHECK(hostile.body.find('\x1b') == std::string::npos);
}

}  // namespace
}  // namespace stepd::http
