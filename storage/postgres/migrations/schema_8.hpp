#pragma once

#include <initializer_list>

namespace stepd::storage::postgres {

// Records of this version have fields that release 1.0 cannot read.
inline constexpr std::initializer_list<const char*> schema_8{
    "ALTER TABLE host ADD COLUMN listeners bytea",
};

}  // namespace stepd::storage::postgres
