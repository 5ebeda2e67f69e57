#include <catch2/catch.hpp>

#include "base/json/json_check.hpp"

using namespace stepd::text;

TEST_CASE("a file as people and programs save it is told why it is no JSON") {
  const std::pair<std::string, std::string> rows[] = {
      {"{\"a\": 1,}", "JSON allows no trailing comma; remove it"},
      {"[1, 2,\n]", "JSON allows no trailing comma; remove it"},
      {"{\"a\": 1 // one\n}", "JSON has no comments; remove them"},
      {"# jobs\n{}", "JSON has no comments; remove them"},
      {"{'a': 1}", "strings need double quotes"},
      {"{\"a\": 'b'}", "strings need double quotes"},
      {"{a: 1}", "field names need double quotes"},
      {"{\"a\": b}", "strings need double quotes"},
      {"{\u201ca\u201d: 1}", "these quotes are typographic; write \""},
      {"{\"a\": True}", "it is written true"},
      {"{\"a\": None}", "write null instead"},
      {"{\"a\": NaN}", "JSON has no such number; write null or a string"},
      {"{\"a\": 1 \"b\": 2}", "a comma is missing before it"},
      {"[{} {}]", "a comma is missing before it"},
      {"{\"a\" 1}", "a colon is missing"},
      {"{\"a\"= 1}", "write a colon between a name and its value"},
      {"{\"a\":}", "a value is missing"},
      {"[1}", "the list is closed by ]"},
      {"{\"a\": [1}", "the list is closed by ]"},
      {"{\"a\": 1]", "the object is closed by }"},
      {"{\"a\":\u00a01}", "a no-break space stands here; write a plain one"},
      {"{\"a\": \"b\nc\"}", "a string cannot span lines: close its quotes, or write \\n"},
      {"{\"a\": \"b\tc\"}", "a tab in a string is written \\t"},
      {"{\"a\": \"C:\\Users\"}", "a backslash in a string is written \\\\"},
      {"{\"a\": 007}", "a number does not begin with a 0 that counts nothing"},
      {"{\"a\": .5}", "a number begins with a digit, as 0.5 does"},
      {"{\"a\": +5}", "a number has no + before it"},
      {"{\"a\": 1.}", "a digit is missing behind the point"},
      {"{\"a\": -Infinity}", "JSON has no such number; write null or a string"},
      {"{\"a\": no}", "strings need double quotes"},
      {"{\"a\": 10s}", "strings need double quotes"},
      {"{\"a\": 2026-01-31}", "strings need double quotes"},
      {"{\"a\": \"C:\\users\"}", "a backslash in a string is written \\\\"},
      {"{\"a\": \"b\x01\"}", "a control character in a string is written \\u00.."},
      {"{\"a\": 1,, \"b\": 2}", "a comma too many"},
      {"{\"a\": 1}}", "it closes nothing"},
      {"\ufeff{}", "a byte-order mark stands here; take it out"},
      {"```json\n{}\n```", "this is a fence of Markdown; take it out"},
      {"{}\x1a", "a character that does not show (Ctrl-Z) stands here; take it out"},
      {std::string("{}\0\0", 4), "a NUL stands here; take it out"},
      {std::string("\xff\xfe{\0}\0", 6),
       "it is UTF-16, as PowerShell's > writes it; save it as UTF-8"},
      {std::string("{\0}\0", 4), "it is UTF-16, as PowerShell's > writes it; save it as UTF-8"},
      {"{\"a\": \"\xe9\"}", "save it as UTF-8"},
  };
  for (const auto& [text, cause] : rows) {
    INFO(text);
    const auto fault = find_fault(text, 100);
    REQUIRE(fault);
    CHECK(fault->message.ends_with(": " + cause));
  }
}

TEST_CASE("the cause of any text that was cut or changed is found without harm") {
  const std::string good = R"({"a":[1.5e3,-2,{"b":"c\\n\u00e4"},true,null,[]],"d":{"e":""}})";
  CHECK_FALSE(find_fault(good, 100));
  for (std::size_t place = 0; place < good.size(); ++place) {
    // NOLINTNEXTLINE(bugprone-unchecked-optional-access): a cut text has a fault
    CHECK(find_fault(good.substr(0, place), 100)->message.find("double quotes") ==
          std::string::npos);
    for (const char letter : {'}', ',', '"', '\\', 'x', '\0'}) {
      std::string changed = good;
      changed[place] = letter;
      CHECK(find_fault(changed, 100).value_or(JsonFault{}).offset <= changed.size());
    }
  }
}
