#pragma once

#include <cstdint>

#include "model/id.hpp"

/// A store keeps the stream of a job and its bodies as a second log, under the job's negated id. In
/// its LogChunks, `lines` counts the row's chunks, `bytes` is from `engine::encode_chunks`, and the
/// store sets `dropped` to the number of chunks in all earlier rows.
namespace stepd::storage {

/// A store keeps at least the last rows of a stream that fit into this size.
inline constexpr std::uint64_t stream_bytes = 4U << 20U;

[[nodiscard]] constexpr engine::JobId stream_key(engine::JobId job) { return {-job.value}; }
[[nodiscard]] constexpr bool is_stream_key(engine::JobId key) { return key.value < 0; }
[[nodiscard]] constexpr engine::JobId job_of_key(engine::JobId key) {
  return is_stream_key(key) ? stream_key(key) : key;
}

}  // namespace stepd::storage
