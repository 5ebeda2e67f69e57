#include "host/text/blotter.hpp"

#include <catch2/catch.hpp>

namespace stepd::text {
namespace {

TEST_CASE("X35: a secret is blotted out however JSON writes it and all else stays as it is") {
  Blotter blotter;
  for (const char* secret :
       {"open/\"sesame", "12345678", "12345678 and more", "short", "first line\nsecond line"}) {
    blotter.add(secret);
  }

  CHECK(blotter.blotted(R"(open/"sesame open/\"sesame short)") == "[secret] [secret] short");
  CHECK(blotter.blotted("12345678 and more, second line") == "[secret], [secret]");
  CHECK(blotter.blotted(JsonText(R"({"\u006fpen\/\"sesame": [-12345678.5, 1.50, "\u00e4", null]})"))
            .view() == R"({"[secret]": ["-[secret].5", 1.50, "\u00e4", null]})");
}

}  // namespace
}  // namespace stepd::text
