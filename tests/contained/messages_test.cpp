#include <boost/json.hpp>
#include <catch2/catch.hpp>
#include <string>
#include <utility>
#include <vector>

#include "host/core/call/call_limits.hpp"
#include "host/executors/plugin_process/description.hpp"
#include "host/executors/plugin_process/line_messages.hpp"
#include "host/executors/plugin_process/outcome_check.hpp"
#include "model/message.hpp"
#include "tests/contained/hosted.hpp"

using namespace stepd;
using namespace stepd::contained;
using namespace std::chrono_literals;
using contained::testing::Hosted;
using engine::OutcomeKind;
using text::JsonText;

namespace {

namespace limit = engine::message_limits;

engine::Letter letter_of(std::string type, std::string body) {
  return {.number = {7},
          .id = "m-1",
          .type = std::move(type),
          .correlation = "ada",
          .body = JsonText(std::move(body)),
          .at = engine::TimePoint(1s),
          .chain = 3};
}

engine::CallRequest saga_call() {
  return {.id = {{12345}, 1},
          .step = "handle",
          .type = "site.registration",
          .args = JsonText("{}"),
          .letter = letter_of("site.mail_sent", "{}"),
          .handles_letters = true,
          .timeouts = {"unverified"}};
}

engine::Publish message(std::string name, std::string type = "site.send_mail",
                        std::string body = "{}") {
  return {.name = std::move(name), .type = std::move(type), .body = JsonText(std::move(body))};
}

bool is_possible(const engine::Outcome& outcome, const engine::CallRequest& request) {
  try {
    require_possible(outcome, request, {});
    return true;
  } catch (const BadMessage&) {
    return false;
  }
}

engine::Outcome publishing(std::vector<engine::Publish> messages) {
  return {.messages = std::move(messages)};
}
engine::Outcome setting(std::vector<engine::TimeoutWish> timeouts) {
  return {.kind = OutcomeKind::suspended, .wait = engine::Wait{}, .timeouts = std::move(timeouts)};
}

}  // namespace

TEST_CASE("a call's message and time-outs and what it wants of them cross the line") {
  const engine::CallRequest request = saga_call();
  const std::vector<const engine::CallRequest*> calls{&request};
  const std::string sent = encode_calls({.serial = 1, .requests = {}}, calls);
  const auto heard = std::get<RunCalls>(to_call(sent)).requests.at(0);
  CHECK(heard.letter == request.letter);
  CHECK(heard.handles_letters);
  CHECK(heard.timeouts == request.timeouts);

  engine::Outcome outcome = setting({{"late", 5s}, {"unverified", {}}});
  outcome.messages = {message("mail")};
  const auto ended = from_call(encode(FromCall(Ended{7, outcome, {}})));
  CHECK(std::get<Ended>(ended).outcome == outcome);
}

TEST_CASE("messages that no call could have published are refused") {
  const engine::CallRequest step{};
  const engine::CallRequest probe{.phase = engine::Phase::probe};
  engine::CallRequest last_of_chain;
  last_of_chain.letter = letter_of("site.ping", "");
  last_of_chain.letter->chain = limit::chain_max;
  const std::string large = "{\"x\":\"" + std::string(limit::body_bytes_max, 'x') + "\"}";
  const std::string half = "{\"x\":\"" + std::string(limit::body_bytes_max / 2, 'x') + "\"}";
  const std::size_t too_many_halves =
      2 * plugin::call_limits::published_bytes_max / limit::body_bytes_max + 1;

  CHECK(is_possible(publishing({message("a"), message("b"), message(""), message("")}), step));

  CHECK_FALSE(is_possible(publishing({message("a"), message("a")}), step));
  CHECK_FALSE(is_possible(publishing({message("a", "No Type")}), step));
  CHECK_FALSE(is_possible(publishing({message("a", "site.mail", "[1]")}), step));
  CHECK_FALSE(is_possible(publishing({message("a", "site.mail", "{")}), step));
  CHECK_FALSE(is_possible(publishing({message("a", "site.mail", large)}), step));
  CHECK_FALSE(
      is_possible(publishing(std::vector(too_many_halves, message("", "site.mail", half))), step));
  CHECK_FALSE(is_possible(publishing(std::vector(limit::published_max + 1, message(""))), step));
  CHECK_FALSE(is_possible(publishing({message("a")}), probe));
  CHECK_FALSE(is_possible(publishing({message("a")}), last_of_chain));
  engine::Outcome failed = publishing({message("a")});
  failed.kind = OutcomeKind::failed;
  CHECK_FALSE(is_possible(failed, step));
}

