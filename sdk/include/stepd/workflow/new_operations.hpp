#pragma once

#include <cstddef>
#include <map>
#include <stepd/separate_compilation.hpp>
#include <string>
#include <utility>
#include <vector>

namespace stepd::detail {

/// Holds the requests of the operations that the host has not been given yet. They are queued, and
/// start in the order of their numbers. Only the function's thread may call this class.
class NewOperations final {
 public:
  using Started = std::vector<std::pair<std::size_t, std::string>>;

  void queue(std::size_t number, std::string request);
  /// Removes an operation from the queue. Returns false if it was not there.
  [[nodiscard]] bool drop(std::size_t number);
  [[nodiscard]] bool has_queued() const { return !queued_.empty(); }

  /// Puts a field, which ends in a comma, into a request that is still held.
  void add_field(std::size_t number, const char* field);

  /// Starts the oldest queued operation, and returns its number.
  [[nodiscard]] std::size_t start_next();
  [[nodiscard]] const Started& started() const { return started_; }
  [[nodiscard]] std::size_t bytes_before_last() const { return bytes_before_last_; }
  /// Call it when the host has recorded the started operations.
  void forget_started();
  /// Frees the request of the operation that has started last.
  void free_last() { std::string().swap(started_.back().second); }

 private:
  std::map<std::size_t, std::string> queued_;
  Started started_;
  std::size_t bytes_before_last_ = 0;
};

#if STEPD_DEFINITIONS

STEPD_INLINE void NewOperations::queue(std::size_t number, std::string request) {
  queued_.emplace_hint(queued_.end(), number, std::move(request));
}

STEPD_INLINE bool NewOperations::drop(std::size_t number) { return queued_.erase(number) != 0; }

STEPD_INLINE void NewOperations::add_field(std::size_t number, const char* field) {
  if (const auto found = queued_.find(number); found != queued_.end()) {
    found->second.insert(1, field);
  }
  for (auto& [each, request] : started_) {
    if (each == number && !request.empty()) request.insert(1, field);
  }
}

STEPD_INLINE std::size_t NewOperations::start_next() {
  auto next = queued_.extract(queued_.begin());
  if (!started_.empty()) bytes_before_last_ += started_.back().second.size();
  started_.emplace_back(next.key(), std::move(next.mapped()));
  return next.key();
}

STEPD_INLINE void NewOperations::forget_started() {
  started_.clear();
  bytes_before_last_ = 0;
}

#endif

}  // namespace stepd::detail
