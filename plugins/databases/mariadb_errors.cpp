#include "plugins/databases/mariadb_errors.hpp"

#include <algorithm>
#include <array>
#include <span>

namespace databases {
namespace {

/// Error numbers from `first` to `last`.
struct ErrorRange {
  unsigned int first = 0;
  unsigned int last = first;
};

/// Permanent errors that their SQLSTATE, mostly the generic HY000, does not identify. Below 4000,
/// a number that both servers use has one meaning.
constexpr auto permanent_errors = std::to_array<ErrorRange>({
    {1031},        // the storage engine lacks the feature
    {1093},        // the target table is also read
    {1096},        // no tables used
    {1108},        // wrong parameters to a procedure
    {1111},        // invalid use of a group function
    {1116, 1117},  // too many tables or columns
    {1128},        // the function is not defined
    {1137},        // a temporary table is used twice
    {1175},        // an update without a key in safe update mode
    {1191},        // no FULLTEXT index
    {1193},        // unknown system variable
    {1204},        // SET needs a constant
    {1210},        // wrong arguments
    {1214},        // the table cannot have a FULLTEXT index
    {1221},        // wrong usage, such as LIMIT in an update of several tables
    {1225},        // an option is given twice
    {1228, 1229},  // a variable of the wrong scope
    {1233},        // a variable that cannot be read
    {1238},        // a read-only variable
    {1243},        // unknown prepared statement
    {1260},        // GROUP_CONCAT cut a row
    {1262},        // too many values in a row
    {1265},        // data truncated, such as an invalid ENUM value
    {1267},        // illegal mix of two collations
    {1270, 1273},  // of more; unknown collation
    {1283},        // the column cannot be in a FULLTEXT index
    {1288},        // the table is not updatable
    {1295},        // not supported as a prepared statement
    {1298, 1301},  // unknown time zone, invalid time or string, a result that is too large
    {1329},        // no data to fetch
    {1347, 1348},  // the wrong kind of object; the column is not updatable
    {1353},        // the column list of a view or CTE has the wrong length
    {1356},        // a view refers to something that is gone
    {1364},        // the column has no default
    {1366},        // incorrect value
    {1369},        // the CHECK OPTION of a view
    {1390},        // too many placeholders
    {1393, 1395},  // a change through a join view
    {1411},        // an incorrect value for a function, such as STR_TO_DATE
    {1422, 1424},  // a commit or recursion in a function; a view's column has no default
    {1442},        // a trigger changes a table that is in use
    {1444, 1445},  // a recursive prepared statement; autocommit set in a function
    {1456},        // a procedure recurses too deeply
    {1462},        // a recursive view
    {1471},        // the table is not insertable
    {1473},        // SELECT is nested too deeply
    {1525, 1526},  // an incorrect date or time; no partition for the value
    {1621},        // the variable is read-only
    {1649},        // unknown locale
    {1706},        // a key is updated under two aliases
    {1735},        // unknown partition
    {1747, 1748},  // the PARTITION clause does not fit the table or the row
    {1764, 1766},  // no FULLTEXT index; a variable that cannot be set here
    {1791},        // unknown EXPLAIN format
    {1882},        // an initialization vector is too short
    {1906},        // a value for a generated column in MariaDB
    {1916, 1922},  // a value does not fit its type, or is a bad dynamic column, in MariaDB
    {1958, 1959},  // invalid base64 or role in MariaDB
    {1970, 1971},  // a subquery or SET STATEMENT is not supported there in MariaDB
    {1977, 1978},  // a character or default cannot be converted in MariaDB
    {3008},        // foreign keys cascade too deeply
    {3020},        // an invalid argument of a logarithm
    {3028, 3029},  // an aggregate in ORDER BY
    {3033, 3043},  // invalid geometry
    {3055},        // geometry in the wrong byte order
    {3057},        // an invalid name of a lock
    {3064, 3066},  // an argument of the wrong type; ORDER BY does not fit DISTINCT
    {3069, 3073},  // invalid GeoJSON
    {3087, 3088},  // a column is not in GROUP BY
    {3105, 3106},  // a value for a generated column
    {3140, 3158},  // invalid JSON or JSON path
    {3513, 3514},  // bitwise operands of the wrong size
    {3530},        // the role is not granted
    {3568, 3569},  // the locking clause names a wrong table
    {3573, 3577},  // an invalid recursive CTE
    {3579, 3597},  // an invalid window
    {3601, 3602},  // invalid arguments of GROUPING
    {3636},        // a recursive query is too deep
    {3643},        // the SRID does not fit the column
    {3665, 3670},  // JSON_TABLE
    {3684, 3698},  // an invalid regular expression; 3699 is its time-out
    {3700},        // its pattern is too large
    {3751, 3752},  // a value does not fit a functional index
    {3819},        // a CHECK constraint
    {3853, 3854},  // a wrong JSON type; a string cannot be converted
    {3887},        // an invalid name of a capture group
    {3900},        // an invalid flag of a regular expression
    {3903, 3907},  // a value does not fit a functional or multi-valued index
    {3934},        // a JSON schema is violated
    {3942, 3943},  // an invalid VALUES row
    {3953, 3954},  // a repeated or misplaced INTO
    {3966, 3967},  // JSON_VALUE finds no value, or several
    {3987, 3988},  // an unsupported character set; a parameter cannot be converted
    {3994, 3995},  // invalid use of a parameter; character sets do not match
    {3997, 3998},  // an invalid time zone interval or cast
});

constexpr auto permanent_in_mysql = std::to_array<ErrorRange>({
    {4007, 4008},  // a number in a regular expression is too large; LIMIT is no integer
    {4032, 4034},  // an invalid cast or aggregate of geometry
    {4048},        // an invalid target of an assignment
    {4074, 4075},  // a value is out of range; FULLTEXT with ROLLUP
    {4086},        // too many windows
    {4114},        // a recursive CTE without UNION
});

constexpr auto permanent_in_mariadb = std::to_array<ErrorRange>({
    {4002, 4024},  // an invalid CTE or window
    {4032},        // DEFAULT as a parameter
    {4035, 4046},  // invalid JSON or JSON path
    {4048, 4051},  // invalid GeoJSON; an empty JSON path
    {4074},        // a window function in an aggregate
    {4078, 4082},  // operands of the wrong type; a wrong cursor or row variable
    {4084},        // a sequence has run out
    {4099, 4107},  // an invalid VALUES row, or argument of an aggregate or LIMIT
    {4124},        // the table is not system-versioned
    {4140, 4141},  // a column is updated twice; an empty VALUES row
    {4156, 4157},  // an unknown period, or an update of its columns
    {4161, 4162},  // unknown data type or operator
    {4176, 4180},  // JSON_TABLE; WITH TIES without ORDER BY
});

[[nodiscard]] bool is_listed(unsigned int number, std::span<const ErrorRange> ranges) {
  return std::ranges::any_of(ranges, [number](const ErrorRange& range) {
    return number >= range.first && number <= range.last;
  });
}

[[nodiscard]] Trouble classify(ServerKind server, unsigned int number, std::string_view state) {
  if ((number >= 2'000 && number < 3'000) || state.starts_with("08")) return Trouble::lost;
  // MySQL has closed an idle connection.
  if (number == 4031 && server == ServerKind::mysql) return Trouble::lost;
  switch (number) {
    case 1062:
      return Trouble::duplicate;
    case 1146:
      return Trouble::no_table;
    case 1205:
    case 1213:
    case 3058:  // a deadlock of GET_LOCK
    case 3572:  // NOWAIT in MySQL
      return Trouble::locked;
    case 1927:
    case 3032:  // offline mode
    case 3169:  // the session was killed
      return Trouble::lost;
    case 1142:  // no privilege on a table
    case 1143:  // on a column
    case 1370:  // on a routine
    case 1290:
    case 1792:
    case 1836:
    case 3989:  // a read-only schema
      return Trouble::read_only;
    case 1203:  // resource limits, which share SQLSTATE 42000 with syntax errors
    case 1226:
    case 1461:
      return Trouble::failed;
    default:
      break;
  }
  const bool is_permanent_there = server == ServerKind::mysql
                                      ? is_listed(number, permanent_in_mysql)
                                      : is_listed(number, permanent_in_mariadb);
  if (is_permanent_there || is_listed(number, permanent_errors)) return Trouble::refused;
  for (const std::string_view start :
       {"0A", "20", "21", "22", "23", "24", "2F", "42", "44", "45"}) {
    if (state.starts_with(start)) return Trouble::refused;
  }
  return Trouble::failed;
}

}  // namespace

SqlError mariadb_error(ServerKind server, unsigned int number, const char* state,
                       const char* message) {
  return {classify(server, number, state),
          std::string{message} + " (" + std::to_string(number) + ")"};
}

}  // namespace databases
