#pragma once

#include <atomic>
#include <cstddef>
#include <mutex>
#include <string>
#include <string_view>

#include "base/http/body.hpp"

namespace stepd::http {

/// A larger body counts against the listener's budget. The limit of connections bounds the others.
inline constexpr std::size_t ordinary_upload_bytes_max = std::size_t{1} << 20U;

/// What the large bodies of one listener share. Any thread.
struct UploadBudget {
  std::atomic<std::size_t> bytes_held = 0;
  std::mutex parsing;  // Parsing takes a multiple of a body's size, so large ones take turns.
};

/// Collects a body that may be large (G9). Only bytes that have arrived count against the budget,
/// so announcing a length takes no room from others. One thread at a time.
class LargeUpload {
 public:
  LargeUpload(Body& body, UploadBudget& budget) : body_(body), budget_(budget) {}
  ~LargeUpload() { budget_.bytes_held -= counted_; }
  LargeUpload(const LargeUpload&) = delete;
  LargeUpload& operator=(const LargeUpload&) = delete;

  /// Takes what has arrived, and says whether the body is complete. It throws as Body does, and a
  /// Refusal with 503 if the budget is used up.
  [[nodiscard]] bool gather();
  [[nodiscard]] std::string_view bytes() const { return bytes_; }
  /// Blocks while another large body is being parsed, unless this one has turned out small.
  [[nodiscard]] std::unique_lock<std::mutex> wait_for_turn();

 private:
  Body& body_;
  UploadBudget& budget_;
  std::string bytes_;
  std::size_t counted_ = 0;
};

}  // namespace stepd::http
