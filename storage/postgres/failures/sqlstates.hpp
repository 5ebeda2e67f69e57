#pragma once

#include <string_view>

#include "storage/store.hpp"

/// Sorts the error codes of PostgreSQL's manual, appendix A (N18).
namespace stepd::storage::postgres {

/// The kind of an error, judged by its code alone.
[[nodiscard]] StoreError::Kind kind_of(std::string_view state);

/// Whether a single record may have caused the error. The server uses the same codes when it
/// refuses all writes, so the caller must try other content before it blames the record.
[[nodiscard]] bool may_concern_one_record(std::string_view state);

}  // namespace stepd::storage::postgres
