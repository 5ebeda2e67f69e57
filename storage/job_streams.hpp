#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "model/id.hpp"
#include "storage/job_logs.hpp"

namespace stepd::storage {

/// A store keeps at least the last rows of a stream that fit into this size.
inline constexpr std::uint64_t stream_bytes = 4U << 20U;

/// Consecutive chunks of one call, in the stream of a job and its bodies.
struct StreamRow {
  std::int64_t number = 0;          // The store sets it. The numbers rise in the order of commits.
  std::uint64_t chunks_before = 0;  // The store counts them over all earlier rows.
  std::uint64_t call = 0;
  std::uint32_t chunks = 0;
  std::string bytes{};  // See `engine::encode_chunks`.
};

/// A store keeps a stream as a second log, under the job's negated id. Only storage/ uses these.
[[nodiscard]] constexpr engine::JobId stream_key(engine::JobId job) { return {-job.value}; }
[[nodiscard]] constexpr bool is_stream_key(engine::JobId key) { return key.value < 0; }
[[nodiscard]] constexpr engine::JobId job_of_key(engine::JobId key) {
  return is_stream_key(key) ? stream_key(key) : key;
}

/// Returns the row as `JobLogWriter` takes it, for the stream of the outermost job.
[[nodiscard]] inline LogChunk stored_form(engine::JobId job, StreamRow row) {
  return {.call = {stream_key(job), row.call}, .lines = row.chunks, .bytes = std::move(row.bytes)};
}

/// Returns the oldest rows of the job's stream whose numbers are above `after`.
[[nodiscard]] inline std::vector<StreamRow> stream_rows(JobLogReader& reader, engine::JobId job,
                                                        std::int64_t after, std::size_t limit) {
  const LogRange range{.job = stream_key(job), .after = after, .with_descendants = false};
  std::vector<StreamRow> rows;
  for (auto& [number, chunk, below] : reader.log_chunks(range, limit)) {
    rows.push_back({.number = number,
                    .chunks_before = chunk.dropped,
                    .call = chunk.call.number,
                    .chunks = chunk.lines,
                    .bytes = std::move(chunk.bytes)});
  }
  return rows;
}

}  // namespace stepd::storage
