// The C++ test kit under a plugin's `defaults`.
#include <catch2/catch.hpp>
#include <string>

#include "tests/sdk_workflow/shop.hpp"

namespace workflow_test {
namespace {

struct Size {
  int bytes = 0;
};
BOOST_DESCRIBE_STRUCT(Size, (), (bytes))

struct Down : stepd::SagaStep<stepd::Nothing> {
  static void execute(stepd::Context& call, const stepd::Nothing&) {
    throw stepd::Retry{"down", "attempt " + std::to_string(call.attempt())};
  }
  static void compensate(stepd::Context&, const stepd::Nothing&,
                         const std::optional<stepd::Nothing>&) {}
};

std::string text_of_size(stepd::Context&, const Size& size) {
  return std::string(static_cast<std::size_t>(size.bytes), 'x');
}

struct Program {
  explicit Program(bool states_defaults) {
    if (states_defaults) plugin.defaults("1.4");
    plugin.saga<Down>("shop.down");
    plugin.step<ship>("shop.ship");
    plugin.step<text_of_size>("shop.text");
    plugin.workflow<order>("shop.order");
  }

  WorkflowRun run(Body body, const stepd::testing::Surroundings& surroundings = {}) {
    current_body() = std::move(body);
    WorkflowRehearsal kit(plugin, "shop.order");
    kit.surroundings = surroundings;
    return kit.run();
  }

  stepd::Plugin plugin{"shop", "1"};
};

}  // namespace

TEST_CASE("A15: the kit gives a saga step 20 attempts if its plugin states defaults") {
  const auto pay = [](Flow& flow) { return flow.run("shop.down", json::object{}); };
  Program today(true);

  CHECK_THAT(Program(false).run(pay).ending.message, Contains("attempt 5"));
  CHECK_THAT(today.run(pay).ending.message, Contains("attempt 20"));
  CHECK(stepd::testing::Rehearsal(today.plugin, "shop.down").run(stepd::Nothing{}).message ==
        "attempt 20");
  CHECK(today.plugin.abi().abi_minor_needed == 7);
  CHECK_THROWS_WITH(today.plugin.defaults("1.5"), Contains(R"(use "1.4")"));
}

TEST_CASE("A15: the kit refuses what is too large for stepd if the plugin states defaults") {
  const auto sends = [](Flow& flow) {
    flow.run<ship>({.id = std::string(2000, 'x')});
    return json::value();
  };
  const auto gets = [](Flow& flow) { return json::value(flow.run<text_of_size>({2000}).size()); };
  const auto returns = [](Flow&) { return json::value(std::string(2000, 'x')); };
  stepd::testing::Surroundings small;
  small.args_bytes_max = small.text_max = 1000;
  Program today(true);

  CHECK(Program(false).run(sends, small).ending.outcome == Outcome::succeeded);
  CHECK(today.run(sends).ending.outcome == Outcome::succeeded);
  CHECK_THROWS_WITH(today.run(sends, small),
                    Contains("shop.ship#1 have 2009 bytes, but stepd's args_bytes_max is 1000") &&
                        Contains("job.files"));
  CHECK_THROWS_WITH(today.run(gets, small), Contains("shop.text has 2002 bytes"));
  CHECK_THROWS_WITH(today.run(returns, small), Contains("output_bytes_max is 1000"));
  CHECK_THROWS_WITH(stepd::testing::Rehearsal(today.plugin, "shop.text").run(Size{1 << 20}),
                    Contains("output_bytes_max is 1048576"));
}

}  // namespace workflow_test
