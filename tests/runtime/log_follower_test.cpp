#include <catch2/catch.hpp>

#include "tests/runtime/committer_fixture.hpp"

namespace stepd::runtime {
namespace {

/// A shared store whose every claim reads news of all kinds.
class NewsAtClaim final : public storage::SharedStore {
 public:
  std::atomic<int> failing_reads{0};  // of the news after a claim

  storage::Claim claim(engine::Epoch, engine::TimePoint, const engine::ClaimJobs&) override {
    news_ = {.settings_revision = 4, .mail = {{.job = {1}}}, .has_due_jobs = true};
    ++claims_;
    return {};
  }
  storage::News news(engine::Epoch, storage::NewsWanted) override {
    if (news_.settings_revision && failing_reads-- > 0) {
      throw storage::StoreError(storage::StoreError::Kind::away, "planted");
    }
    return std::exchange(news_, {});
  }
  [[nodiscard]] engine::Epoch fencing_token() const override { return {claims_}; }

  engine::Epoch acquire(engine::StoreName) override { return {}; }
  std::vector<engine::Era> eras() override { return {}; }
  engine::StoreName lineage() override { return {}; }
  storage::BatchResult commit(engine::Epoch, std::span<const engine::NewJob>,
                              std::span<const engine::Change>,
                              std::span<const engine::Posting>) override {
    return {};
  }
  void keep_pieces(engine::Epoch, std::span<const storage::Piece>, engine::TimePoint) override {}
  bool open_bundle(engine::Epoch, engine::EventNumber) override { return false; }
  std::optional<engine::EventNumber> last_bundled() override { return {}; }
  std::optional<engine::LoadedJob> load(engine::Epoch, engine::JobId) override { return {}; }
  void move_waits(engine::Epoch, engine::TimePoint, engine::Duration) override {}
  std::size_t offer(engine::Epoch, const std::set<std::string>&, engine::TimePoint,
                    std::size_t) override {
    return 0;
  }
  std::size_t expire(engine::Epoch, const storage::Expiry&, std::size_t) override { return 0; }
  bool tidy(storage::Lull) override { return false; }
  engine::JobId highest_id() override { return {}; }
  storage::Membership join(const storage::HostIdentity&, engine::StoreName) override { return {}; }
  void leave(engine::Epoch) override {}
  storage::SharedLoad load_shared(engine::Epoch, engine::JobId) override { return {}; }
  void confirm_settings(engine::Epoch, std::uint64_t) override {}
  void interrupt() override {}

 private:
  storage::News news_;
  std::int64_t claims_ = 0;
};

TEST_CASE("N7: settings come before a claim's jobs and mail after them even across an outage") {
  committing::Fixture at;
  NewsAtClaim store;
  store.failing_reads = GENERATE(0, 2);
  LogFollower log({store, at.kept, at.feed, at.inbox, at.clock, {}}, {1}, 0);
  Committer committer({store, at.runner, at.desk, at.feed, at.inbox, at.clock, &log}, at.settings,
                      {});
  engine::Turn turn;
  turn.requests.emplace_back(engine::ClaimJobs{.limit = 1});

  committer.post(std::move(turn));

  CHECK(at.outcome(0).woke);
  REQUIRE(at.events.size() == 3);
  CHECK(std::get<engine::SettingsChanged>(at.events[0]).revision == 4);
  CHECK(std::get<engine::JobsClaimed>(at.events[1]).fencing_token == engine::Epoch{1});
  CHECK(std::holds_alternative<engine::Mail>(at.events[2]));
  CHECK(tests::eventually([&] { return !committer.holding(); }));
}

}  // namespace
}  // namespace stepd::runtime
