#pragma once

#include <array>
#include <cstddef>
#include <string_view>
#include <utility>

/// The enumerators of an enum that counts up from 0 without a gap, by the names they have in the
/// source, so that nobody lists them once more.
namespace stepd::engine {

/// Empty for a number that has no enumerator. The compiler writes `value =
/// stepd::engine::Pin::exact` into the name of the function, and `value = (stepd::engine::Pin)3`.
template <auto value>
consteval std::string_view name_in_source() {
  std::string_view name = __PRETTY_FUNCTION__;
  name.remove_prefix(name.find("value = "));
  name = name.substr(0, name.find_first_of(";]"));
  if (name.find('(') != std::string_view::npos) return {};
  return name.substr(name.rfind(':') + 1);
}

template <class Enum, std::size_t from = 0>
consteval std::size_t count_enumerators() {
  if constexpr (name_in_source<static_cast<Enum>(from)>().empty())
    return from;
  else
    return count_enumerators<Enum, from + 1>();
}

/// By value.
template <class Enum>
inline constexpr auto enumerators = []<std::size_t... at>(std::index_sequence<at...>) {
  return std::array{name_in_source<static_cast<Enum>(at)>()...};
}
(std::make_index_sequence<count_enumerators<Enum>()>{});

}  // namespace stepd::engine
