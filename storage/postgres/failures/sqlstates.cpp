#include "storage/postgres/failures/sqlstates.hpp"

#include <algorithm>
#include <array>

namespace stepd::storage::postgres {
namespace {

/// Invalid values and violated constraints.
constexpr std::array invalid_content{"22", "23"};
/// Triggers, routines, program limits and internal errors. Wraparound protection reports 54000 or
/// XX000, depending on the server's version and on the kind of id.
constexpr std::array ambiguous{"09", "20", "21", "27", "2F", "38", "39", "44", "54", "P0", "XX000"};
/// The connection, the login, resources, locks, operators and the server's own files. Class 0A
/// includes a prepared statement that a change of the schema has made invalid.
constexpr std::array outages{"08", "0A", "25", "26", "28", "3D", "40",
                             "53", "55", "57", "58", "72", "F0", "HV"};

bool is_among(const auto& prefixes, std::string_view state) {
  return std::ranges::any_of(prefixes,
                             [state](const char* prefix) { return state.starts_with(prefix); });
}

}  // namespace

/// `begin_write` raises class SD. The remaining classes, such as 42, mean that the schema or the
/// role's rights are not what stepd has checked at its start.
StoreError::Kind kind_of(std::string_view state) {
  using Kind = StoreError::Kind;
  if (state == "53100") return Kind::full;
  if (state.starts_with("SD")) return Kind::fenced;
  if (is_among(invalid_content, state)) return Kind::refused;
  if (is_among(outages, state) || is_among(ambiguous, state)) return Kind::away;
  return state.starts_with("XX") ? Kind::damaged : Kind::broken;
}

bool may_concern_one_record(std::string_view state) {
  return is_among(invalid_content, state) || is_among(ambiguous, state);
}

}  // namespace stepd::storage::postgres
