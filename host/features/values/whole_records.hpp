#pragma once

#include <cstddef>
#include <string>

#include "host/core/runtime/host.hpp"
#include "host/core/values/parts.hpp"
#include "model/record.hpp"

/// An export has whole values, also in its encoded records, and an import cuts them again (R3).
/// These functions throw StoreError and UnreadableRecord.
namespace stepd::http {

/// Returns the size of the job's records once their stand-ins are filled in.
[[nodiscard]] std::size_t whole_size_of(const engine::LoadedJob& job);

/// These return an encoded record without stand-ins.
[[nodiscard]] std::string whole_definition(std::string encoded, values::PartReader& parts);
[[nodiscard]] std::string whole_entries(std::string encoded, values::PartReader& parts);

/// Stores the large values of a job, and leaves their stand-ins in it. Returns false if it has
/// none.
[[nodiscard]] bool cut_imported(runtime::Host& host, engine::ImportedJob& job);

}  // namespace stepd::http
