#pragma once

#include <cstddef>
#include <string>

namespace stepd::plugin {

/// What a plugin has thrown, readable: "std::out_of_range: map::at", "int: no std::exception". In a
/// catch block only.
[[nodiscard]] std::string thrown_words(std::size_t bytes_max);

}  // namespace stepd::plugin
