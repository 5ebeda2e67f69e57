#pragma once

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

namespace brokers {

/// Stands before hiredis, which would hold a string of any length in memory. A string that is too
/// long is dropped as it comes, and then stands as a number: its length (RESP 2).
class RedisSieve {
 public:
  explicit RedisSieve(std::size_t bytes_max) : bytes_max_{bytes_max} {}

  /// What is to be read of the next bytes from the server.
  [[nodiscard]] std::string passed(std::string_view bytes) {
    std::string kept;
    while (!bytes.empty()) {
      if (left_ == 0) {
        line_ += bytes.front();
        bytes.remove_prefix(1);
        if (line_.back() != '\n' && line_.size() < line_bytes_max) continue;
        begin_string();
      } else {
        const std::size_t part = std::min(left_, bytes.size());
        if (!is_dropping()) kept += bytes.substr(0, part);
        bytes.remove_prefix(part);
        left_ -= part;
      }
      if (!is_dropping()) kept += std::exchange(line_, {});
    }
    return kept;
  }

 private:
  static constexpr std::size_t line_bytes_max = 4096;

  [[nodiscard]] bool is_dropping() const { return left_ != 0 && line_.starts_with(':'); }
  void begin_string() {
    std::uint32_t length = 0;
    const auto read = std::from_chars(line_.data() + 1, line_.data() + line_.size(), length);
    if (line_.front() != '$' || read.ec != std::errc{}) return;
    left_ = std::size_t{length} + 2;
    if (length > bytes_max_) line_.front() = ':';
  }

  std::size_t bytes_max_;
  std::string line_;      // that is not passed on yet
  std::size_t left_ = 0;  // of a string, with its line end
};

}  // namespace brokers
