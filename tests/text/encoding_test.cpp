#include <catch2/catch.hpp>

#include "base/encoding/base64.hpp"
#include "base/encoding/hexadecimal.hpp"
#include "base/encoding/unicode.hpp"
#include "base/encoding/url.hpp"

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

TEST_CASE("percent-encoding keeps the unreserved characters or all that are not named") {
  CHECK(percent_encoded("a-._~ /é%") == "a-._~%20%2F%C3%A9%25");
  CHECK(percent_encoded("a. /é%", ".") == "a%2E%20/%C3%A9%");
}

TEST_CASE("percent-decoding passes on what should have been encoded except a percent sign") {
  CHECK(percent_decoded("a[0]|é+%2f%2541") == "a[0]|é+/%41");
  for (const char* stray : {"%", "%4", "%4g", "%-1"}) {
    CHECK_FALSE(percent_decoded(stray));
    CHECK(percent_decoded_leniently(stray) == stray);
  }
}

TEST_CASE("a server's address may have unencoded characters in its password") {
  const UrlParts parts = split_url("mysql://me:p@s#[@[::1]:3307/a/b?socket=/run/s&x");

  CHECK(parts.scheme == "mysql");
  CHECK(parts.user_info == "me:p@s#[");
  CHECK(parts.host == "::1");
  CHECK(parts.port == 3307);
  CHECK(parts.path == "a/b");
  CHECK(parts.options == decltype(parts.options){{"socket", "/run/s"}, {"x", ""}});
}

TEST_CASE("a query's field without an equals sign differs from one with an empty value") {
  std::string_view query = "a=b=%20&c=&d&";

  CHECK(take_query_field(query).value == "b=%20");
  CHECK(take_query_field(query).value == "");
  const QueryField last = take_query_field(query);
  CHECK(last.name == "d");
  CHECK_FALSE(last.value);
  CHECK(query.empty());
}

TEST_CASE("a web address's authority ends before its path or query or fragment") {
  const auto parts_of = [](std::string_view url) {
    const auto [scheme, user_info, server, rest] = split_web_url(url);
    return std::vector{scheme, user_info, server, rest};
  };
  using Parts = std::vector<std::string_view>;

  CHECK(parts_of("http://u:p@w@here:80/a@b") == Parts{"http://", "u:p@w@", "here:80", "/a@b"});
  CHECK(parts_of("http://here#a@b") == Parts{"http://", "", "here", "#a@b"});
  CHECK(parts_of("here:80") == Parts{"", "", "here:80", ""});
}

TEST_CASE("a port that is not given differs from an invalid one") {
  CHECK(split_url("redis://here").port == 0);
  for (const char* bad : {"redis://here:0", "redis://here:65536", "redis://here:1x"}) {
    CHECK_FALSE(split_url(bad).port);
  }
}

}  // namespace
}  // namespace stepd::text
