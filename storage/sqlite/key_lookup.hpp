#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "storage/column_forms.hpp"
#include "storage/sqlite/database.hpp"
#include "storage/sqlite/job_columns.hpp"

namespace stepd::storage::sqlite {

inline constexpr std::string_view select_key_holder = R"sql(
SELECT job_key.job, job_key.content, coalesce(job_key.word, job.word),
  coalesce(job_key.settled_at, job.settled_at)
FROM job_key LEFT JOIN job ON job.id = job_key.job
WHERE job_key.key = ? AND job_key.tenant = ?
ORDER BY job_key.job DESC LIMIT 1)sql";

/// `statement` is `select_key_holder`.
[[nodiscard]] inline std::optional<KeyHolder> holder_of_key(Statement& statement,
                                                            const std::string& tenant,
                                                            const std::string& key) {
  Rows found = statement.query(key, tenant);
  if (!found.next()) return std::nullopt;
  return KeyHolder{.job = {{found.integer(0)}, {found.bytes(1)}},
                   .word = word_of(found.integer(2)),
                   .settled_at = key_time_of(time_of(found.maybe_integer(3)))};
}

}  // namespace stepd::storage::sqlite
