#include "host/features/access/secret_text.hpp"

#include <openssl/crypto.h>
#include <openssl/rand.h>

#include <stdexcept>

#include "base/encoding/hexadecimal.hpp"
#include "base/system/sha256.hpp"

namespace stepd::access {

std::string random_digits(std::size_t bytes) {
  std::string chance(bytes, '\0');
  if (RAND_bytes(reinterpret_cast<unsigned char*>(chance.data()), static_cast<int>(bytes)) != 1) {
    throw std::runtime_error("OpenSSL has no random bytes");
  }
  return text::hexadecimal(chance);
}

std::string hash_of(std::string_view text) { return text::hexadecimal(plugin::sha256(text)); }

bool same_secret(std::string_view one, std::string_view other) {
  return one.size() == other.size() && CRYPTO_memcmp(one.data(), other.data(), one.size()) == 0;
}

}  // namespace stepd::access
