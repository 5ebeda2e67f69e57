#include "host/features/monitoring/otlp.hpp"

#include <charconv>

#include "base/json/json_value.hpp"
#include "base/json/json_writer.hpp"
#include "base/version/version.hpp"
#include "model/names.hpp"

namespace stepd::daemon {
namespace {

struct Attribute {
  std::string_view key;
  std::string_view value;
  std::string_view kind = "stringValue";
};

void write_attribute(text::JsonWriter& out, const Attribute& attribute) {
  out.begin_object();
  out.member("key", attribute.key);
  out.key("value");
  out.begin_object();
  out.member(attribute.kind, attribute.value);
  out.end_object();
  out.end_object();
}

std::string nanoseconds_of(engine::TimePoint time) {
  return std::to_string(std::chrono::nanoseconds(time.time_since_epoch()).count());
}

void write_attributes(text::JsonWriter& out, const engine::TraceSpan& span) {
  out.key("attributes");
  out.begin_array();
  write_attribute(out, {"stepd.job", engine::to_text(span.job)});
  write_attribute(out, {"stepd.tenant", span.tenant});
  write_attribute(out, {"stepd.outcome", span.outcome});
  if (!span.error_code.empty()) write_attribute(out, {"error.type", span.error_code});
  if (span.iteration) {
    write_attribute(out, {"stepd.iteration", std::to_string(*span.iteration), "intValue"});
  }
  if (!span.step.empty()) {
    write_attribute(out, {"stepd.step", span.step});
    write_attribute(out, {"stepd.phase", engine::name_of(span.phase)});
  }
  if (span.call != 0) {
    write_attribute(out, {"stepd.call", std::to_string(span.call), "intValue"});
    write_attribute(out, {"stepd.attempt", std::to_string(span.attempt), "intValue"});
  }
  out.end_array();
}

void write_span(text::JsonWriter& out, const engine::TraceSpan& span) {
  constexpr int kind_internal = 1;
  constexpr int kind_consumer = 5;
  constexpr int status_error = 2;
  out.begin_object();
  out.member("traceId", engine::trace_id_of(span.own));
  out.member("spanId", engine::span_id_of(span.own));
  if (span.parent.span != 0) out.member("parentSpanId", engine::span_id_of(span.parent));
  out.member("name", span.name);
  out.member("kind", span.step.empty() && !span.iteration ? kind_consumer : kind_internal);
  out.member("startTimeUnixNano", nanoseconds_of(span.began));
  out.member("endTimeUnixNano", nanoseconds_of(span.ended));
  write_attributes(out, span);
  out.key("status");
  out.begin_object();
  if (span.failed) out.member("code", status_error);
  out.end_object();
  out.end_object();
}

}  // namespace

std::string otlp_of(std::span<const engine::TraceSpan> spans, std::string_view service) {
  std::string body = R"({"resourceSpans":[{"resource":{"attributes":[)";
  text::JsonWriter resource(body);
  write_attribute(resource, {"service.name", service});
  write_attribute(resource, {"service.version", program_version()});
  body += R"(]},"scopeSpans":[{"scope":{"name":"stepd"},"spans":[)";
  text::JsonWriter out(body);
  for (const engine::TraceSpan& span : spans) write_span(out, span);
  body += "]}]}]}";
  return body;
}

RejectedSpans rejected_spans_in(std::string_view response) {
  const auto json = text::parsed(response, 16);
  if (!json) return {};
  // Protobuf's JSON mapping allows a 64-bit integer as a string or as a number.
  const auto field = [&root = *json](std::string_view pointer) -> std::string {
    boost::system::error_code missing;
    const boost::json::value* value = root.find_pointer(pointer, missing);
    if (value == nullptr) return {};
    return value->is_string() ? std::string(value->get_string()) : text::text_of(*value);
  };
  RejectedSpans rejected{.reason = field("/partialSuccess/errorMessage").substr(0, 200)};
  for (char& each : rejected.reason) {
    if (each < ' ' || each > '~') each = '?';
  }
  if (rejected.reason.empty()) rejected.reason = "no reason is given";
  const std::string count = field("/partialSuccess/rejectedSpans");
  std::from_chars(count.data(), count.data() + count.size(), rejected.count);
  return rejected;
}

}  // namespace stepd::daemon
