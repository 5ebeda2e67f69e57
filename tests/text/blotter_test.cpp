#include "base/text/blotter.hpp"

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

TEST_CASE("X35: a secret is blotted out however a URL or a form encodes it") {
  Blotter blotter;
  blotter.add("/a+b c%25ü=");

  for (const std::string form :
       {"%2Fa%2Bb%20c%2525%C3%BC%3D", "%2fa%2bb+c%2525%c3%bc%3d",
        "\\/a+b%20c%25%C3%BC=", "%252Fa%252Bb%2Bc%252525%25C3%25BC%253D"}) {
    CHECK(blotter.blotted("%?key=" + form + "&b=%2") == "%?key=[secret]&b=%2");
  }
  CHECK(blotter.blotted("%2Fa%2Bb%20c%2525%C3%BC%3E") == "%2Fa%2Bb%20c%2525%C3%BC%3E");
}

}  // namespace
}  // namespace stepd::text
