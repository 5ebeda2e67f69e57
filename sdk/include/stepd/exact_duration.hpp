/// Any std::chrono duration is written as a text that reads back as the same value: "200ms",
/// "-40ms", "500ns" or "0.000020833333333333333s".
#pragma once

#include <algorithm>
#include <chrono>
#include <cmath>
#include <limits>
#include <locale>
#include <optional>
#include <sstream>
#include <stepd/bad_value.hpp>
#include <stepd/duration_text.hpp>
#include <stepd/separate_compilation.hpp>
#include <string>
#include <string_view>
#include <type_traits>

namespace stepd::detail {

inline constexpr const char* no_duration = "must be a duration such as 200ms, 30s, 5m or 2h";

/// Returns nothing if the text is no duration. A long double holds every 64-bit count exactly.
[[nodiscard]] std::optional<long double> nanoseconds_in(std::string_view text);

/// Rounds to whole microseconds at `precision` 0, to nanoseconds at 1, and then to so many decimals
/// of a second.
[[nodiscard]] std::string rounded_duration_text(long double nanoseconds, int precision);

template <class T>
inline constexpr long double nanoseconds_per_tick = 1e9L * T::period::num / T::period::den;

/// Returns nothing if the type cannot hold the value.
template <class T>
[[nodiscard]] std::optional<T> duration_of(long double nanoseconds) {
  using Count = typename T::rep;
  const long double ticks = nanoseconds / nanoseconds_per_tick<T>;
  const long double held = std::is_floating_point_v<Count> ? ticks : std::round(ticks);
  // The tolerance covers only the rounding of a long double.
  if (std::abs(held - ticks) > std::abs(ticks) * 1e-18L ||
      held < static_cast<long double>(std::numeric_limits<Count>::lowest()) ||
      held > static_cast<long double>(std::numeric_limits<Count>::max())) {
    return std::nullopt;
  }
  return T(static_cast<Count>(held));
}

template <class T>
[[nodiscard]] T exact_duration_from(std::string_view text, const ValuePath& path) {
  const auto nanoseconds = nanoseconds_in(text);
  if (!nanoseconds) throw BadValue(path.pointer(), no_duration);
  if (const auto value = duration_of<T>(*nanoseconds)) return *value;
  const bool is_in_range =
      duration_of<T>(std::trunc(*nanoseconds / nanoseconds_per_tick<T>) * nanoseconds_per_tick<T>)
          .has_value();
  throw BadValue(path.pointer(), is_in_range ? "is finer than this step can tell"
                                             : "is outside the range of this step's duration type");
}

template <class T>
[[nodiscard]] std::string exact_duration_text(T duration, const ValuePath& path) {
  const long double nanoseconds =
      static_cast<long double>(duration.count()) * nanoseconds_per_tick<T>;
  constexpr int decimals_max = 60;
  for (int precision = 0; precision <= decimals_max;
       precision = precision == 1 ? 10 : precision + 1) {
    std::string text = rounded_duration_text(nanoseconds, precision);
    const auto read = nanoseconds_in(text);
    if (read && duration_of<T>(*read) == duration) return text;
  }
  // Only a long double, or less than 1e-40 s, loses its last digits.
  if (std::isfinite(nanoseconds)) return rounded_duration_text(nanoseconds, decimals_max);
  throw BadValue(path.pointer(), "must be a finite duration");
}

#if STEPD_DEFINITIONS

STEPD_INLINE std::optional<long double> nanoseconds_in(std::string_view text) {
  if (const auto plain = duration_from(text))
    return static_cast<long double>(plain->count()) * 1000;
  const std::size_t end = std::min(text.find_first_not_of("-.0123456789"), text.size());
  std::istringstream digits{std::string(text.substr(0, end))};
  digits.imbue(std::locale::classic());
  long double count = 0;
  if (!(digits >> count) || !digits.eof()) return std::nullopt;
  if (text.substr(end) == "ns") return count;
  for (const auto& unit : duration_units) {
    if (unit.name == text.substr(end))
      return count * static_cast<long double>(unit.microseconds * 1000);
  }
  return std::nullopt;
}

STEPD_INLINE std::string rounded_duration_text(long double nanoseconds, int precision) {
  if (precision == 0)
    return duration_text(std::chrono::microseconds(std::llround(nanoseconds / 1000)));
  if (precision == 1) return std::to_string(std::llround(nanoseconds)) + "ns";
  std::ostringstream text;
  text.imbue(std::locale::classic());
  text.precision(precision);
  text << std::fixed << nanoseconds / 1e9L << 's';
  return text.str();
}

#endif

}  // namespace stepd::detail
