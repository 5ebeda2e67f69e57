#include "host/config/log.hpp"

#include <catch2/catch.hpp>

namespace stepd::daemon {
namespace {

TEST_CASE("what a plugin says stays on the line of the log that it is said on") {
  CHECK(log::quoted("done\n2026-01-01 error forged") == R"("done\n2026-01-01 error forged")");
  CHECK(log::on_one_line("{\"n\":\r\n1,\"text\":\"a\\nb\"}") == R"({"n":  1,"text":"a\nb"})");
}

TEST_CASE("a line becomes JSON with a member for each field whatever its texts hold") {
  CHECK(log::as_members("ended") == R"("event":"ended")");
  CHECK(log::as_members(R"(step says job=01-a call=2 text="a \" level=error" )"
                        R"(fields={"a b": [1]} version=1.10 id=)") ==
        R"("event":"step says","job":"01-a","call":2,"text":"a \" level=error",)"
        R"("fields":{"a b": [1]},)"
        R"("version":"1.10","id":"")");
  CHECK(log::as_members("cut n=007 text=\"\xff") == R"("event":"cut","n":"007","text":"\"�")");
}

}  // namespace
}  // namespace stepd::daemon
