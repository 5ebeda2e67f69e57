#include "host/core/definition/field_reader.hpp"

#include <charconv>

#include "base/time/span.hpp"

namespace stepd::engine {
namespace {

std::string_view in_words(text::JsonCursor::Kind kind) {
  using Kind = text::JsonCursor::Kind;
  switch (kind) {
    case Kind::null:
      return "null";
    case Kind::boolean:
      return "true or false";
    case Kind::number:
      return "a number";
    case Kind::string:
      return "a string";
    case Kind::array:
      return "a list";
    case Kind::object:
      return "an object";
  }
  return "";
}

}  // namespace

bool FieldReader::expect(const Sent& sent, Kind kind, std::string_view expected) {
  if (sent.kind() == kind) return true;
  refuse(sent.place, "wrong_type",
         "must be " + std::string(expected) + ", not " + std::string(in_words(sent.kind())));
  return false;
}

std::string FieldReader::text(const Sent& sent, std::string_view expected) {
  return expect(sent, Kind::string, expected) ? text::unquoted(sent.text) : std::string();
}

std::optional<Duration> FieldReader::span(const Sent& sent) {
  constexpr std::string_view expected =
      "a duration string, such as \"200ms\", \"5s\", \"5m\" or \"2h\"";
  if (!expect(sent, Kind::string, expected)) return std::nullopt;
  const auto span = text::parse_span(text::unquoted(sent.text));
  if (!span) {
    refuse(sent.place, "bad_span",
           "must be a duration, in d, h, m, s, ms or us, up to 100 years, such as \"200ms\", "
           "\"1.5h\" or \"1h 30m\", not " +
               std::string(sent.text.substr(0, 60)));
  }
  return span;
}

std::optional<double> FieldReader::number(const Sent& sent) {
  if (!expect(sent, Kind::number, "a number")) return std::nullopt;
  double number = 0;
  std::from_chars(sent.text.data(), sent.text.data() + sent.text.size(), number);
  return number;
}

bool FieldReader::truth(const Sent& sent) {
  return expect(sent, Kind::boolean, "true or false") && sent.text == "true";
}

text::JsonText FieldReader::object(const Sent& sent, std::string_view expected) {
  if (!expect(sent, Kind::object, expected)) return {};
  return text::JsonText(text::without_blanks(sent.text));
}

std::vector<std::string> FieldReader::error_codes(const Sent& sent) {
  std::vector<std::string> codes;
  if (!expect(sent, Kind::array, "a list of error codes")) return codes;
  text::JsonCursor cursor(sent.text);
  for (cursor.open(); cursor.more();) {
    codes.push_back(text({cursor.take(), sent.place.at(codes.size())}, "a string: an error code"));
  }
  return codes;
}

std::string FieldReader::expression(const Sent& sent) {
  if (sent.kind() == Kind::boolean) return std::string(sent.text);
  std::string source =
      text(sent, R"(a string: an expression such as "args.items" or "args.total > 100")");
  if (source.empty() && sent.kind() == Kind::string) {
    refuse(sent.place, "bad_expression", "must not be empty; write an expression or leave it out");
  }
  return source;
}

std::uint32_t FieldReader::count(const Sent& sent, std::uint32_t most) {
  std::uint32_t number = 0;
  const char* end = sent.text.data() + sent.text.size();
  const bool is_whole =
      std::from_chars(sent.text.data(), sent.text.data() + sent.text.size(), number).ptr == end;
  if (is_whole && number >= 1 && number <= most) return number;
  refuse(sent.place, sent.kind() == Kind::number ? "out_of_range" : "wrong_type",
         "must be a whole number from 1 to " + std::to_string(most));
  return 1;
}

void FieldReader::refuse_present(const Sent& sent, std::span<const std::string_view> names,
                                 std::string_view why) {
  for (const std::string_view name : names) {
    if (const Sent member = sent.member(name))
      refuse(member.place, "not_allowed", std::string(why));
  }
}

}  // namespace stepd::engine
