// The kits' side of a step's files, submits and current call, and of a function's first job.
#include <filesystem>
#include <fstream>

#include "tests/sdk_workflow/shop.hpp"

namespace workflow_test {
namespace {

void write_label(stepd::Context& call, const Item& item) {
  std::ofstream(stepd::current_call()->files() + "/" + item.id) << "label";
  call.submit<ship>(item, {{"delay", "1h"}});
  if (call.attempt() == 1) throw stepd::Retry{"busy", "the printer is busy"};
}

bool has_label(stepd::Context& call, const Item& item) {
  return std::filesystem::exists(call.files() + "/" + item.id);
}

std::string dispatch(Flow& flow, const Item& item) {
  flow.run<write_label>(item);
  return flow.run<has_label>(item) ? std::string(flow.first_job_id()) : "";
}

TEST_CASE("the steps of a test share a temporary folder and only a success submits") {
  stepd::Plugin plugin("shop", "1");
  plugin.step<ship>("shop.ship");
  plugin.step<write_label>("shop.write_label");
  plugin.step<has_label>("shop.has_label");
  plugin.workflow<dispatch>("shop.dispatch");
  std::filesystem::path folder;
  {
    WorkflowRehearsal kit(plugin, "shop.dispatch");
    kit.surroundings.first_job_id = "job-0";

    const WorkflowRun run = kit.run(Item{"book"});

    folder = kit.surroundings.files.path();
    CHECK(std::filesystem::exists(folder / "book"));
    CHECK(run.ending.output == R"("job-0")");
    REQUIRE(run.submitted.size() == 1);
    CHECK(run.submitted[0] == json::parse(R"({"delay": "1h", "name": "shop.ship", "steps":
        [{"id": "task", "step": "shop.ship", "args": {"id": "book"}}]})"));
  }
  CHECK(!std::filesystem::exists(folder));
  CHECK(stepd::current_call() == nullptr);
}

}  // namespace
}  // namespace workflow_test
