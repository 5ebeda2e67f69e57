#pragma once

#include <cstddef>
#include <optional>
#include <string>

namespace dtm {

/// Decompresses a response body by its `Content-Encoding`: gzip or deflate (RFC 9110, 8.4.1).
/// Returns nothing for another coding, for damaged or truncated data, and beyond `bytes_max`.
[[nodiscard]] std::optional<std::string> decompressed(std::string body, const std::string& coding,
                                                      std::size_t bytes_max);

}  // namespace dtm
