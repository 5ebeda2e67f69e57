// The C++ test kit applies stepd's attempts and size limits.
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
  Program() {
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

TEST_CASE("A15: the kit gives a saga step 20 attempts") {
  const auto pay = [](Flow& flow) { return flow.run("shop.down", json::object{}); };
  Program program;

  CHECK_THAT(program.run(pay).ending.message, Contains("attempt 20"));
  CHECK(stepd::testing::Rehearsal(program.plugin, "shop.down").run(stepd::Nothing{}).message ==
        "attempt 20");
}

TEST_CASE("A15: the kit refuses what is too large for stepd") {
  const auto sends = [](Flow& flow) {
    flow.run<ship>({.id = std::string(2000, 'x')});
    return json::value();
  };
  const auto gets = [](Flow& flow) { return json::value(flow.run<text_of_size>({2000}).size()); };
  const auto returns = [](Flow&) { return json::value(std::string(2000, 'x')); };
  stepd::testing::Surroundings small;
  small.args_bytes_max = small.text_max = 1000;
  Program program;

  CHECK(program.run(sends).ending.outcome == Outcome::succeeded);
  CHECK_THROWS_WITH(program.run(sends, small),
                    Contains("shop.ship#1 have 2009 bytes, but stepd's args_bytes_max is 1000") &&
                        Contains("job.files"));
  CHECK_THROWS_WITH(program.run(gets, small), Contains("shop.text has 2002 bytes"));
  CHECK_THROWS_WITH(program.run(returns, small), Contains("output_bytes_max is 1000"));
  stepd::testing::Rehearsal step(program.plugin, "shop.text");
  CHECK(step.surroundings.text_max == 64U << 20U);
  step.surroundings.text_max = 1U << 20U;
  CHECK_THROWS_WITH(step.run(Size{1 << 20}), Contains("output_bytes_max is 1048576"));
}

TEST_CASE("A15: a plugin may state defaults and is described the same without them") {
  Program stated;
  stated.plugin.defaults("1.4");
  Program silent;

  for (Program* program : {&stated, &silent}) {
    CHECK(program->plugin.abi().abi_minor_needed == STEPD_ABI_MINOR);
    CHECK(stepd::text_of(program->plugin.abi().steps[0]->defaults) == "1.4");
    CHECK(stepd::testing::Rehearsal(program->plugin, "shop.down").surroundings.attempts_max == 20);
  }
  CHECK_THROWS_WITH(stated.plugin.defaults("1.5"), Contains("remove the call"));
}

}  // namespace workflow_test
