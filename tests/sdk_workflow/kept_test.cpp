// A function that waits on a thread of its own between its turns.
#include <atomic>
#include <mutex>

#include "tests/sdk_workflow/shop.hpp"

namespace workflow_test {
namespace {

using stepd::detail::KeptFunctions;

/// Gives a function the turns of a host that asks to keep it, and never sends a history.
struct KeptTurns : Shop {
  ~KeptTurns() { KeptFunctions::of_plugin().evict_all(); }

  stepd::testing::Ending take(const std::string& fields, std::size_t operations) {
    stepd::testing::Rehearsal call(plugin, "shop.order");
    call.record.turn = R"({"keep": true, "instance": "ada.lovelace@example.com", "operations": )" +
                       std::to_string(operations) + fields + '}';
    return call.execute(stepd::Nothing{});
  }
  static std::string cache_of(const stepd::testing::Ending& ending) {
    return R"(, "cache": ")" + stepd::detail::TakenTurn{ending, {}}.answer().cache + '"';
  }
  stepd::testing::Ending begin(Body body) {
    current_body() = std::move(body);
    return take("", 0);
  }
  /// Ends the last of so many operations.
  stepd::testing::Ending go_on(const stepd::testing::Ending& last, std::size_t operations) {
    return take(cache_of(last) + R"(, "results": [{"state": "succeeded", "operation": )" +
                    std::to_string(operations - 1) + "}]",
                operations);
  }

  /// Returns a function that sleeps twice, and counts its starts and ends.
  Body counted() {
    return [this](Flow& flow) {
      ++starts;
      const std::string_view job = flow.job_id();
      const std::string_view instance = flow.instance();
      const std::shared_ptr<void> local(nullptr, [&](void*) {
        flow.info("this needs no call");
        ends += flow.job_id() == job ? 1 : 0;
      });
      flow.sleep(1s);
      flow.sleep(1s);
      return job == flow.job_id() && instance.data() == flow.instance().data();
    };
  }

  std::atomic<int> starts = 0;
  std::atomic<int> ends = 0;
  const std::string needs_history = R"({"history":true})";
};

TEST_CASE_METHOD(KeptTurns, "H2: a kept function goes on where it waits") {
  const auto second = go_on(begin(counted()), 1);
  const int ends_before = ends;
  const auto last = go_on(second, 2);

  CHECK(last.output == "true");
  CHECK(starts == 1);
  CHECK(ends_before == 0);
  CHECK(ends == 1);
}

TEST_CASE_METHOD(KeptTurns, "H2: a turn whose answer was not recorded needs the history") {
  const auto first = begin(counted());
  static_cast<void>(go_on(first, 1));

  CHECK(go_on(first, 1).workflow_answer == needs_history);
}

TEST_CASE_METHOD(KeptTurns, "H17: a cancel unwinds a kept function before its replay") {
  const auto first = begin(counted());

  const auto cancelled = take(cache_of(first) + R"(, "cancel": {"operations": 1})", 1);

  CHECK(cancelled.workflow_answer == needs_history);
  CHECK(ends == 1);
}

TEST_CASE_METHOD(KeptTurns, "H2: a kept function is evicted by itself and frees its lock") {
  std::mutex mutex;
  const auto first = begin([&](Flow& flow) {
    const std::scoped_lock lock(mutex);
    flow.sleep(1s);
    return nullptr;
  });

  const std::scoped_lock lock(mutex);

  CHECK(go_on(first, 1).workflow_answer == needs_history);
}

TEST_CASE_METHOD(KeptTurns, "H2: beyond 256 kept functions the others are replayed") {
  static_cast<void>(begin(counted()));
  stepd::testing::Ending last;

  // An eviction may free a place meanwhile.
  while (last.workflow_answer.empty() || last.workflow_answer.contains("cache")) last = take("", 0);

  CHECK(last.outcome == Outcome::suspended);
  CHECK(starts > 256);
  CHECK(starts - ends <= 256);
}

TEST_CASE_METHOD(Shop, "the kit fails a function that answers otherwise when it is kept") {
  thread_local int discount = 0;
  discount = 5;
  const Body body = [](Flow& flow) {
    flow.sleep(1s);
    return discount;
  };

  CHECK_THROWS_WITH(run(body), Contains("when it is kept: succeeded"));
}

}  // namespace
}  // namespace workflow_test
