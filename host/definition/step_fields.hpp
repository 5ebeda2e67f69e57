#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <string_view>

/// The names of the fields of a step and of its parts, in the order in which messages list them.
namespace stepd::engine {

template <std::size_t count>
using FieldNames = std::array<std::string_view, count>;

template <std::size_t... counts>
constexpr FieldNames<(counts + ...)> joined_names(const FieldNames<counts>&... lists) {
  FieldNames<(counts + ...)> all{};
  auto end = all.begin();
  ((end = std::copy(lists.begin(), lists.end(), end)), ...);
  return all;
}

/// They apply to the calls of one step type.
inline constexpr FieldNames<5> call_fields{"retry", "compensate_retry", "timeout", "heartbeat",
                                           "compensate_timeout"};
inline constexpr FieldNames<4> nested_body_fields{"steps", "workflow", "fail", "output"};
/// They make a step one with control flow; `if` alone does not.
inline constexpr auto flow_fields =
    joined_names(FieldNames<9>{"else", "for_each", "as", "parallel", "until", "every", "times_max",
                               "initial", "catch"},
                 nested_body_fields);

inline constexpr auto step_fields =
    joined_names(FieldNames<5>{"id", "step", "args", "after", "pivot"}, call_fields,
                 FieldNames<1>{"if"}, flow_fields);
inline constexpr auto else_fields =
    joined_names(FieldNames<2>{"step", "args"}, call_fields, FieldNames<1>{"if"}, flow_fields);
inline constexpr auto catch_fields = joined_names(
    FieldNames<4>{"codes", "in_doubt", "step", "args"}, call_fields, nested_body_fields);

}  // namespace stepd::engine