TEST_CASE("M9: of a suspension an unnamed message is a saga's alone") {
  engine::Outcome outcome = setting({});
  outcome.messages = {message("")};
  CHECK(is_possible(outcome, saga_call()));

  outcome.wait = engine::Wait{.due = engine::Due{engine::TimePoint(1s), 2s}};
  CHECK_FALSE(is_possible(outcome, {}));
  outcome.messages = {message("named")};
  CHECK(is_possible(outcome, {}));
}

TEST_CASE("time-outs that no instance could have are refused") {
  const engine::CallRequest saga = saga_call();
  engine::CallRequest full = saga_call();
  full.timeouts.clear();
  for (std::size_t number = 0; number < limit::timeouts_max; ++number) {
    full.timeouts.push_back("t" + std::to_string(number));
  }

  CHECK(is_possible(setting({{"late", 5s}, {"unverified", {}}}), saga));
  CHECK(is_possible(setting({{"t1", 5s}}), full));
  CHECK(is_possible(setting({{"t1", {}}, {"late", 5s}}), full));

  CHECK_FALSE(is_possible(setting({{"late", 5s}}), full));
  CHECK_FALSE(is_possible(setting({{"late", 5s}, {"late", 6s}}), saga));
  CHECK_FALSE(is_possible(setting({{"", 5s}}), saga));
  CHECK_FALSE(is_possible(setting({{"late", -1s}}), saga));
  CHECK_FALSE(is_possible(setting({{"late", engine::Duration::max()}}), saga));
  CHECK_FALSE(is_possible({.timeouts = {{"late", 5s}}}, {}));
}

TEST_CASE("M9: a saga's call that waits for more than a message or starts jobs is refused") {
  const engine::CallRequest saga = saga_call();
  engine::Outcome waits = setting({});
  waits.wait->due = engine::Due{engine::TimePoint(1s), 2s};
  engine::Outcome starts;
  starts.spawns = {{.key = "job", .definition = std::make_shared<const engine::JobDefinition>()}};

  CHECK(is_possible(setting({}), saga));
  CHECK(is_possible({}, saga));
  CHECK_FALSE(is_possible(waits, saga));
  CHECK_FALSE(is_possible(starts, saga));
}

TEST_CASE("what a contained step type hears is judged once more by the one that hears it") {
  engine::StepType type;
  type.name = "site.registration";
  type.message_saga = true;
  type.hears = {{.type = "site.register_user",
                 .starts = true,
                 .joins = true,
                 .restarts = true,
                 .body = text::StepSchema(JsonText(R"({"type":"object"})"))},
                {.type = "fault:site.send_mail", .joins = true, .only_there = true}};
  Described described{"site", "1.0.0", "sdk", {type}};

  auto good = checked_again(described);
  REQUIRE(std::holds_alternative<plugin::PluginDescription>(good));
  CHECK(std::get<plugin::PluginDescription>(good).steps.front().type.hears == type.hears);
  CHECK(std::get<plugin::PluginDescription>(good).steps.front().type.message_saga);

  described.steps.front().hears.front().type = "No Type";
  CHECK(std::holds_alternative<plugin::BadDescription>(checked_again(described)));
}

TEST_CASE("a message saga and a consumer run in a process of their own") {
  const std::vector<std::pair<std::string, std::string>> plugins{
      {STEPD_TODAYS_PLUGIN, "today"},
      {STEPD_TODAYS_PLUGIN_IN_C, "today_c"},
#ifdef __x86_64__
      {STEPD_FROZEN_PLUGINS "/1.1/gcc_shared.so", "v1_1.gcc_shared"},
#endif
  };
  const auto& [file, id] = GENERATE_REF(from_range(plugins));
  Hosted hosted({.file = file, .id = id});
  const auto run = [&hosted](const engine::CallRequest& request) {
    plugin::KeptPorts ports;
    return hosted.opened().module->run(request, ports, {});
  };

  engine::CallRequest begin = saga_call();
  begin.type = id + ".talk";
  begin.letter = letter_of(id + ".begin", R"({"word":"x"})");
  begin.timeouts.clear();
  const auto began = run(begin);

  INFO(id << " " << began.error.message);
  CHECK(began.kind == OutcomeKind::suspended);
  CHECK(began.wait == engine::Wait{});
  REQUIRE(began.messages.size() == 1);
  CHECK(began.messages[0].type == id + ".told");
  CHECK(began.timeouts == std::vector<engine::TimeoutWish>{{"silence", 1h}, {"haste", {}}});
  CHECK(began.checkpoint);

  const auto listened = run({.id = {{12346}, 1},
                             .step = "handle",
                             .type = id + ".listen",
                             .args = JsonText(R"({"word":"x"})"),
                             .letter = letter_of(id + ".told", "")});
  CHECK(listened.kind == OutcomeKind::succeeded);
  REQUIRE(listened.messages.size() == 1);
  CHECK(listened.messages[0] == message("", id + ".heard", R"({"word":"x"})"));
}
