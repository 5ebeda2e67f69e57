#include "model/trace.hpp"

#include <algorithm>
#include <charconv>

#include "model/bits.hpp"

namespace stepd::engine {
namespace {

constexpr std::size_t traceparent_bytes = 55;

std::uint64_t hexadecimal_in(std::string_view text) {
  std::uint64_t number = 0;
  std::from_chars(text.data(), text.data() + text.size(), number, 16);
  return number;
}

bool is_shaped_as_traceparent(std::string_view text) {
  for (std::size_t at = 0; at < traceparent_bytes; ++at) {
    const char each = text[at];
    const bool is_digit = (each >= '0' && each <= '9') || (each >= 'a' && each <= 'f');
    if (at == 2 || at == 35 || at == 52 ? each != '-' : !is_digit) return false;
  }
  // A later version may say more behind it.
  return text.size() == traceparent_bytes ||
         (!text.starts_with("00") && text[traceparent_bytes] == '-');
}

}  // namespace

std::optional<TraceLink> parse_traceparent(std::string_view text) {
  if (text.size() < traceparent_bytes || text.starts_with("ff")) return std::nullopt;
  if (!is_shaped_as_traceparent(text)) return std::nullopt;
  const TraceLink link{.trace_high = hexadecimal_in(text.substr(3, 16)),
                       .trace_low = hexadecimal_in(text.substr(19, 16)),
                       .span = hexadecimal_in(text.substr(36, 16)),
                       .sampled = (hexadecimal_in(text.substr(53, 2)) & 1U) != 0};
  if ((link.trace_high | link.trace_low) == 0 || link.span == 0) return std::nullopt;
  return link;
}

std::string traceparent_of(const TraceLink& link) {
  std::string text;
  text.reserve(traceparent_bytes);
  text += "00-";
  append_digits(text, link.trace_high);
  append_digits(text, link.trace_low);
  text += '-';
  append_digits(text, link.span);
  text += link.sampled ? "-01" : "-00";
  return text;
}

std::string tracestate_to_keep(std::string_view text) {
  constexpr std::size_t bytes_max = 512;
  std::string kept(text);
  std::ranges::replace(kept, '\t', ' ');
  if (std::ranges::any_of(kept, [](char each) { return each < ' ' || each > '~'; })) return {};
  if (kept.size() <= bytes_max) return kept;
  const std::size_t comma = kept.rfind(',', bytes_max);
  return kept.substr(0, comma == std::string::npos ? 0 : comma);
}

std::string trace_id_of(const TraceLink& link) { return traceparent_of(link).substr(3, 32); }

std::string span_id_of(const TraceLink& link) { return traceparent_of(link).substr(36, 16); }

JobTrace::JobTrace(JobId job, StoreName store, const std::optional<TraceLink>& caller, double ratio)
    : seed_(spread(static_cast<std::uint64_t>(job.value) ^ store.value)) {
  constexpr double of_53_bits = 0x1p-53;
  caller_ =
      caller.value_or(TraceLink{.trace_high = static_cast<std::uint64_t>(job.value),
                                .trace_low = seed_,
                                .sampled = static_cast<double>(seed_ >> 11U) * of_53_bits < ratio});
}

TraceLink JobTrace::call(std::uint64_t number) const {
  TraceLink link = caller_;
  link.span = spread(seed_ + number) | 1U;
  return link;
}

}  // namespace stepd::engine
