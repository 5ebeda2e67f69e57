#include "plugins/databases/keywords.hpp"

#include <algorithm>
#include <initializer_list>

namespace databases {
namespace {

/// Only PostgreSQL nests block comments.
[[nodiscard]] std::string_view after_block_comment(stepd::SqlDialect dialect,
                                                   std::string_view sql) {
  int depth = 0;
  do {
    const bool opens =
        sql.starts_with("/*") && (depth == 0 || dialect == stepd::SqlDialect::postgres);
    const bool closes = sql.starts_with("*/");
    depth += opens ? 1 : closes ? -1 : 0;
    sql.remove_prefix(opens || closes ? 2 : 1);
  } while (depth > 0 && !sql.empty());
  return sql;
}

[[nodiscard]] std::string_view after_separators(stepd::SqlDialect dialect, std::string_view sql) {
  const bool is_mariadb = dialect == stepd::SqlDialect::mariadb;
  const std::string_view line_ends = dialect == stepd::SqlDialect::postgres ? "\r\n" : "\n";
  while (true) {
    sql.remove_prefix(std::min(sql.find_first_not_of(" \t\r\n\f\v;=(.'\""), sql.size()));
    if (is_mariadb && (sql.starts_with("/*!") || sql.starts_with("/*M!"))) return sql;
    if (sql.starts_with("--") || (is_mariadb && sql.starts_with('#'))) {
      sql.remove_prefix(std::min(sql.find_first_of(line_ends), sql.size()));
    } else if (sql.starts_with("/*")) {
      sql = after_block_comment(dialect, sql);
    } else {
      return sql;
    }
  }
}

[[nodiscard]] bool is_among(std::string_view word, std::initializer_list<std::string_view> words) {
  return std::ranges::find(words, word) != words.end();
}

[[nodiscard]] bool commits_implicitly_in_mariadb(const Keywords& words) {
  // ANALYZE SELECT, LOAD DATA, temporary tables and most forms of SET do not commit.
  if (words[0] == "ANALYZE") {
    return is_among(words[1], {"TABLE", "TABLES", "LOCAL", "NO_WRITE_TO_BINLOG"});
  }
  if (words[0] == "CREATE" || words[0] == "DROP") {
    const std::size_t kind = words[1] == "OR" ? 3 : 1;  // OR is followed by REPLACE.
    return words.at(kind) != "TEMPORARY" || (kind == 1 && words[2] != "TABLE");
  }
  if (words[0] == "LOAD") return words[1] == "INDEX";
  if (words[0] == "SET") return is_among(words[1], {"PASSWORD", "DEFAULT"});
  return is_among(words[0],
                  {"ALTER",    "BACKUP", "CACHE",    "CHANGE",    "CHECK",  "FLUSH", "GRANT",
                   "INSTALL",  "LOCK",   "OPTIMIZE", "RENAME",    "REPAIR", "RESET", "REVOKE",
                   "SHUTDOWN", "STOP",   "TRUNCATE", "UNINSTALL", "UNLOCK", "XA"});
}

}  // namespace

Keywords leading_keywords(stepd::SqlDialect dialect, std::string_view sql) {
  Keywords words;
  for (std::string& word : words) {
    sql = after_separators(dialect, sql);
    for (const char c : sql) {
      const char upper = c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
      if ((upper < 'A' || upper > 'Z') && (c < '0' || c > '9') && c != '_') break;
      word += upper;
    }
    sql.remove_prefix(word.size());
  }
  return words;
}

bool ends_transaction(stepd::SqlDialect dialect, const Keywords& words) {
  if (is_among(words[0], {"BEGIN", "START", "COMMIT", "END", "ABORT", "ROLLBACK"})) return true;
  if (dialect == stepd::SqlDialect::mariadb) return commits_implicitly_in_mariadb(words);
  return words[0] == "PREPARE" && words[1] == "TRANSACTION";
}

}  // namespace databases
