#include "host/daemon/start_check.hpp"

#include <sys/inotify.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <array>
#include <catch2/catch.hpp>
#include <cerrno>
#include <fstream>

#include "base/http/listener.hpp"
#include "storage/sqlite/sqlite_store.hpp"
#include "tests/support/temporary_folder.hpp"

namespace stepd::daemon {
namespace {

namespace fs = std::filesystem;
using Catch::Contains;

/// A state folder that is not there yet, and what would keep a daemon from it.
struct Place {
  support::TemporaryFolder root{};
  fs::path state = root.path() / "made/later";
  std::vector<std::string> listen{"unix:" + (state / "stepd.sock").string()};

  [[nodiscard]] std::string obstacle() const {
    Config config;
    config.state_dir = state;
    config.listen = listen;
    std::string all;
    for (const auto& problem : obstacles(config)) {
      // The program that plugins run in lies beside the daemon, not beside this test.
      if (problem.place != "stepd") all += to_text(problem) + "\n";
    }
    return all;
  }
  void write(const fs::path& file) const {
    fs::create_directories(file.parent_path());
    std::ofstream(file) << std::string(4096, 'x');
  }
};

TEST_CASE("a place where nothing is yet is no obstacle and nothing is made there") {
  const Place place;

  CHECK(place.obstacle().empty());
  CHECK(fs::is_empty(place.root.path()));
}

TEST_CASE("a file in the place of the state folder is an obstacle") {
  const Place place;
  place.write(place.state);

  CHECK_THAT(place.obstacle(), Contains(place.state.string()) && Contains("Not a directory"));
}

TEST_CASE("a database of another program is an obstacle") {
  const Place place;
  place.write(place.state / "stepd.db");

  CHECK_THAT(place.obstacle(), Contains((place.state / "stepd.db").string()));
}

TEST_CASE("what is no socket has an address no daemon can listen on") {
  Place place;
  place.listen = {"unix:" + (place.root.path() / "file").string()};
  place.write(place.root.path() / "file");

  CHECK_THAT(place.obstacle(), Contains("is there and is no socket"));
}

TEST_CASE("a look at what is in the way leaves the lock to a stepd that starts meanwhile") {
  const Place place;
  { const storage::SqliteStore before(place.state); }
  const int watch = ::inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
  REQUIRE(::inotify_add_watch(watch, (place.state / "stepd.lock").c_str(), IN_OPEN) >= 0);

  CHECK(place.obstacle().empty());

  std::array<char, 4096> opened{};
  CHECK(::read(watch, opened.data(), opened.size()) < 0);
  CHECK(errno == EAGAIN);
  ::close(watch);
}

TEST_CASE("an address where another process listens is an obstacle unless stepd runs here") {
  Place place;
  const http::Listener other({.path = {}, .host = "127.0.0.1", .port = 0});
  place.listen = {other.text()};
  CHECK_THAT(place.obstacle(), Contains("in use"));

  const storage::SqliteStore running(place.state);
  CHECK(place.obstacle().empty());
}

}  // namespace
}  // namespace stepd::daemon
