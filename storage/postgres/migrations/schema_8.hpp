#pragma once

#include <initializer_list>

namespace stepd::storage::postgres {

// Records of this version have fields that release 1.0 cannot read.
inline constexpr std::initializer_list<const char*> schema_8{
    "ALTER TABLE permit ADD place bigint NOT NULL DEFAULT 0, ADD caller bigint NOT NULL DEFAULT 0",
    "ALTER TABLE semaphore ADD failed_by bigint NOT NULL DEFAULT 0",
    "ALTER TABLE host ADD COLUMN listeners bytea",
};

}  // namespace stepd::storage::postgres
