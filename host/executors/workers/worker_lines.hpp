#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "host/executors/workers/workers.hpp"

namespace stepd::workers {

/// Encodes the list for other hosts. Each line is a record to which later versions may append.
[[nodiscard]] std::string encode_lines(const std::vector<WorkerLine>& lines);
/// Returns no lines if the bytes cannot be read.
[[nodiscard]] std::vector<WorkerLine> decode_lines(std::string_view bytes);

}  // namespace stepd::workers
