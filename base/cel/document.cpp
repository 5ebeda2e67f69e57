#include "base/cel/document.hpp"

#include <algorithm>

#include "base/cel/evaluation.hpp"
#include "base/cel/numbers.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/stand_in.hpp"

namespace stepd::expression {

// A scan is charged after it has run. Cutting the text bounds its time: a scan that reaches the cut
// exceeds the cost limit, so its result is never used.
Document::Document(Evaluation& evaluation, std::string_view name, std::string_view json)
    : evaluation_(evaluation),
      name_(name),
      json_(json.substr(0, evaluation.scan_bytes_max() + 1)) {}

std::size_t Document::start() {
  const std::size_t blanks = text::JsonCursor(json_).place();
  charge_scan(0, blanks);
  return blanks;
}

void Document::charge_scan(std::size_t offset, std::size_t length) {
  constexpr std::size_t rescan_divisor = 16;
  const std::size_t end = std::max(scanned_, offset + length);
  const std::size_t fresh = end - scanned_;
  scanned_ = end;
  evaluation_.charge_scan(fresh + (length - std::min(length, fresh)) / rescan_divisor);
}

std::string_view Document::text_at(std::size_t offset) {
  const std::string_view json = text::JsonCursor(from(offset)).take();
  charge_scan(offset, json.size());
  return json;
}

Value Document::value_at(const JsonOrigin& origin) {
  using Kind = text::JsonCursor::Kind;
  const Kind kind = text::JsonCursor(from(origin.offset)).kind();
  if (kind == Kind::array) return evaluation_.collection(Type::list, origin);
  if (text::is_stand_in(from(origin.offset))) evaluation_.note_stand_in();
  if (text::is_stand_in(from(origin.offset), text::PartKind::list)) {
    return evaluation_.collection(Type::list, origin);
  }
  if (kind == Kind::object) return evaluation_.collection(Type::map, origin);
  const std::string_view json = text_at(origin.offset);
  if (kind == Kind::string) return string_of(json);
  if (kind == Kind::number) return json_number(json);
  return kind == Kind::boolean ? bool_value(json == "true") : Value{};
}

Value Document::string_of(std::string_view literal) {
  const bool is_plain = literal.size() >= 2 && literal.find('\\') == std::string_view::npos;
  Value value = is_plain ? string_value(literal.substr(1, literal.size() - 2))
                         : evaluation_.keep(text::unquoted(literal));
  value.json = literal;
  return value;
}

}  // namespace stepd::expression
