#pragma once

#include <memory>

#include "storage/exchange.hpp"
#include "storage/sqlite/database.hpp"
#include "storage/sqlite/job_rows.hpp"
#include "storage/sqlite/job_writer.hpp"

namespace stepd::storage::sqlite {

/// The exchange's rows, within transactions of the caller's. All are borrowed and outlive it.
[[nodiscard]] std::unique_ptr<ExchangeRows> exchange_rows(Database& database, JobWriter& jobs,
                                                          JobRows& rows, LetterRows& letters);

}  // namespace stepd::storage::sqlite
