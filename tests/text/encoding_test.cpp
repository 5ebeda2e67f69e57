#include <catch2/catch.hpp>

#include "base/encoding/base64.hpp"
#include "base/encoding/hexadecimal.hpp"
#include "base/encoding/unicode.hpp"

namespace stepd::text {
namespace {

TEST_CASE("base64 gives the vectors of RFC 4648 and reads them back") {
  const auto [bytes, digits] =
      GENERATE(table<std::string, std::string>({{"", ""},
                                                {"f", "Zg=="},
                                                {"fo", "Zm8="},
                                                {"foo", "Zm9v"},
                                                {"foob", "Zm9vYg=="},
                                                {"\xfb\xff\xfe", "+//+"}}));

  CHECK(base64(bytes) == digits);
  CHECK(from_base64(digits, Base64Padding::required) == bytes);
}

TEST_CASE("the caller chooses which padding of base64 is accepted") {
  CHECK_FALSE(from_base64("Zg", Base64Padding::required));
  CHECK(from_base64("Zg", Base64Padding::optional) == "f");
  for (const char* odd : {"Zm9v=", "Zm9v====", "Zm9vY"}) {
    CHECK_FALSE(from_base64(odd, Base64Padding::optional));
    CHECK(from_base64(odd, Base64Padding::ignored) == "foo");
  }
}

TEST_CASE("base64 has only its own digits and line breaks where they are asked for") {
  for (const char* bad : {"Zm=v", "Zm-_", "Zm9 ", "Zm9\xff", "Zm\r\n9v"}) {
    CHECK_FALSE(from_base64(bad, Base64Padding::ignored));
  }
  CHECK(from_base64_lines("Zm\r\n9v\n", Base64Padding::required) == "foo");
}

TEST_CASE("hexadecimal digits are written in lower case and read in pairs of either case") {
  CHECK(hexadecimal("\x01\xfe") == "01fe");
  CHECK(from_hexadecimal("01Fe") == "\x01\xfe");
  CHECK_FALSE(from_hexadecimal("01f"));
  CHECK_FALSE(from_hexadecimal("0g"));
}

TEST_CASE("a text is cut between characters") {
  CHECK(whole_characters("a€b", 3) == "a");
  CHECK(whole_characters("a€b", 4) == "a€");
  CHECK(whole_characters("a€b", 9) == "a€b");
}

}  // namespace
}  // namespace stepd::text
