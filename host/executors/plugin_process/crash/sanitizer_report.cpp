#include "host/executors/plugin_process/crash/sanitizer_report.hpp"

#include "base/encoding/utf8.hpp"

namespace stepd::contained {

void SanitizerReport::take(std::string_view line) {
  constexpr std::size_t report_bytes_max = 24U << 10U;
  constexpr std::size_t part_bytes = 200;
  const auto has = [line](std::string_view part) { return line.find(part) != line.npos; };
  const std::scoped_lock lock(mutex_);
  if (has("ERROR: AddressSanitizer") || has("WARNING: ThreadSanitizer") ||
      has(": runtime error: ")) {
    lines_.clear();
    bytes_ = 0;
    is_open_ = true;
  }
  if (!is_open_) return;
  if (line.starts_with("SUMMARY: ")) is_open_ = false;
  const bool is_frame_of_host = has("stepd-plugin+0x") || has("stepd+0x");
  if (is_open_ && (is_frame_of_host || bytes_ > report_bytes_max)) return;
  // The name of a template can fill kilobytes, and the file and line come after it.
  lines_.push_back(line.size() <= 2 * part_bytes
                       ? std::string(line)
                       : text::readable(line.substr(0, part_bytes), part_bytes) + "..." +
                             text::readable(line.substr(line.size() - part_bytes), part_bytes));
  bytes_ += lines_.back().size() + 1;
}

std::vector<std::string> SanitizerReport::lines() const {
  const std::scoped_lock lock(mutex_);
  return lines_;
}

}  // namespace stepd::contained
