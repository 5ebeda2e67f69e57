#pragma once

#include <cstdint>
#include <vector>

#include "storage/sqlite/database.hpp"
#include "storage/sqlite/job_columns.hpp"

namespace stepd::storage::sqlite {

/// The priorities that open jobs have, the highest first: a few, each found with one look into
/// the index, however many jobs there are.
class OpenPriorities {
 public:
  explicit OpenPriorities(Database& database)
      : next_(database, "SELECT priority FROM" + open_jobs() +
                            "AND priority < ? ORDER BY priority DESC LIMIT 1") {}

  [[nodiscard]] std::vector<std::int64_t> all() {
    std::vector<std::int64_t> priorities;
    for (std::int64_t last = above_all;;) {
      Rows found = next_.query(last);
      if (!found.next()) return priorities;
      last = found.integer(0);
      priorities.push_back(last);
    }
  }

 private:
  static constexpr std::int64_t above_all = 1000;

  Statement next_;
};

}  // namespace stepd::storage::sqlite
