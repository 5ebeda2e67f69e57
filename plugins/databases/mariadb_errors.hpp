#pragma once

#include <cstdint>

#include "plugins/databases/connection.hpp"

namespace databases {

/// From 4000 on, the two servers give different meanings to the same error numbers.
enum class ServerKind : std::uint8_t { mariadb, mysql };

/// Classifies an error of MariaDB or MySQL by its number and SQLSTATE. An unknown error is
/// temporary. The numbers are those of mysqld_error.h and errmsg.h.
[[nodiscard]] SqlError mariadb_error(ServerKind server, unsigned int number, const char* state,
                                     const char* message);

}  // namespace databases
