#include "plugins/rows/cell_types.hpp"

#include <algorithm>
#include <array>
#include <boost/algorithm/string/case_conv.hpp>

namespace rows {
namespace {

/// These functions remove what they name from the start of the text.
[[nodiscard]] std::string_view take_digits(std::string_view& text) {
  const std::string_view digits{
      text.begin(), std::ranges::find_if(text, [](char each) { return each < '0' || each > '9'; })};
  text.remove_prefix(digits.size());
  return digits;
}

bool take_prefix(std::string_view& text, std::string_view prefix) {
  if (!text.starts_with(prefix)) return false;
  text.remove_prefix(prefix.size());
  return true;
}

[[nodiscard]] std::string take_sign(std::string_view& text) {
  if (take_prefix(text, "-")) return "-";
  take_prefix(text, "+");
  return {};
}

[[nodiscard]] bool take_thousands_mark(std::string_view& text, char decimal_mark) {
  const std::array<std::string_view, 6> usual{
      decimal_mark == ',' ? "." : ",", " ", "'", "\u00A0", "\u202F", "\u2019"};
  return std::ranges::any_of(usual, [&](std::string_view one) { return take_prefix(text, one); });
}

}  // namespace

std::optional<std::string> number_in(std::string_view text, char decimal_mark) {
  std::string number = take_sign(text);
  std::string whole{take_digits(text)};
  const bool may_have_groups = !whole.empty() && whole.size() <= 3 && whole.front() != '0';
  while (may_have_groups && take_thousands_mark(text, decimal_mark)) {
    const std::string_view group = take_digits(text);
    if (group.size() != 3) return std::nullopt;
    whole += group;
  }
  const bool has_mark = take_prefix(text, decimal_mark == ',' ? "," : ".");
  const std::string_view fraction = has_mark ? take_digits(text) : "";
  if (whole.empty() && fraction.empty()) return std::nullopt;
  whole.erase(0, whole.find_first_not_of('0'));
  number += whole.empty() ? "0" : whole;
  if (!fraction.empty()) number.append(".").append(fraction);
  if (take_prefix(text, "e") || take_prefix(text, "E")) {
    number.append("e").append(take_sign(text));
    const std::string_view exponent = take_digits(text);
    if (exponent.empty()) return std::nullopt;
    number += exponent;
  }
  return text.empty() ? std::optional{number} : std::nullopt;
}

std::optional<std::string> boolean_in(std::string_view text) {
  const std::string word = boost::algorithm::to_lower_copy(std::string{text});
  if (word == "true" || word == "t" || word == "yes" || word == "y" || word == "1") return "true";
  if (word == "false" || word == "f" || word == "no" || word == "n" || word == "0") return "false";
  return std::nullopt;
}

}  // namespace rows
