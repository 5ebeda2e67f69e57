#pragma once

#include <string_view>

#include "base/http/reply.hpp"

namespace stepd::http {

inline constexpr std::string_view liveness_path = "/v1/health/live";
inline constexpr std::string_view readiness_path = "/v1/health/ready";

/// Probes are answered without a look at the caller, which could need the database (X48).
[[nodiscard]] inline bool is_probe(std::string_view path) {
  return path == liveness_path || path == readiness_path;
}

/// The answer to any request while the daemon has no API yet.
[[nodiscard]] Reply reply_while_starting(std::string_view path);

}  // namespace stepd::http
