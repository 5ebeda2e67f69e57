#include "host/executors/plugin_process/plugin_program.hpp"

#include <catch2/catch.hpp>
#include <fstream>

#include "host/executors/plugin_process/process_containment.hpp"
#include "tests/support/temporary_folder.hpp"

using namespace stepd;
using namespace stepd::contained;
using Catch::Contains;

namespace {

ProcessSettings runs(const std::filesystem::path& program) {
  return {.command = {program.string()},
          .host_version = "0.1.0",
          .limits = {},
          .log = [](std::string_view, std::int32_t, std::string_view) {}};
}

}  // namespace

TEST_CASE("a host goes on with the program that was installed when it began") {
  const support::TemporaryFolder folder;
  const auto program = folder.path() / "stepd-plugin";
  std::filesystem::copy_file(STEPD_TEST_PROCESS, program);
  ProcessContainment containment(runs(program));

  std::filesystem::remove(program);
  std::ofstream(program) << "another version\n";

  const auto opened =
      containment.open(std::string(STEPD_TEST_MODULES) + "/good.so", "test", {}, {});
  CHECK(std::holds_alternative<plugin::ContainedPlugin>(opened));
}

TEST_CASE("a host without the program that plugins run in names it") {
  CHECK_THROWS_WITH(ProcessContainment(runs("/nowhere/stepd-plugin")),
                    Contains("/nowhere/stepd-plugin") && Contains("install stepd again"));
}
