#pragma once

#include <stepd/plugin.h>

namespace stepd::contained {

/// What a call is told about itself, with its keys in a place that shows whether anybody has read
/// them: a page of memory that comes to be with the first look at it.
class KeyWatch final {
 public:
  /// Throws std::system_error when there is no such page to be had.
  explicit KeyWatch(const stepd_call& facts);
  ~KeyWatch();
  KeyWatch(const KeyWatch&) = delete;
  KeyWatch& operator=(const KeyWatch&) = delete;

  [[nodiscard]] const stepd_call& facts() const { return facts_; }
  /// True also where the system does not show a process its pages.
  [[nodiscard]] bool has_been_read() const;

 private:
  stepd_call facts_{};
  void* page_;
};

}  // namespace stepd::contained
