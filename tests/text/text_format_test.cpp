#include "base/schema/text_format.hpp"

#include <catch2/catch.hpp>

TEST_CASE("an exact duration may have a sign or a fraction or nanoseconds") {
  for (const char* text : {"200ms", "-40ms", "5ns", "0.000020833333333333333s"}) {
    CAPTURE(text);
    CHECK(stepd::text::unmet_format("stepd-exact-duration", text).empty());
  }
  for (const char* text : {"ns", "1.5", "1.s", ".5s", "5s.5", "--5s", "9999999d"}) {
    CAPTURE(text);
    CHECK_FALSE(stepd::text::unmet_format("stepd-exact-duration", text).empty());
  }
}
