#include "base/schema/text_format.hpp"

#include <algorithm>
#include <string>

#include "base/time/instant.hpp"
#include "base/time/span.hpp"

namespace stepd::text {
namespace {

/// As the SDK reads them into an argument: a whole number and its unit.
bool is_duration(std::string_view text) {
  const std::size_t unit = std::min(text.find_first_not_of("0123456789"), text.size());
  return text.find_first_of("0123456789. ", unit) == text.npos && parse_span(text).has_value();
}

/// An exact duration may also have a sign, a fraction, or nanoseconds as its unit.
bool is_exact_duration(std::string_view text) {
  if (text.starts_with('-')) text.remove_prefix(1);
  std::string whole(text);
  if (const std::size_t point = text.find('.'); point != text.npos) {
    const std::size_t end = text.find_first_not_of("0123456789", point + 1);
    if (end == point + 1 || text.find_first_not_of("0123456789") != point) return false;
    whole.erase(point, end - point);
  }
  if (whole.size() > 2 && whole.find_first_not_of("0123456789") == whole.size() - 2 &&
      whole.ends_with("ns")) {
    whole = ("000" + whole).substr(0, whole.size() - 2) + "us";
  }
  return is_duration(whole);
}

/// RFC 3339 with capital letters, at most nine decimals, and Z or an offset.
bool is_time(std::string_view text) {
  const auto is_in_utc = [](const std::string& time) {
    return parse_instant(time).has_value() && time[10] == 'T';
  };
  if (text.ends_with('Z')) return is_in_utc(std::string(text));
  const std::size_t sign = text.find_last_of("+-");
  return sign != text.npos && is_in_utc(std::string(text.substr(0, sign)) + 'Z') &&
         text.size() - sign == 6 &&
         is_in_utc("2000-01-01T" + std::string(text.substr(sign + 1)) + ":00Z");
}

/// With a host, without a user, and with a path; what else is wrong with it, the one who calls it
/// finds out.
bool is_http_url(std::string_view text) {
  constexpr std::string_view scheme = "http://";
  const bool is_word = std::ranges::all_of(text, [](char c) { return c > ' ' && c < 0x7f; });
  if (!is_word || !text.starts_with(scheme)) return false;
  text.remove_prefix(scheme.size());
  const std::size_t path = text.find('/');
  if (path == text.npos) return false;
  std::string_view host = text.substr(0, path);
  const std::size_t colon = host.rfind(':');
  const bool names_port = colon != host.npos && host.find(']', colon) == host.npos;
  if (names_port) {
    const std::string_view port = host.substr(colon + 1);
    if (port.empty() || !std::ranges::all_of(port, [](char c) { return c >= '0' && c <= '9'; })) {
      return false;
    }
    host = host.substr(0, colon);
  }
  return !host.empty() && host.find('@') == host.npos;
}

}  // namespace

std::string_view unmet_format(std::string_view format, std::string_view text) {
  if ((format == "stepd-duration" && !is_duration(text)) ||
      (format == "stepd-exact-duration" && !is_exact_duration(text))) {
    return "a duration such as 200ms, 30s, 5m or 2h, of at most 36525 days";
  }
  if (format == "stepd-time" && !is_time(text)) {
    return "an RFC 3339 time with its zone, such as 2026-03-01T12:00:00Z or "
           "2026-03-01T13:00:00+01:00";
  }
  if (format == "http-url" && !is_http_url(text)) return "a URL such as http://HOST:PORT/PATH";
  return {};
}

}  // namespace stepd::text
