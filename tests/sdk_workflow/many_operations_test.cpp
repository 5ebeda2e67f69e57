// Functions with more than 1,000 operations, and the cancelling of an operation.
#include "tests/sdk_workflow/shop.hpp"

namespace workflow_test {
namespace {

using Timers = std::vector<stepd::Operation<void>>;

Timers timers(Flow& flow, std::size_t count, std::chrono::milliseconds duration) {
  Timers started;
  started.reserve(count);
  while (started.size() < count) started.push_back(flow.start_sleep(duration));
  return started;
}

TEST_CASE_METHOD(Shop, "1,000 operations are open, and the others start as results arrive") {
  const Body body = [](Flow& flow) { return flow.all(timers(flow, 1003, 1h)).size(); };

  const json::value answer = first_answer(body);
  const WorkflowRun whole = run(body);

  CHECK(answer.at("start").as_array().size() == 1000);
  CHECK(answer.at("operations") == 1003);
  CHECK(whole.ending.output == "1003");
  CHECK(whole.elapsed == 2h);
}

TEST_CASE_METHOD(Shop, "a queued operation that is discarded never starts") {
  const json::value answer = first_answer(
      [](Flow& flow) {
        const Timers all = timers(flow, 1003, 1h);
        all[1000].cancel();
        all[0].get();
        all[1001].cancel();
        return flow.all(all[1002]), nullptr;
      },
      R"({"results": [{"operation": 0, "state": "succeeded"}]})");

  const json::array& started = answer.at("start").as_array();
  CHECK(started.size() == 1001);
  CHECK(started.back().at("name") == "wait.sleep#1002");
  CHECK(answer.at("discard") == json::array{1000});
}

TEST_CASE_METHOD(Shop, "a cancelled operation is undone while the function goes on") {
  kit.takes("shop.reserve", 1h);
  const auto body = [](bool cancels) -> Body {
    return [cancels](Flow& flow) {
      const auto slow = flow.start<Reserve>({.id = "slow"});
      const auto timer = flow.start_sleep(1min);
      timer.get();
      const json::array answers{timer.cancel(), cancels && slow.cancel(), cancels && slow.cancel()};
      flow.sleep(2h);
      return answers;
    };
  };

  const WorkflowRun cancelled = run(body(true));

  CHECK(cancelled.ending.output == "[false,true,false]");
  CHECK(states_of(cancelled) == Names{"cancelled", "succeeded", "succeeded"});
  CHECK(stock.empty());
  CHECK(cancelled.warnings.empty());
  CHECK_THROWS_WITH(replay(cancelled.history, body(false)), Contains("discards shop.reserve#1"));
  CHECK_THROWS_WITH(replay(run(body(false)).history, body(true)),
                    Contains("cancels shop.reserve#1, which the history does not"));
}

}  // namespace
}  // namespace workflow_test
