#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "host/core/rules/trace_span.hpp"

namespace stepd::daemon {

/// An ExportTraceServiceRequest of OpenTelemetry's protocol, in its JSON encoding: ids in
/// hexadecimal digits, 64 bits as texts, enumerations as numbers.
[[nodiscard]] std::string otlp_of(std::span<const engine::TraceSpan> spans,
                                  std::string_view service);

/// The `partialSuccess` of a collector's response. Rejected spans must not be sent again.
struct RejectedSpans {
  std::uint64_t count = 0;
  std::string reason{};  // printable ASCII, at most 200 bytes
};

/// Reads an ExportTraceServiceResponse in its JSON encoding. Any other text rejects nothing.
[[nodiscard]] RejectedSpans rejected_spans_in(std::string_view response);

}  // namespace stepd::daemon
