#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace stepd::contained {

/// Libraries such as jemalloc need more static thread-local storage than `dlopen` has by default.
inline constexpr std::string_view loader_tunables = "glibc.rtld.optional_static_tls=4096";

/// Returns the part of this process's environment that plugins may see. `patterns` add to the
/// default names; one that ends with a star stands for all names that begin so.
[[nodiscard]] std::vector<std::string> inherited_environment(
    const std::vector<std::string>& patterns);

/// Adds "NAME=value", in place of any variable of that name.
void set_variable(std::vector<std::string>& environment, const std::string& variable);

/// Replaces each "{process}".
[[nodiscard]] std::string with_process_number(std::string variable, std::uint32_t number);

}  // namespace stepd::contained
