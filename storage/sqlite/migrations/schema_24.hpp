#pragma once

namespace stepd::storage::sqlite {

inline constexpr const char* version_24 =
    "ALTER TABLE host ADD COLUMN restored_at INTEGER NOT NULL DEFAULT 0;";

}  // namespace stepd::storage::sqlite
