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

/// They apply to the calls of one step type. `timeout` and `runs_on` also apply to other bodies.
inline constexpr FieldNames<6> step_type_fields{
    "retry", "compensate_retry", "heartbeat", "compensate_timeout", "compensate", "outage"};
inline constexpr auto call_fields =
    joined_names(FieldNames<1>{"timeout"}, step_type_fields, FieldNames<1>{"runs_on"});
inline constexpr FieldNames<6> nested_body_fields{"steps",  "workflow", "fail",
                                                  "output", "race",     "finally"};
inline constexpr FieldNames<8> loop_and_catch_fields{"for_each", "as",        "parallel", "until",
                                                     "every",    "times_max", "initial",  "catch"};
/// They make a step one with control flow; `if` alone does not.
inline constexpr auto flow_fields =
    joined_names(FieldNames<1>{"else"}, loop_and_catch_fields, nested_body_fields);

inline constexpr auto step_fields =
    joined_names(FieldNames<5>{"id", "step", "args", "after", "pivot"}, call_fields,
                 FieldNames<2>{"if", "description"}, flow_fields);
inline constexpr auto else_fields = joined_names(FieldNames<2>{"step", "args"}, call_fields,
                                                 FieldNames<2>{"if", "description"}, flow_fields);
inline constexpr auto catch_fields =
    joined_names(FieldNames<4>{"codes", "in_doubt", "step", "args"}, call_fields,
                 nested_body_fields, FieldNames<1>{"description"});
inline constexpr auto compensate_fields = joined_names(FieldNames<1>{"only_if_done"}, else_fields);
inline constexpr auto racer_fields =
    joined_names(FieldNames<3>{"id", "step", "args"}, call_fields, loop_and_catch_fields,
                 nested_body_fields, FieldNames<1>{"description"});

}  // namespace stepd::engine
