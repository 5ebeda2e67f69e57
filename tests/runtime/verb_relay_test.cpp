#include "host/core/cluster/verb_relay.hpp"

#include <catch2/catch.hpp>
#include <future>
#include <map>

#include "model/codec.hpp"
#include "tests/runtime/fake_hosts.hpp"

namespace stepd::cluster {
namespace {

using engine::Refused;

/// Hosts 1 and 2, each holding the job of its number.
struct TwoRelays {
  TwoRelays() {
    hosts.record.change([](auto& all) { all.holders = {{{1}, {1}}, {{2}, {2}}}; });
    one.start({1});
    two.start({2});
  }
  VerbRelay::Surroundings host(std::int64_t number) {
    const auto act_here = [this, number](const VerbRelay::Verbs& verbs) {
      VerbRelay::Verdicts verdicts;
      for (const engine::VerbRequested& asked : verbs) verdicts.push_back(act(number, asked));
      return verdicts;
    };
    const auto on_wanted = [this, number](const engine::JobsWanted& asked) {
      wanted_of.change([&](auto& all) { all[number] = asked.jobs; });
    };
    return {hosts, clock, act_here, [](const LogLine&) {}, on_wanted};
  }
  engine::Verdict act(std::int64_t host, const engine::VerbRequested& asked) {
    if (hosts.holder(asked.job) != engine::Epoch{host})
      return Refused{Refused::Why::held_elsewhere};
    done.change([&](auto& all) { all.push_back(asked); });
    if (unsure_answers-- > 0) return Refused{Refused::Why::unsure};
    return engine::Accepted{asked.job};
  }

  tests::FakeHosts hosts;
  runtime::SystemClock clock;
  tests::Watched<VerbRelay::Verbs> done;
  tests::Watched<std::map<std::int64_t, std::vector<engine::JobId>>> wanted_of;
  std::atomic<int> unsure_answers{0};
  VerbRelay one{host(1)};
  VerbRelay two{host(2)};
};

TEST_CASE_METHOD(TwoRelays, "N7: two hosts forward to each other at once") {
  const VerbRelay::Verbs verbs{{.job = {2}}, {.job = {1}}};
  const VerbRelay::Verdicts wanted{engine::Accepted{{2}}, engine::Accepted{{1}}};

  auto other = std::async(std::launch::async, [&] { return two.act(verbs); });

  CHECK(one.act(verbs) == wanted);
  CHECK(other.get() == wanted);
}

TEST_CASE_METHOD(TwoRelays, "N7: a verb in doubt is forwarded again under one request id") {
  unsure_answers = 1;

  CHECK(one.act({{.job = {2}}}) == VerbRelay::Verdicts{engine::Accepted{{2}}});

  const VerbRelay::Verbs seen = done.copy();
  REQUIRE(seen.size() == 2);
  CHECK_FALSE(seen[0].verb.request_id.empty());
  CHECK(seen[0].verb.request_id == seen[1].verb.request_id);
}

TEST_CASE_METHOD(TwoRelays, "N7: a told verb reaches the holder and an expired one does not") {
  const ForwardedVerbs expired{1, clock.now().wall - std::chrono::seconds(1), {{.job = {2}}}};
  hosts.send({{{1}, {2}, encode_message(expired)}, {{1}, {2}, "not a message"}});

  one.tell({.job = {2}, .tenant = "shop"});

  REQUIRE(done.wait_until([](const auto& all) { return !all.empty(); }));
  CHECK(done.copy().front().tenant == "shop");
}

TEST_CASE_METHOD(TwoRelays, "U17: a request for jobs reaches the other host") {
  const std::vector<engine::JobId> jobs{{2}, {std::int64_t{1} << 60U}};

  hosts.send({{{1}, {2}, encode_message(engine::JobsWanted{jobs})}});

  REQUIRE(wanted_of.wait_until([](const auto& all) { return !all.empty(); }));
  CHECK((wanted_of.copy().at(2) == jobs));
}

TEST_CASE("N10 U17: the messages of a host of 1.4.0 are read and a cut one is refused") {
  using namespace std::string_view_literals;
  const std::string wanted = encode_message(engine::JobsWanted{{{5}, {6}}});

  // That release sends verdicts in version 1: no flags, the ticket 9, and no verdict.
  CHECK(std::get<ReturnedVerdicts>(decode_message("\x01\x00\x09\x00"sv)).ticket == 9);
  CHECK(wanted.front() == 4);
  CHECK_THROWS_AS(decode_message(wanted.substr(0, wanted.size() - 1)), engine::UnreadableRecord);
}

TEST_CASE("K5: a new start time survives its encoding") {
  const auto start = GENERATE(engine::NewStart{.run_at = engine::TimePoint(engine::Duration(7))},
                              engine::NewStart{.delay = engine::Duration(0)});
  const engine::Verb verb{.kind = engine::Verb::Kind::reschedule, .start = start};

  const auto asked = std::get<ForwardedVerbs>(
      decode_message(encode_message(ForwardedVerbs{9, {}, {{0, {5}, verb, "shop"}}})));

  CHECK((asked.verbs.at(0).verb.start == start));
}

TEST_CASE("verbs and verdicts survive their encoding") {
  const engine::Verb verb{
      engine::Verb::Kind::resolve,
      "step",
      "reason",
      "id",
      "actor",
      text::JsonText("[1]"),
      engine::Verb::Truth::undone,
      -7,
      {"hash"},
      true,
      std::make_shared<const engine::JobDefinition>(engine::JobDefinition{.name = "latest"})};
  const VerbRelay::Verdicts verdicts{engine::Accepted{{5}, false},
                                     Refused{Refused::Why::invalid, "why", {{"show_job", "5"}}}};

  const auto asked = std::get<ForwardedVerbs>(
      decode_message(encode_message(ForwardedVerbs{9, {}, {{0, {5}, verb, "shop"}}})));
  const std::string answer = encode_message(ReturnedVerdicts{9, verdicts});

  const auto fields = [](const engine::Verb& one) {
    return std::tie(one.kind, one.step, one.reason, one.request_id, one.actor, one.output,
                    one.truth, one.priority, one.content, one.latest, one.replacement->name);
  };
  CHECK((fields(asked.verbs.at(0).verb) == fields(verb)));
  CHECK(std::get<ReturnedVerdicts>(decode_message(answer)).verdicts == verdicts);
  CHECK_THROWS_AS(decode_message(answer.substr(0, answer.size() - 1)), engine::UnreadableRecord);
}

TEST_CASE("N7 J16: a forwarded resume has the plan of its own job") {
  engine::Origin origin{.job = {5}};
  origin.resumption.ensure().steps.push_back({.key_root = "old"});
  const auto plans = std::make_shared<engine::PreparedReruns>();
  (*plans)[{5}].resumed = origin;
  (*plans)[{6}].keeps_keys = true;
  const engine::Verb verb{.kind = engine::Verb::Kind::rerun, .prepared = plans};

  const auto asked = std::get<ForwardedVerbs>(decode_message(
      encode_message(ForwardedVerbs{9, {}, {{0, {5}, verb, "shop"}, {0, {6}, verb, "shop"}}})));

  CHECK((asked.verbs.at(0).verb.prepared->at({5}).resumed == plans->at({5}).resumed));
  CHECK(asked.verbs.at(1).verb.prepared->at({6}).keeps_keys);
}

}  // namespace
}  // namespace stepd::cluster
