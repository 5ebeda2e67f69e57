#include "base/json/json_writer.hpp"

#include <cstdint>

#include "base/encoding/hexadecimal.hpp"
#include "base/encoding/utf8.hpp"
#include "base/json/json_value.hpp"

namespace stepd::text {
namespace {

void append_control(std::string& out, char character) {
  switch (character) {
    case '\n':
      out += "\\n";
      return;
    case '\r':
      out += "\\r";
      return;
    case '\t':
      out += "\\t";
      return;
    default:
      break;
  }
  out.append("\\u00").append(hexadecimal({&character, 1}));
}

bool is_plain(char character) {
  const auto value = static_cast<std::uint8_t>(character);
  return value >= 0x20 && value < 0x7F && character != '"' && character != '\\';
}

}  // namespace

void JsonWriter::comma() {
  if (out_.size() == start_) return;
  const char last = out_.back();
  if (last != '{' && last != '[' && last != ':') out_ += ',';
}

void JsonWriter::open(char bracket) {
  comma();
  out_ += bracket;
}

void JsonWriter::literal(std::string_view value) {
  comma();
  out_ += value;
}

void JsonWriter::key(std::string_view name) {
  text(name);
  out_ += ':';
}

void JsonWriter::text(std::string_view value) {
  comma();
  out_ += '"';
  while (!value.empty()) {
    std::size_t plain = 0;
    while (plain < value.size() && is_plain(value[plain])) ++plain;
    out_ += value.substr(0, plain);
    value.remove_prefix(plain);
    if (value.empty()) break;
    std::size_t taken = 1;
    if (value[0] == '"' || value[0] == '\\') {
      out_ += '\\';
      out_ += value[0];
    } else if (static_cast<std::uint8_t>(value[0]) < 0x20) {
      append_control(out_, value[0]);
    } else if (const std::size_t bytes = text::character_bytes(value); bytes > 0) {
      out_ += value.substr(0, bytes);
      taken = bytes;
    } else {
      out_ += "\xEF\xBF\xBD";
    }
    value.remove_prefix(taken);
  }
  out_ += '"';
}

void JsonWriter::number(double value) { literal(text::number_text(value)); }

void JsonWriter::member_or_null(std::string_view name, std::string_view value) {
  key(name);
  value.empty() ? null() : text(value);
}

void write_problems(JsonWriter& json, const std::vector<text::Problem>& problems) {
  json.begin_array();
  for (const text::Problem& problem : problems) {
    json.begin_object();
    json.member("code", problem.code);
    json.member("pointer", problem.pointer);
    json.member("message", problem.message);
    json.end_object();
  }
  json.end_array();
}

}  // namespace stepd::text
