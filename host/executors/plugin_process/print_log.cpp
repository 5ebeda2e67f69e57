#include "host/executors/plugin_process/print_log.hpp"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <utility>
#include <vector>

#include "base/encoding/utf8.hpp"

namespace stepd::contained {
namespace {

constexpr std::size_t line_bytes_max = 16U << 10U;
constexpr std::size_t last_bytes_max = 2000;
constexpr int blocks_at_a_time = 16;

}  // namespace

bool PrintLog::take_from(int descriptor) {
  const std::scoped_lock one_at_a_time(reading_);
  std::array<char, 4096> block{};
  for (int taken = 0; taken < blocks_at_a_time; ++taken) {
    const ssize_t length = ::read(descriptor, block.data(), block.size());
    if (length < 0 && errno == EINTR) continue;
    if (length < 0 && errno == EAGAIN) return true;
    if (length <= 0) return false;
    take({block.data(), static_cast<std::size_t>(length)});
  }
  return true;
}

void PrintLog::take(std::string_view bytes) {
  std::vector<std::string> lines;
  {
    const std::scoped_lock lock(mutex_);
    last_.append(bytes);
    if (last_.size() > last_bytes_max) last_.erase(0, last_.size() - last_bytes_max);
    line_.append(bytes);
    std::size_t begin = 0;
    while (true) {
      // A line that is too long goes on as the next.
      const std::size_t end = std::min(line_.find('\n', begin), begin + line_bytes_max);
      if (end >= line_.size()) break;
      lines.push_back(line_.substr(begin, end - begin));
      begin = line_[end] == '\n' ? end + 1 : end;
    }
    line_.erase(0, begin);
  }
  for (const std::string& line : lines) on_line_(text::readable(line, line_bytes_max));
}

void PrintLog::finish() {
  std::string line;
  {
    const std::scoped_lock lock(mutex_);
    line = std::exchange(line_, {});
  }
  if (!line.empty()) on_line_(text::readable(line, line_bytes_max));
}

void PrintLog::begin_anew() {
  finish();
  const std::scoped_lock lock(mutex_);
  last_.clear();
}

std::string PrintLog::last() const {
  const std::scoped_lock lock(mutex_);
  return last_;
}

}  // namespace stepd::contained
