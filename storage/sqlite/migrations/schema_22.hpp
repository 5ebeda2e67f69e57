#pragma once

namespace stepd::storage::sqlite {

// Records of this version have fields that release 1.0 cannot read.
inline constexpr const char* version_22 = R"sql(
ALTER TABLE permit ADD COLUMN place INTEGER NOT NULL DEFAULT 0;
ALTER TABLE permit ADD COLUMN caller INTEGER NOT NULL DEFAULT 0;
ALTER TABLE semaphore ADD COLUMN failed_by INTEGER NOT NULL DEFAULT 0;
)sql";

}  // namespace stepd::storage::sqlite
