#include <catch2/catch.hpp>

#include "tests/stepctl/canned/canned_daemon.hpp"
#include "tests/stepctl/child.hpp"

using namespace stepd::test;

TEST_CASE("X37: a backup that is whole counts for its maker though stepd does not hear of it") {
  const std::string backup = "abcba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
  const CannedReply to_confirmation = GENERATE(CannedReply{.hangs_up = true}, problem(507, "full"));
  CannedDaemon daemon([&](const CannedRequest& request) {
    return request.target.starts_with("/v1/backups/") ? to_confirmation : CannedReply{200, backup};
  });

  const ChildEnd end = stepctl(daemon.address(), {"backup", "-"});

  CHECK(end.code == 0);
  CHECK(end.out == backup);
  CHECK_THAT(end.err, Catch::Contains("will not know of it"));
}
