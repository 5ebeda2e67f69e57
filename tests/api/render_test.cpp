#include "host/features/jobs/render.hpp"

#include <catch2/catch.hpp>

namespace stepd::http {
namespace {

TEST_CASE("a module is named by 16 hexadecimal digits") {
  CHECK(to_text(engine::ModuleHash{0xABC}) == "0000000000000abc");
}

}  // namespace
}  // namespace stepd::http
