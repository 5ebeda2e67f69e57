#pragma once

#include <memory>

#include "plugins/databases/backend.hpp"

namespace mongodb {

/// Stores `stepd_once` and `stepd_outbox` as collections.
///
/// MongoDB creates a missing collection at the first insert. So the document with the database's
/// name is read before each write, and it also records whether the outbox was set up.
[[nodiscard]] std::unique_ptr<databases::Backend> new_backend();

}  // namespace mongodb
