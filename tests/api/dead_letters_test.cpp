#include <catch2/catch.hpp>

#include "tests/api/served.hpp"

namespace stepd::http {
namespace {

using testing::Response;
using testing::Served;

constexpr engine::TimePoint published_at{std::chrono::hours(1000)};

storage::LetterLine dead_letter(std::uint64_t number, const std::string& subscriber) {
  return {.number = {number},
          .message = {.number = {1},
                      .id = "m-1",
                      .type = "a.b",
                      .correlation = "c",
                      .body = text::JsonText(R"({"n":1})"),
                      .at = published_at},
          .subscriber = subscriber,
          .state = storage::LetterState::dead,
          .reason = storage::DeadReason::no_instance,
          .died_at = published_at};
}

void keep(Served& served, std::vector<storage::LetterLine> letters) {
  served.host.script([&](auto& script) { script.messages.letters = std::move(letters); });
}

/// A job that the message m-1 has made, for a consumer or, as an instance, for a saga.
engine::JobId job_for(Served& served, bool instance) {
  engine::JobDefinition definition;
  definition.steps.push_back(
      {.id = "a", .type = "x.y", .args = text::JsonText("{}"), .snapshot = {{}}});
  definition.message = {
      .id = "m-1", .type = "a.b", .correlation = "c", .subscriber = "x.y", .instance = instance};
  return served.host.add_job(definition);
}

TEST_CASE("M16: dead letters are listed by subscriber and type and the newest comes first") {
  Served served;
  keep(served, {dead_letter(1, "x.saga"), dead_letter(2, "x.mailer"), dead_letter(3, "x.saga")});

  const auto page = served.get("/v1/dead-letters?limit=1").json();
  const auto rest = served.get("/v1/dead-letters?subscriber=x.saga&type=a.b&before=3").json();

  CHECK(page.at("letters").at(0).at("number") == 3);
  CHECK(page.at("letters").at(0).at("reason") == "no_instance");
  CHECK(page.at("letters").at(0).at("message") == "m-1");
  CHECK(page.at("next") == 3);
  CHECK(rest.at("letters").as_array().size() == 1);
  CHECK(rest.at("letters").at(0).at("number") == 1);
  CHECK(rest.at("next").is_null());
}

TEST_CASE("M16: a letter to a saga is replayed with its message as it was published") {
  Served served;
  const bool was_taken = GENERATE(false, true);
  auto letter = dead_letter(7, "x.y");
  if (was_taken) letter.job = job_for(served, true);
  keep(served, {letter});

  const Response told = served.post("/v1/dead-letters/7:replay", "");

  CHECK(told.status == 200);
  CHECK(told.json() == boost::json::parse(R"({"number":7,"message":"m-1","subscriber":"x.y",
      "verb":"replay","accepted":true,"job":null,"dead":false,"new_keys":false})"));
  CHECK(served.host.acts().empty());
  const auto asked = served.host.kept_messages().letters_asked;
  REQUIRE(asked.size() == 1);
  CHECK(asked[0].tenant == "default");
  CHECK(asked[0].letter == engine::EventNumber{7});
  CHECK(asked[0].subscriber == "x.y");
  CHECK(asked[0].message.id == "m-1");
  CHECK(asked[0].message.type == "a.b");
  CHECK(asked[0].message.correlation == "c");
  CHECK(asked[0].message.body.view() == R"({"n":1})");
  CHECK_FALSE(asked[0].forget);
}

TEST_CASE("M16: the replay of a consumer's letter is a rerun of its job") {
  Served served;
  const auto job = job_for(served, false);
  auto letter = dead_letter(7, "x.y");
  letter.job = job;
  keep(served, {letter});
  const engine::JobId made{4711};
  served.host.script([&](auto& script) { script.verdict = engine::Accepted{made}; });

  const Response told = served.post("/v1/dead-letters/7:replay",
                                    R"({"request_id":"r","actor":"ann","reason":"mended"})");

  CHECK(told.json().at("job").as_string() == engine::to_text(made));
  CHECK(served.host.kept_messages().letters_asked.empty());
  const auto acts = served.host.acts();
  REQUIRE(acts.size() == 1);
  CHECK(acts[0].job == job);
  CHECK(acts[0].verb.kind == engine::Verb::Kind::rerun);
  CHECK(acts[0].verb.request_id == "r");
  CHECK(acts[0].verb.actor == "ann");
  CHECK(acts[0].verb.reason == "mended");
}

TEST_CASE("M16: a letter whose job has been removed is delivered anew") {
  Served served;
  auto letter = dead_letter(7, "x.y");
  letter.job = engine::JobId{4711};
  keep(served, {letter});

  CHECK(served.post("/v1/dead-letters/7:replay", "").status == 200);

  CHECK(served.host.acts().empty());
  CHECK(served.host.kept_messages().letters_asked.size() == 1);
}

TEST_CASE("M16: a rerun that the job refuses leaves the letter dead") {
  Served served;
  auto letter = dead_letter(7, "x.y");
  letter.job = job_for(served, false);
  keep(served, {letter});
  served.host.script([](auto& script) {
    script.verdict = engine::Refused{.why = engine::Refused::Why::wrong_state,
                                     .message = "job J has not settled"};
  });

  const Response told = served.post("/v1/dead-letters/7:replay", "");

  CHECK(told.status == 409);
  CHECK(told.detail() == "job J has not settled");
  CHECK(served.get("/v1/dead-letters").json().at("letters").as_array().size() == 1);
}

TEST_CASE("M16: a letter whose subscriber is gone is not replayed") {
  Served served;
  keep(served, {dead_letter(7, "x.gone")});
  served.host.script([](auto& script) {
    script.messages.answer = runtime::NotPossible{"nobody is called x.gone", true};
  });

  const Response told = served.post("/v1/dead-letters/7:replay", "");

  CHECK(told.status == 404);
  CHECK(told.detail() == "nobody is called x.gone");
}

TEST_CASE("M16: a letter whose message has outlived its retention cannot be replayed") {
  Served served;
  auto letter = dead_letter(7, "x.saga");
  letter.message.body = {};
  keep(served, {letter});

  const Response told = served.post("/v1/dead-letters/7:replay", "");

  CHECK(told.status == 409);
  CHECK(told.code() == "not_possible");
  CHECK(served.host.kept_messages().letters_asked.empty());
}

TEST_CASE("M16: a discarded letter is forgotten once") {
  HttpSettings settings;
  std::vector<std::string> notes;
  settings.api.note = [&notes](const std::string& line) { notes.push_back(line); };
  Served served(settings);
  keep(served, {dead_letter(7, "x.saga")});

  const Response told = served.remove("/v1/dead-letters/7?actor=ann");
  const Response again = served.remove("/v1/dead-letters/7");

  CHECK(told.status == 200);
  CHECK(told.json().at("verb") == "discard");
  const auto asked = served.host.kept_messages().letters_asked;
  REQUIRE(asked.size() == 1);
  CHECK(asked[0].forget);
  CHECK(notes == std::vector<std::string>{
                     R"(letter discarded letter=7 tenant=default subscriber="x.saga" message="m-1")"
                     R"( actor="ann")"});
  CHECK(again.status == 404);
  CHECK(again.code() == "no_such_letter");
}

TEST_CASE("a letter that is unknown or no number is not there") {
  Served served;
  keep(served, {dead_letter(7, "x.saga")});
  const std::string letter =
      GENERATE("8", "-7", "7x", "%207", "18446744073709551616", "%1B%5B2J", "0");

  const Response replayed = served.post("/v1/dead-letters/" + letter + ":replay", "");
  const Response discarded = served.remove("/v1/dead-letters/" + letter);

  CAPTURE(letter);
  CHECK(replayed.status == 404);
  CHECK(replayed.code() == "no_such_letter");
  CHECK(discarded.status == 404);
  CHECK(served.host.kept_messages().letters_asked.empty());
}

}  // namespace
}  // namespace stepd::http
