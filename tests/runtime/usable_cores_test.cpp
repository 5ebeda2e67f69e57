#include "base/system/usable_cores.hpp"

#include <catch2/catch.hpp>
#include <fstream>
#include <string>

#include "tests/support/temporary_folder.hpp"

TEST_CASE("Q20: the CPU quota of a control group or of one above it bounds the cores") {
  const stepd::support::TemporaryFolder root;
  const auto write = [&](const std::string& file, const char* text) {
    std::filesystem::create_directories((root.path() / file).parent_path());
    std::ofstream(root.path() / file) << text;
  };
  const auto cores = [&] { return stepd::plugin::usable_cores(root.path()); };
  const std::size_t by_affinity = cores();
  write("proc/self/cgroup", "2:cpu,cpuacct:/docker/1\n0::/pod/stepd\n");
  write("sys/fs/cgroup/pod/stepd/cpu.max", "max 100000\n");
  write("sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "-1\n");
  write("sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us", "100000\n");
  CHECK(cores() == by_affinity);

  SECTION("version 2") { write("sys/fs/cgroup/pod/cpu.max", "50000 100000\n"); }
  SECTION("version 1") { write("sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "100000\n"); }

  CHECK(cores() == 1);
}
