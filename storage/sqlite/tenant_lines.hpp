#pragma once

#include <string>
#include <vector>

#include "storage/sqlite/database.hpp"
#include "storage/store.hpp"

namespace stepd::storage::sqlite {

/// Lists tenants, and counts what needs an operator, on one connection. The cost grows with the
/// tenants and with the jobs that need attention, not with the store.
class TenantLines {
 public:
  explicit TenantLines(Database& database);

  [[nodiscard]] std::vector<TenantLine> page(const std::string& after, std::size_t limit);
  /// The counts of all tenants together, without a name.
  [[nodiscard]] TenantLine total();
  /// These two return the fields of `Facts` that have their names.
  [[nodiscard]] std::optional<JobId> oldest_attention();
  [[nodiscard]] std::optional<TimePoint> oldest_dead_letter_at();

 private:
  Statement next_;
  Statement attention_;
  Statement all_attention_;
  Statement letters_;
  Statement oldest_attention_;
  Statement oldest_letter_;
};

}  // namespace stepd::storage::sqlite
