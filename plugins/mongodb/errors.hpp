#pragma once

#include <bson/bson.h>

#include <optional>

#include "plugins/databases/connection.hpp"

namespace mongodb {

/// The failure in a command's outcome, if any. `failure` is what libmongoc reported; a command that
/// it reports as successful can still have write errors in its reply.
[[nodiscard]] std::optional<databases::SqlError> error_in(const bson_t& reply,
                                                          const bson_error_t* failure,
                                                          bool in_transaction);

}  // namespace mongodb
