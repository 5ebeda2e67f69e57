#pragma once

#include <string>
#include <vector>

#include "plugins/databases/pool.hpp"
#include "plugins/rows/options.hpp"

namespace databases {

/// What a load needs to know of its table.
struct Table {
  std::string name{};  // This is quoted for SQL.
  std::vector<std::string> columns{};
  std::vector<rows::CellType> types{};  // Each column takes the file's texts as this type.
  std::vector<bool> is_whole{};         // These say which columns hold integers.
  bool takes_copy = false;              // PostgreSQL's COPY does what INSERT would do there.
};

/// Reads the database's catalogue. Throws SqlError if there is no such table.
[[nodiscard]] Table describe_table(Session& session, const std::string& name);

/// Throws SqlError for a name that cannot be quoted.
[[nodiscard]] std::string quoted_name(const Driver& driver, const std::string& name);

}  // namespace databases
