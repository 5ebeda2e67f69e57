#include "base/cel/numbers.hpp"

#include <cmath>
#include <string>

#include "base/json/canonical.hpp"
#include "base/json/json_value.hpp"

namespace stepd::expression {
namespace {

Value integer_of(std::string_view digits) {
  if (const auto number = parse_integer<std::int64_t>(digits)) return int_value(*number);
  if (const auto number = parse_integer<std::uint64_t>(digits)) return uint_value(*number);
  return {.type = Type::oversized};
}

/// Of a number with a fraction or an exponent.
Value decimal_of(std::string_view json) {
  const std::optional<double> nearest = parse_double(json);
  if (!nearest) return {.type = Type::oversized};
  constexpr double exact_below = 0x1p53;
  if (std::abs(*nearest) < exact_below) return double_value(*nearest);

  const std::string canonical = text::canonical_number(json);
  const std::size_t mark = canonical.find('e');
  const auto zeros = parse_integer<std::size_t>(std::string_view(canonical).substr(mark + 1));
  if (!zeros) return double_value(*nearest);  // a negative exponent: it is not whole
  const Value whole = integer_of(canonical.substr(0, mark).append(*zeros, '0'));
  const bool is_kept = whole.is_number()
                           ? whole.number() == *nearest
                           : text::canonical_number(text::number_text(*nearest)) == canonical;
  return is_kept ? double_value(*nearest) : whole;
}

}  // namespace

std::optional<double> parse_double(std::string_view text) {
  double number = 0;
  const char* const end = text.data() + text.size();
  const auto [stop, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (stop != end || error == std::errc::invalid_argument) return std::nullopt;
  if (error == std::errc()) return number;
  // from_chars reports underflow like overflow. So few digits overflow only by their exponent.
  constexpr std::size_t digits_max = 300;
  const std::size_t mark = text.find_first_of("eE");
  if (mark > digits_max || text[mark + 1] != '-') return std::nullopt;
  return text.starts_with('-') ? -0.0 : 0.0;
}

Value json_number(std::string_view json) {
  const bool is_integer = json.find_first_of(".eE") == std::string_view::npos;
  Value value = is_integer ? integer_of(json) : decimal_of(json);
  value.json = json;
  return value;
}

}  // namespace stepd::expression
