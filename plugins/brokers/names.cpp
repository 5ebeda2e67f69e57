#include "plugins/brokers/names.hpp"

#include <openssl/evp.h>

#include <algorithm>
#include <array>
#include <random>

#include "base/encoding/hexadecimal.hpp"

namespace brokers {
namespace {

/// Up to the next separator, and takes it off.
[[nodiscard]] std::string_view next_word(std::string_view& text, char separator) {
  const std::size_t end = std::min(text.find(separator), text.size());
  const std::string_view word = text.substr(0, end);
  text.remove_prefix(std::min(end + 1, text.size()));
  return word;
}

}  // namespace

std::string fingerprint(std::initializer_list<std::string_view> parts) {
  std::string text;
  for (const std::string_view part : parts) {
    text += std::to_string(part.size()) + ":";
    text += part;
  }
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
  EVP_Digest(text.data(), text.size(), digest.data(), nullptr, EVP_sha256(), nullptr);
  return stepd::text::hexadecimal({digest.data(), 16});
}

std::string new_name() {
  std::random_device chance;
  std::string name;
  for (int part = 0; part < 4; ++part) name += std::to_string(chance()) + "-";
  return name;
}

std::string client_name(const std::string& client, const std::string& source) {
  return client + "-" + fingerprint({source}).substr(0, 8);
}

std::string wildcard_part(std::string_view pattern, std::string_view topic, char separator) {
  std::string part;
  const auto add = [&](std::string_view word) {
    if (!part.empty()) part += separator;
    part += word;
  };
  while (!pattern.empty() && !topic.empty()) {
    const std::string_view wanted = next_word(pattern, separator);
    if (wanted == "#" || wanted == ">") {
      add(topic);
      break;
    }
    const std::string_view word = next_word(topic, separator);
    if (wanted == "+" || wanted == "*") add(word);
  }
  return part;
}

}  // namespace brokers
