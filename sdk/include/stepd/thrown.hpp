#pragma once

#include <cxxabi.h>

#include <cstdlib>
#include <memory>
#include <stepd/separate_compilation.hpp>
#include <string>
#include <typeinfo>

namespace stepd::detail {

/// Returns a type's name as its author writes it: "std::out_of_range".
[[nodiscard]] std::string type_name(const char* mangled);

/// Returns the name of the type that has been thrown. Call it only in a catch block.
[[nodiscard]] std::string thrown_type();

#if STEPD_DEFINITIONS

STEPD_INLINE std::string type_name(const char* mangled) {
  const std::unique_ptr<char, decltype(&std::free)> name(
      abi::__cxa_demangle(mangled, nullptr, nullptr, nullptr), &std::free);
  return name == nullptr ? mangled : name.get();
}

STEPD_INLINE std::string thrown_type() {
  const std::type_info* const type = abi::__cxa_current_exception_type();
  return type == nullptr ? "something from another language" : type_name(type->name());
}

#endif

}  // namespace stepd::detail
