#pragma once

#include <array>

namespace stepd::storage::postgres {

/// Verbs that reach the bodies of a job. See version 16 of the SQLite schema, which does the same.
inline constexpr std::array schema_2{"ALTER TABLE brood ADD COLUMN marks bigint NOT NULL DEFAULT 0",
                                     R"(UPDATE brood SET marks = 1
       WHERE settled < spawned
         AND (SELECT outermost IS NOT NULL FROM job WHERE id = brood.parent)
         AND EXISTS (SELECT FROM job WHERE job.parent = brood.parent AND outermost IS NOT NULL
                       AND parent_step = brood.step OFFSET 0))"};

}  // namespace stepd::storage::postgres
