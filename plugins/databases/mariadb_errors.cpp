#include "plugins/databases/mariadb_errors.hpp"

#include <algorithm>
#include <array>

namespace databases {
namespace {

/// Permanent errors that their SQLSTATE, mostly the generic HY000, does not identify.
constexpr auto permanent_errors = std::to_array<unsigned int>({
    1093,  // the target table is also read
    1111,  // invalid use of a group function
    1191,  // no FULLTEXT index
    1193,  // unknown system variable
    1210,  // wrong arguments
    1265,  // data truncated, such as an invalid ENUM value
    1267,  // illegal mix of two collations
    1270,  // of three
    1271,  // of more
    1288,  // the table is not updatable
    1295,  // not supported as a prepared statement
    1300,  // invalid character string
    1329,  // no data to fetch
    1348,  // the column is not updatable
    1364,  // the column has no default
    1366,  // incorrect value
    1393,  // an update of several tables through a view
    1394,  // an insert into a join view without columns
    1395,  // a delete from a join view
    1422,  // a commit in a function or trigger
    1423,  // a view's column has no default
    1442,  // a trigger changes a table that is in use
    1471,  // the table is not insertable
    1525,  // an incorrect date or time in MySQL
    1526,  // no partition for the value
    1906,  // a value for a generated column
    3105,  // the same in MySQL
    3530,  // the role is not granted in MySQL
    3636,  // a recursive query is too deep in MySQL
    3819,  // a CHECK constraint in MySQL
    3854,  // a string cannot be converted in MySQL
    3988,  // the same for a parameter
});

[[nodiscard]] Trouble classify(unsigned int number, std::string_view state) {
  if ((number >= 2'000 && number < 3'000) || state.starts_with("08")) return Trouble::lost;
  switch (number) {
    case 1062:
      return Trouble::duplicate;
    case 1146:
      return Trouble::no_table;
    case 1205:
    case 1213:
    case 3572:  // NOWAIT in MySQL
      return Trouble::locked;
    case 1927:
      return Trouble::lost;
    case 1142:  // no privilege on a table
    case 1143:  // on a column
    case 1370:  // on a routine
    case 1290:
    case 1792:
    case 1836:
      return Trouble::read_only;
    case 1203:  // resource limits, which share SQLSTATE 42000 with syntax errors
    case 1226:
    case 1461:
      return Trouble::failed;
    default:
      break;
  }
  if (std::ranges::count(permanent_errors, number) != 0) return Trouble::refused;
  for (const std::string_view start :
       {"0A", "20", "21", "22", "23", "24", "2F", "42", "44", "45"}) {
    if (state.starts_with(start)) return Trouble::refused;
  }
  return Trouble::failed;
}

}  // namespace

SqlError mariadb_error(unsigned int number, const char* state, const char* message) {
  return {classify(number, state), std::string{message} + " (" + std::to_string(number) + ")"};
}

}  // namespace databases
