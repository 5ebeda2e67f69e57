#pragma once

#include <boost/json/object.hpp>
#include <cstdint>
#include <string>
#include <string_view>

#include "host/features/dtm/dtm_transaction.hpp"
#include "host/features/scope.hpp"

/// The job of a transaction. Its name is "dtm." and the type, its steps are those of plugins/dtm,
/// and its `args` hold what `query` shows of the request.
namespace stepd::http {

[[nodiscard]] std::string dtm_key(std::string_view gid);

/// The options as the steps take them. The `delay` of a message counts from `now`.
[[nodiscard]] boost::json::object dtm_manner_of(const DtmTransaction& transaction,
                                                engine::TimePoint now);

/// Whether a new saga or message runs at once. Transactions of the other types begin as prepared.
enum class DtmStart : std::uint8_t { prepared, submitted };

struct DtmOffered {
  engine::JobId job{};
  bool is_new = false;  // otherwise the gid was taken meanwhile, and names this job
};
/// Stores the job. Throws Refusal, before it builds the job if that would be too large.
[[nodiscard]] DtmOffered offer_dtm_job(const Scope& scope, const DtmTransaction& transaction,
                                       DtmStart start);

/// Throws Refusal if `bytes` is above `bytes_max`.
void check_dtm_size(std::string_view subject, std::uint64_t bytes, std::uint64_t bytes_max);

}  // namespace stepd::http
