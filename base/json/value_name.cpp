#include "base/json/value_name.hpp"

#include <charconv>
#include <cstdint>
#include <utility>

#include "base/json/canonical.hpp"
#include "base/json/json_cursor.hpp"

namespace stepd::text {
namespace {

/// The exact value in plain decimal notation. It keeps an exponent only to avoid over 30 zeros.
std::string plain_decimal(std::string_view number) {
  constexpr std::int64_t zeros_max = 30;
  std::string exact = canonical_number(number);
  const std::size_t mark = exact.find('e');
  if (mark == std::string::npos) return exact;
  std::int64_t exponent = 0;
  std::from_chars(exact.data() + mark + 1, exact.data() + exact.size(), exponent);
  const std::size_t sign = exact.starts_with('-') ? 1 : 0;
  const auto digits = static_cast<std::int64_t>(mark - sign);
  if (exponent > zeros_max || exponent < -digits - zeros_max) return exact;
  exact.resize(mark);
  if (exponent >= 0) return exact.append(static_cast<std::size_t>(exponent), '0');
  if (-exponent < digits) return exact.insert(mark - static_cast<std::size_t>(-exponent), 1, '.');
  return exact.insert(sign,
                      std::string("0.").append(static_cast<std::size_t>(-exponent - digits), '0'));
}

}  // namespace

ValueName value_name(std::string_view json) {
  const JsonCursor::Kind kind = JsonCursor(json).kind();
  if (kind == JsonCursor::Kind::string) return {.text = unquoted(json)};
  if (kind != JsonCursor::Kind::number) return {.text = std::string(json)};
  ValueName name{.text = plain_decimal(json)};
  if (json != name.text) name.spellings.emplace_back(json);
  name.spellings.push_back(name.text);
  std::string with_fraction = name.text + ".0";
  const bool is_whole = name.text.find_first_of(".e") == std::string::npos;
  if (is_whole && json != with_fraction) name.spellings.push_back(std::move(with_fraction));
  return name;
}

}  // namespace stepd::text
