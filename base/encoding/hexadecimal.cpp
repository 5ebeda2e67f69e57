#include "base/encoding/hexadecimal.hpp"

#include <boost/algorithm/hex.hpp>

namespace stepd::text {

std::string hexadecimal(std::string_view bytes) {
  std::string digits(2 * bytes.size(), '\0');
  boost::algorithm::hex_lower(bytes.begin(), bytes.end(), digits.data());
  return digits;
}

std::string hexadecimal(std::span<const unsigned char> bytes) {
  return hexadecimal({reinterpret_cast<const char*>(bytes.data()), bytes.size()});
}

std::optional<std::string> from_hexadecimal(std::string_view digits) try {
  return boost::algorithm::unhex(std::string(digits));
} catch (const boost::algorithm::hex_decode_error&) {
  return std::nullopt;
}

}  // namespace stepd::text
