#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "model/id.hpp"
#include "model/phase.hpp"
#include "model/time.hpp"

/// What a call has logged or streamed, and the bytes in which a store keeps it.
namespace stepd::engine {

struct LoggedLine {
  TimePoint at{};
  std::int32_t level = 0;  // 0 is debug, 1 info, 2 warning and 3 error.
  std::string text{};
  std::string fields{};  // This is a JSON object, or empty.
  friend bool operator==(const LoggedLine&, const LoggedLine&) = default;
};

/// Consecutive lines of one call.
struct CallLines {
  std::string job_name{};
  std::string step{};
  Phase phase = Phase::execute;
  std::uint32_t attempt = 0;
  std::vector<LoggedLine> lines{};
  friend bool operator==(const CallLines&, const CallLines&) = default;
};

/// The bytes have a checksum that also covers the job's id.
[[nodiscard]] std::string encode_lines(const CallLines& lines, JobId job);
/// Throws UnreadableRecord if the bytes are damaged.
[[nodiscard]] CallLines decode_lines(std::string bytes, JobId job);

/// Consecutive chunks of one call's stream.
struct CallChunks {
  JobId job{};
  std::string step{};
  Phase phase = Phase::execute;
  std::uint32_t attempt = 0;
  std::uint64_t first_index = 0;
  std::vector<std::string> chunks{};  // Each is JSON, or is empty because it was left out.
};

/// They work like the two above. `outermost` is the job that keeps the stream.
[[nodiscard]] std::string encode_chunks(const CallChunks& chunks, JobId outermost);
[[nodiscard]] CallChunks decode_chunks(std::string bytes, JobId outermost);

}  // namespace stepd::engine
