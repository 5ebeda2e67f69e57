#pragma once

#include <cxxabi.h>

#include <cstdlib>
#include <memory>
#include <stepd/separate_compilation.hpp>
#include <string>
#include <typeinfo>

namespace stepd::detail {

/// The type of what has been thrown, as its author writes it: "std::out_of_range". In a catch block
/// only.
[[nodiscard]] std::string thrown_type();

#if STEPD_DEFINITIONS

STEPD_INLINE std::string thrown_type() {
  const std::type_info* const type = abi::__cxa_current_exception_type();
  if (type == nullptr) return "something from another language";
  const std::unique_ptr<char, decltype(&std::free)> name(
      abi::__cxa_demangle(type->name(), nullptr, nullptr, nullptr), &std::free);
  return name == nullptr ? type->name() : name.get();
}

#endif

}  // namespace stepd::detail
