#pragma once

#include <array>

namespace stepd::storage::postgres {

/// See version 17 of the SQLite schema, which does the same.
inline constexpr std::array schema_3{"ALTER TABLE child ADD COLUMN settled_at bigint",
                                     "CREATE INDEX job_flagged_body ON job (outermost, id) "
                                     "WHERE attention AND outermost IS NOT NULL"};

}  // namespace stepd::storage::postgres
