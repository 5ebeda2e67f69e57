#pragma once

#include <mutex>
#include <string>
#include <string_view>
#include <vector>

namespace stepd::contained {

/// Finds a sanitizer's latest report among the lines that a process prints. Any thread.
class SanitizerReport final {
 public:
  void take(std::string_view line);
  [[nodiscard]] std::vector<std::string> lines() const;

 private:
  mutable std::mutex mutex_;  // It guards what follows.
  std::vector<std::string> lines_;
  std::size_t bytes_ = 0;
  bool is_open_ = false;
};

}  // namespace stepd::contained
