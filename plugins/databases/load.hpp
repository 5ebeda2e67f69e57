#pragma once

#include <cstdint>
#include <stepd/context.hpp>

#include "plugins/databases/pool.hpp"
#include "plugins/databases/steps.hpp"
#include "plugins/files/files.hpp"

namespace databases {

/// Throws stepd::Refused unless the statement is SQL, a COPY with its file, or a table with its
/// file. `where` begins the message.
void check_form(const SqlStatement& statement, const Driver& driver, const std::string& where);

/// Says who reads the dates in a file.
enum class DateReader : std::uint8_t { stepd, database };

/// Whether the statement tells PostgreSQL how to read the dates of later ones.
[[nodiscard]] bool sets_date_style(const SqlStatement& statement);

/// Runs a statement that has a file in the session's transaction, and returns the number of rows.
/// Throws SqlError, stepd::Refused and files::FileError, and ends if the call is asked to stop.
[[nodiscard]] std::int64_t load_file(stepd::Context& context, Session& session,
                                     const files::TenantFolder& folder,
                                     const SqlStatement& statement, DateReader dates);

}  // namespace databases
