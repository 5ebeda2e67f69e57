#pragma once

#include <curl/curl.h>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "plugins/http/content_coding.hpp"
#include "plugins/http/exchange.hpp"

namespace http {

/// Collects a response from libcurl's callbacks, within its bounds. One thread.
class Receiver final {
 public:
  explicit Receiver(const Bounds& bounds) : bounds_{bounds} {}

  /// These two return false to end the transfer. They throw FileError.
  [[nodiscard]] bool take_header(std::string_view line);
  [[nodiscard]] bool take_body(std::string_view bytes);

  /// Returns nothing if the transfer that ended with `code` has left no usable response. Throws
  /// ExchangeFailed if the response is malformed, unless the bounds accept that.
  [[nodiscard]] std::optional<Incoming> finish(CURLcode code);

 private:
  [[nodiscard]] bool is_success() const { return incoming_.head.status / 100 == 2; }
  [[nodiscard]] Incoming unreadable(std::string why);
  void begin_body(std::string_view start);
  [[nodiscard]] bool store(std::string_view bytes);

  const Bounds& bounds_;
  Incoming incoming_;
  enum class Stage : std::uint8_t { status, headers, before_body, body } stage_ = Stage::status;
  std::size_t head_bytes_ = 0;
  std::string last_name_;  // A folded line continues this header.
  std::optional<Inflater> inflater_;
};

}  // namespace http
