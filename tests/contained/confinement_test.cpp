#include "host/executors/plugin_process/confinement.hpp"

#include <fcntl.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <catch2/catch.hpp>
#include <fstream>

#include "tests/contained/hosted.hpp"
#include "tests/support/child_process.hpp"
#include "tests/support/temporary_folder.hpp"

using namespace stepd;
using namespace stepd::contained;
using namespace stepd::contained::testing;
using Catch::Contains;
using plugin::Fence;

namespace {

constexpr auto refused = "\"Permission denied\"";

std::string json_of(const std::filesystem::path& path) { return "\"" + path.string() + "\""; }

/// What becomes of opening the module behind this fence; empty: all is well.
std::string refusal_of(const Fence& fence) {
  ProcessContainment containment({.command = {STEPD_TEST_PROCESS},
                                  .process = {.fence = fence},
                                  .limits = {},
                                  .log = [](std::string_view, std::int32_t, std::string_view) {}});
  const auto opened = containment.open(STEPD_TEST_TROUBLE, "test.trouble", {}, {});
  const auto* bad = std::get_if<plugin::BadDescription>(&opened);
  return bad ? bad->fact + "; " + bad->cure : "";
}

/// The exit status of a process that does this behind the fence, as on a kernel with this Landlock.
template <class Work>
int behind(const Fence& fence, int landlock, Work work) {
  const pid_t child = ::fork();
  if (child == 0) {
    ::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    ::_exit(step_behind(fence, landlock) ? 100 : work());
  }
  int status = 0;
  ::waitpid(child, &status, 0);
  return WEXITSTATUS(status);
}

}  // namespace

TEST_CASE("a plugin that is kept from the network opens no socket and is called as ever") {
  CHECK(Hosted().call("steady.socket").output.view() == "\"done\"");

  Hosted hosted({.limits = {.fence = {.network = false}}});

  CHECK(hosted.call("steady.socket").output.view() == refused);
  const std::string large = "\"" + std::string(100'000, 'x') + "\"";
  CHECK(hosted.call("steady.echo", large).output.view() == large);
  CHECK_FALSE(hosted.opened().fence.network);
}

TEST_CASE("a plugin writes where it may and to a folder of its own alone") {
  const support::TemporaryFolder folder;
  const auto ledgers = folder.path() / "ledgers";
  const auto elsewhere = folder.path() / "elsewhere";
  std::filesystem::create_directory(ledgers);
  std::ofstream(elsewhere) << "kept";
  const Fence fence{.writes = {{ledgers.string()}}};
  if (landlock_version() == 0) {
    CHECK_THAT(refusal_of(fence), Contains("this kernel cannot see to that; start a Linux"));
    return;
  }

  Hosted hosted({.limits = {.fence = fence}, .scratch = folder.path() / "scratch"});

  CHECK(hosted.call("steady.write", json_of(ledgers / "north")).output.view() == "\"done\"");
  CHECK(hosted.call("steady.write", "\"temporary\"").output.view() == "\"done\"");
  CHECK(std::filesystem::exists(folder.path() / "scratch" / "test.trouble" / "file"));
  CHECK(hosted.call("steady.write", json_of(elsewhere)).output.view() == refused);
  const std::string large = json_of(std::string(100'000, 'x'));
  CHECK(hosted.call("steady.echo", large).output.view() == large);
  CHECK(std::filesystem::file_size(elsewhere) == 4);
  CHECK(hosted.opened().fence.writes->size() == 2);

  const ProcessContainment next(
      {.command = {STEPD_TEST_PROCESS}, .scratch = folder.path() / "scratch"});
  CHECK_FALSE(std::filesystem::exists(folder.path() / "scratch"));
}

TEST_CASE("a plugin whose fence cannot be put up is not run and says why") {
  if (landlock_version() != 0) {
    CHECK_THAT(refusal_of({.writes = {{"/no/such/folder"}}}),
               Contains("may write to /no/such/folder, and cannot: No such file") &&
                   Contains("see to that folder"));
  }
  const auto fault = fault_of({.writes = {{"/"}}}, 0);
  REQUIRE(fault);
  CHECK_THAT(fault->fact, Contains("this kernel cannot see to that"));
}

TEST_CASE("a folder that is read-only with all below it is refused as one to write to") {
  if (landlock_version() == 0) return;
  constexpr int cannot_mount = 77;
  const support::TemporaryFolder folder;
  const std::string place = folder.path();
  const std::string below = folder.path() / "below";
  const Fence fence{.writes = {{place}}};
  support::ChildProcess child([&] {
    const bool apart =
        ::unshare(::geteuid() == 0 ? CLONE_NEWNS : CLONE_NEWNS | CLONE_NEWUSER) == 0 &&
        ::mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) == 0 &&
        ::mount("tmpfs", place.c_str(), "tmpfs", 0, nullptr) == 0;
    if (!apart) return cannot_mount;
    std::filesystem::create_directory(below);
    if (::mount(nullptr, place.c_str(), nullptr, MS_REMOUNT | MS_RDONLY, nullptr) != 0)
      return cannot_mount;
    const auto refused = step_behind(fence, landlock_version());
    if (!refused || refused->fact.find("Read-only file system") == std::string::npos) return 1;
    if (::mount("tmpfs", below.c_str(), "tmpfs", 0, nullptr) != 0) return cannot_mount;
    ::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    return step_behind(fence, landlock_version()) ? 2 : 0;
  });

  const int result = child.wait();

  if (result == cannot_mount) {
    WARN("nothing can be mounted here");
  } else {
    CHECK(result == 0);
  }
}

TEST_CASE("a file that may not be written to is not cut short either on any kernel") {
  const int newest = landlock_version();
  if (newest == 0) return;
  const support::TemporaryFolder folder;
  const std::string file = folder.path() / "file";
  std::ofstream(file) << "kept";

  for (int landlock = 1; landlock <= newest; ++landlock) {
    CAPTURE(landlock);
    CHECK(behind({.writes = {{"/dev/null"}}}, landlock, [&file] {
            const bool cut = ::truncate(file.c_str(), 0) == 0;
            const bool opened = ::open(file.c_str(), O_RDONLY | O_TRUNC) >= 0 ||
                                ::open(file.c_str(), O_ACCMODE | O_TRUNC) >= 0;
            const bool read = ::open(file.c_str(), O_RDONLY) >= 0;
            return cut || opened || !read ? 1 : 0;
          }) == 0);
  }

  CHECK(std::filesystem::file_size(file) == 4);
}
