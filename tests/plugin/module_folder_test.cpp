#include "host/executors/plugin_loader/module_folder.hpp"

#include <catch2/catch.hpp>

#include "tests/support/temporary_folder.hpp"

using namespace stepd;
using namespace stepd::plugin;

TEST_CASE("a file is written anew only where it is to hold something else") {
  const support::TemporaryFolder folder;
  const auto file = folder.path() / "record.json";
  const auto before = folder.path() / "before";
  write_whole(file, "one");
  std::filesystem::create_hard_link(file, before);

  write_whole(file, "one");
  CHECK(std::filesystem::equivalent(file, before));

  write_whole(file, "two");
  CHECK_FALSE(std::filesystem::equivalent(file, before));
  CHECK(bytes_in(file) == "two");
  CHECK(bytes_in(before) == "one");
}
