#pragma once

#include <chrono>
#include <stepd/client/job.hpp>
#include <stepd/duration_text.hpp>
#include <string>
#include <utility>

namespace stepd::client {

/// A time in a search: a point of the system clock, a duration back from now, or a text such as
/// "2d" or "2030-12-31". The constructors are implicit, so that a filter reads `.since = 2h`.
class SearchTime {
 public:
  SearchTime() = default;
  // NOLINTBEGIN(google-explicit-constructor)
  /// A text that stepd reads.
  SearchTime(std::string text) : text_(std::move(text)) {}
  /// The same from a string literal.
  SearchTime(const char* text) : text_(text) {}
  /// This long before the request.
  template <class Count, class Period>
  SearchTime(std::chrono::duration<Count, Period> ago)
      : text_(stepd::detail::duration_text(std::chrono::ceil<std::chrono::microseconds>(ago))) {}
  /// This instant, rounded down to a microsecond.
  template <class Unit>
  SearchTime(std::chrono::time_point<std::chrono::system_clock, Unit> time) {
    const auto second = std::chrono::floor<std::chrono::seconds>(time);
    const auto fraction = std::chrono::floor<std::chrono::microseconds>(time - second);
    text_ = detail::json_of(second).get_string().c_str();
    text_.insert(text_.size() - 1, "." + std::to_string(1'000'000 + fraction.count()).substr(1));
  }
  // NOLINTEND(google-explicit-constructor)

  /// Returns what the API takes, or an empty text if no time is set.
  [[nodiscard]] const std::string& text() const { return text_; }

 private:
  std::string text_;
};

}  // namespace stepd::client
