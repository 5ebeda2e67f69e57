#include "base/encoding/base64.hpp"

#include <algorithm>
#include <boost/archive/iterators/base64_from_binary.hpp>
#include <boost/archive/iterators/binary_from_base64.hpp>
#include <boost/archive/iterators/transform_width.hpp>

namespace stepd::text {
namespace {

namespace iterators = boost::archive::iterators;
using Base64Encoder = iterators::base64_from_binary<iterators::transform_width<const char*, 6, 8>>;
using Base64Decoder = iterators::transform_width<iterators::binary_from_base64<const char*>, 8, 6>;

bool is_base64_digit(char letter) {
  return (letter >= 'A' && letter <= 'Z') || (letter >= 'a' && letter <= 'z') ||
         (letter >= '0' && letter <= '9') || letter == '+' || letter == '/';
}

}  // namespace

std::string base64(std::string_view bytes) {
  std::string text((bytes.size() + 2) / 3 * 4, '=');
  std::copy(Base64Encoder(bytes.begin()), Base64Encoder(bytes.end()), text.data());
  return text;
}

std::string base64(std::span<const unsigned char> bytes) {
  return base64({reinterpret_cast<const char*>(bytes.data()), bytes.size()});
}

std::optional<std::string> from_base64(std::string_view text, Base64Padding padding) {
  const std::string_view digits = text.substr(0, text.find_last_not_of('=') + 1);
  const std::size_t signs = text.size() - digits.size();
  const bool is_padded = text.size() % 4 == 0 && signs <= 2;
  const bool is_unpadded = text.size() % 4 != 1 && signs == 0;
  const bool ends_well = is_padded || padding == Base64Padding::ignored ||
                         (is_unpadded && padding == Base64Padding::optional);
  if (!ends_well || !std::ranges::all_of(digits, is_base64_digit)) return std::nullopt;
  std::string bytes(digits.size() * 3 / 4, '\0');
  std::copy_n(Base64Decoder(digits.begin()), bytes.size(), bytes.data());
  return bytes;
}

std::optional<std::string> from_base64_lines(std::string text, Base64Padding padding) {
  std::erase_if(text, [](char letter) { return letter == '\r' || letter == '\n'; });
  return from_base64(text, padding);
}

}  // namespace stepd::text
