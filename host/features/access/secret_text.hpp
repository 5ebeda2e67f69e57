#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace stepd::access {

/// So many bytes that nobody can guess, in hexadecimal digits.
[[nodiscard]] std::string random_digits(std::size_t bytes);

/// SHA-256 in hexadecimal digits. What has 256 bits of chance needs no slower one.
[[nodiscard]] std::string hash_of(std::string_view text);

/// Takes as long for every wrong text of one length.
[[nodiscard]] bool same_secret(std::string_view one, std::string_view other);

}  // namespace stepd::access
