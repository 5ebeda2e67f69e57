#pragma once

namespace stepd::storage::sqlite {

// Records of this version have fields that release 1.0 cannot read.
inline constexpr const char* version_22 = R"sql(
)sql";

}  // namespace stepd::storage::sqlite
