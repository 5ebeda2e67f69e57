#include <catch2/catch.hpp>

#include "tests/runtime/committer_fixture.hpp"

namespace stepd::runtime::committing {
namespace {

TEST_CASE(
    "M1 D4: who publishes to a crowd is told that it is recorded whatever the disk does then") {
  Fixture at;
  const auto kind = GENERATE(StoreError::Kind::full, StoreError::Kind::fenced);
  at.store.plant(GENERATE(2U, 3U, 4U), GENERATE(Fault::fails, Fault::kept_but_unknown), kind);
  const auto ticket = at.desk.open(Question::event, 1);
  engine::Turn turn{.batch = 1};
  turn.postings.emplace_back(storage::testing::to_crowd());
  turn.effects.push_back({.action = engine::AnswerEvent{ticket.first, 0, {}}});
  turn.requests.emplace_back(engine::LoadJob{id_of(storage::testing::crowd)});

  at.committer().post(std::move(turn));

  const auto answer = std::get<EventAnswer>(ticket.wait->wait().at(0));
  CHECK(std::get<MessageAccepted>(answer).letters == storage::testing::crowd);
  if (kind == StoreError::Kind::fenced) return;
  REQUIRE(at.troubles.wait_until([](const auto& all) { return all.size() == 2; }));
  at.wait_for_crowd();
  CHECK(at.outcome(0).woke);
  CHECK_FALSE(std::get<engine::JobLoaded>(at.events.at(0)).job);  // it has not waited for them
}

TEST_CASE("M1: the bundles that a host has left are opened by the next one unasked") {
  Fixture at;
  const std::vector<engine::Posting> postings{storage::testing::to_crowd()};
  at.settings.bundled = at.kept.commit(at.settings.epoch, {}, {}, postings).bundled;
  at.settings.epoch = at.kept.acquire();

  at.committer();

  at.wait_for_crowd();
  CHECK_FALSE(at.kept.last_bundled());
}

TEST_CASE("M1 D4: bundles that find no room hold up nothing and are opened once there is") {
  Fixture at;
  at.store.leave_room_for_bundles(false);
  engine::SentMessage later = storage::testing::to_crowd();
  later.id = "later";
  for (auto& to : later.deliveries) to.job.value().id.value += 1;
  for (const engine::SentMessage& message : {storage::testing::to_crowd(), later}) {
    engine::Turn turn{.batch = at.outcomes.size() + 1};
    turn.postings.emplace_back(message);
    const engine::BatchId batch = turn.batch;
    at.committer().post(std::move(turn));
    static_cast<void>(at.outcome(batch));
  }
  REQUIRE(at.troubles.wait_until([](const auto& all) { return all.size() == 1; }));

  const auto ticket = at.desk.open(Question::submit, 1);
  at.committer().post(submitting(3, ticket.first, {5000}));

  CHECK(std::holds_alternative<JobAccepted>(at.answers(ticket).at(0)));
  CHECK_FALSE(at.committer().trouble().empty());
  if (GENERATE(false, true)) {
    at.committer().stop();
    CHECK(at.kept.last_bundled());
    return;
  }
  at.store.leave_room_for_bundles(true);
  while (at.kept.last_bundled()) at.take_mail();
  CHECK(at.kept.letters("default", "later", 1000).size() == storage::testing::crowd);
  CHECK(at.troubles.wait_until([](const auto& all) { return all.size() == 2; }));
}

}  // namespace
}  // namespace stepd::runtime::committing
