#pragma once

#include <array>

namespace stepd::storage::postgres {

/// A workflow as one job. See version 16 of the SQLite schema, which does the same.
inline constexpr std::array schema_2{"ALTER TABLE brood ADD COLUMN marks bigint NOT NULL DEFAULT 0",
                                     R"(UPDATE brood SET marks = 1
       WHERE settled < spawned
         AND (SELECT outermost IS NOT NULL FROM job WHERE id = brood.parent)
         AND EXISTS (SELECT FROM job WHERE job.parent = brood.parent AND outermost IS NOT NULL
                       AND parent_step = brood.step OFFSET 0))",
                                     "ALTER TABLE child ADD COLUMN settled_at bigint",
                                     "CREATE INDEX job_flagged_body ON job (outermost, id) WHERE "
                                     "attention AND outermost IS NOT NULL"};

}  // namespace stepd::storage::postgres
