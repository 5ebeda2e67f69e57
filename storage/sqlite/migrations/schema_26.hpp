#pragma once

namespace stepd::storage::sqlite {

inline constexpr const char* version_26 = R"sql(
CREATE INDEX event_addressed ON event (job) WHERE job IS NOT NULL AND given_to IS NULL;
)sql";

}  // namespace stepd::storage::sqlite
