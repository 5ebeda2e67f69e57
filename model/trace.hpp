#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "model/id.hpp"

namespace stepd::engine {

/// A place in a trace, as W3C Trace Context names one.
struct TraceLink {
  std::uint64_t trace_high = 0;
  std::uint64_t trace_low = 0;
  std::uint64_t span = 0;  // 0: the trace begins here
  bool sampled = false;
  std::string state{};  // the caller's `tracestate`, passed on as it is (X30)
  friend bool operator==(const TraceLink&, const TraceLink&) = default;
};

/// Nothing: it is malformed, and by the standard to be passed over.
[[nodiscard]] std::optional<TraceLink> parse_traceparent(std::string_view text);
[[nodiscard]] std::string traceparent_of(const TraceLink& link);
/// What is passed on of a `tracestate` header: the entries that fit 512 bytes, or nothing if it has
/// characters that the standard does not allow (W3C Trace Context, 3.3).
[[nodiscard]] std::string tracestate_to_keep(std::string_view text);
/// 32 and 16 hexadecimal digits.
[[nodiscard]] std::string trace_id_of(const TraceLink& link);
[[nodiscard]] std::string span_id_of(const TraceLink& link);

/// The spans of one job. Their ids are functions of store, job and call, so that a trace goes on
/// over a restart though nothing of it is recorded (X31).
class JobTrace {
 public:
  /// Without a `caller` the job begins a trace, and the share `ratio` of those is sampled.
  JobTrace(JobId job, StoreName store, const std::optional<TraceLink>& caller, double ratio);

  [[nodiscard]] const TraceLink& caller() const { return caller_; }
  [[nodiscard]] TraceLink job() const { return call(0); }
  [[nodiscard]] TraceLink call(std::uint64_t number) const;

 private:
  std::uint64_t seed_;
  TraceLink caller_;
};

}  // namespace stepd::engine
