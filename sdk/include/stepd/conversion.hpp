#pragma once

#include <array>
#include <chrono>
#include <concepts>
#include <cstdio>
#include <exception>
#include <ratio>
#include <stdexcept>
#include <stepd/bad_value.hpp>
#include <stepd/json_text.hpp>
#include <stepd/zoned_time.hpp>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

namespace stepd {

/// Makes a type usable in arguments and outputs, by converting it to a type that already is. That
/// type also supplies the schema. Specialise this template before the first step that uses `T`:
///
///     template <>
///     struct stepd::Conversion<Iban> {
///       static std::string to_json(const Iban& iban) { return iban.text(); }
///       static Iban from_json(const std::string& text) { return Iban(text); }
///     };
///
/// Either function refuses a value by throwing a std::exception, whose message reaches the user.
template <class T>
struct Conversion {};

/// A JSON object with the keywords that are added to the schema of a converted type, or of a class
/// with Boost.JSON's `tag_invoke`.
template <class T>
inline constexpr std::string_view json_schema = "{}";

namespace detail {

template <class T>
concept HasConversion = requires(const T& value) {
  Conversion<T>::to_json(value);
};

/// A path is recognised by its members, so that other plugins need not compile <filesystem>.
template <class T>
concept FilePath = requires(const T& path) {
  T::preferred_separator;
  { path.native() } -> std::same_as<const std::string&>;
};

/// The SDK does not depend on nlohmann's library, so it recognises that by its members too.
template <class T>
concept NlohmannJson = requires(const T& json) {
  typename T::json_pointer;
  { json.dump() } -> std::same_as<std::string>;
};

/// Runs a conversion, and adds the value's place to its error.
template <class Convert>
[[nodiscard]] auto converted_at(const ValuePath& path, Convert convert) {
  try {
    return convert();
  } catch (const BadValue& error) {
    throw BadValue(path.pointer() + error.pointer(), error.problem());
  } catch (const std::bad_alloc&) {
    throw;
  } catch (const std::exception& error) {
    throw BadValue(path.pointer(), error.what());
  }
}

template <class Path>
struct PathConversion {
  static std::string to_json(const Path& path) { return path.native(); }
  static Path from_json(const std::string& text) {
    if (text.find('\0') == std::string::npos) return Path(text);
    throw std::invalid_argument("must be a path, which cannot contain a null character");
  }
};

template <class Json>
struct NlohmannConversion {
  static JsonText to_json(const Json& json) { return JsonText(json.dump()); }
  static Json from_json(const JsonText& json) { return Json::parse(json.text()); }
};

__extension__ using WideInteger = __int128;

template <class Unit>
struct TimeConversion {
  using Time = std::chrono::sys_time<Unit>;
  /// 64 bits of nanoseconds end in the year 2262, so the arithmetic has 128.
  static constexpr WideInteger second = 1'000'000'000;
  static constexpr WideInteger unit = second * Unit::period::num / Unit::period::den;
  static_assert(second % Unit::period::den == 0,
                "stepd: the unit of a time_point must be a whole number of nanoseconds");

  static std::string to_json(const Time& time) {
    namespace chrono = std::chrono;
    constexpr chrono::sys_days first_day = chrono::year(0) / 1 / 1;
    constexpr WideInteger day = 86'400 * second;
    constexpr int days_max = 3'652'425;
    const WideInteger since =
        time.time_since_epoch().count() * unit - first_day.time_since_epoch().count() * day;
    if (since < 0 || since >= days_max * day) {
      throw std::out_of_range("must be a time in the years 0 to 9999");
    }
    const chrono::year_month_day date = first_day + chrono::days(static_cast<int>(since / day));
    const auto clock = static_cast<int>(since % day / second);
    std::array<char, 96> letters{};
    std::snprintf(letters.data(), letters.size(), "%04d-%02u-%02uT%02d:%02d:%02d.%09d",
                  static_cast<int>(date.year()), static_cast<unsigned>(date.month()),
                  static_cast<unsigned>(date.day()), clock / 3600, clock / 60 % 60, clock % 60,
                  static_cast<int>(since % second));
    std::string text = letters.data();
    while (text.ends_with("000")) text.resize(text.size() - 3);
    if (text.ends_with('.')) text.pop_back();
    return text + 'Z';
  }

  static Time from_json(const std::string& text) {
    const auto [time, fault] = parse_zoned_time(text);
    if (!time) throw std::invalid_argument(std::string(fault));
    const WideInteger since =
        time->utc.time_since_epoch().count() * second + time->fraction.count();
    if (since % unit != 0) {
      throw std::invalid_argument("is more precise than the step's time_point; round it");
    }
    if (since / unit < Unit::min().count() || since / unit > Unit::max().count()) {
      throw std::out_of_range(
          "is beyond the range of the step's time_point; nanoseconds cover the years 1678 to 2261");
    }
    return Time(Unit(static_cast<typename Unit::rep>(since / unit)));
  }
};

}  // namespace detail

/// A std::filesystem::path is a string.
template <detail::FilePath Path>
struct Conversion<Path> : detail::PathConversion<Path> {};

/// A nlohmann::json or nlohmann::ordered_json is any JSON.
template <detail::NlohmannJson Json>
struct Conversion<Json> : detail::NlohmannConversion<Json> {};

/// A time_point of the system clock is read with any zone, and written as RFC 3339 in UTC.
template <std::integral Count, class Period>
struct Conversion<std::chrono::sys_time<std::chrono::duration<Count, Period>>>
    : detail::TimeConversion<std::chrono::duration<Count, Period>> {};

/// The host checks a time when the job is submitted.
template <class Unit>
inline constexpr std::string_view json_schema<std::chrono::sys_time<Unit>> =
    R"({"format": "stepd-zoned-time", "description": "a time such as 2026-03-01T12:00:00Z"})";

}  // namespace stepd
