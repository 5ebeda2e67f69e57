#pragma once

#include "plugins/databases/connection.hpp"

namespace mongodb {

/// A statement on one of its connections is a database command in Extended JSON, without
/// parameters. The answer has the command's documents as rows, and its count `n` as `changed`.
///
/// `begin` starts a transaction that commits with majority write concern. `begin_reading` starts
/// none: outside a transaction, each command names its own read or write concern.
extern const databases::Driver driver;

/// Call once before the first connection is opened.
void start_library();

}  // namespace mongodb
