#pragma once

#include <stepd/plugin.h>

#include <algorithm>
#include <boost/json/parse.hpp>
#include <boost/json/value.hpp>
#include <boost/system/error_code.hpp>
#include <stepd/text.hpp>
#include <string_view>

namespace stepd::testing {

/// The step type declares that it only reads with these arguments. Defaults are not filled in.
[[nodiscard]] inline bool only_reads(const stepd_step& step, std::string_view arguments) {
  // NOLINTNEXTLINE(bugprone-sizeof-expression): the size of the pointer field is meant
  if (!STEPD_HAS(&step, read_only_values) || step.read_only == 0) return false;
  if (step.read_only_argument.len == 0) return true;
  boost::system::error_code ignored;
  const auto parsed = boost::json::parse(arguments, ignored);
  const auto* given = parsed.is_object()
                          ? parsed.get_object().if_contains(text_of(step.read_only_argument))
                          : nullptr;
  if (given == nullptr || !given->is_string()) return false;
  const std::string_view value = given->get_string();
  return std::any_of(step.read_only_values, step.read_only_values + step.read_only_value_count,
                     [&](stepd_str each) { return text_of(each) == value; });
}

}  // namespace stepd::testing
