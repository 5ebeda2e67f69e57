#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "host/model/id.hpp"
#include "host/model/phase.hpp"
#include "host/model/time.hpp"

/// The lines that a call has logged, and the bytes in which a store keeps them.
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

}  // namespace stepd::engine
