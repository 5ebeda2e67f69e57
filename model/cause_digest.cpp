#include "model/cause_digest.hpp"

#include <openssl/evp.h>

#include <algorithm>
#include <array>
#include <boost/uuid/uuid_io.hpp>
#include <stdexcept>

namespace stepd::engine {

/// Boost's generator gives the same, but its SHA-1 costs a message saga several per cent.
std::string cause_digest(std::initializer_list<std::string_view> parts) {
  boost::uuids::uuid id{};
  std::string name;
  name.reserve(256);
  name.append(id.size(), '\0');  // the nil namespace
  // With its length before each part, ("ab", "c") differs from ("a", "bc").
  for (const std::string_view part : parts) {
    name.append(std::to_string(part.size())).append(1, ':').append(part);
  }
  static const EVP_MD* const sha1 = EVP_MD_fetch(nullptr, "SHA1", nullptr);
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
  if (EVP_Digest(name.data(), name.size(), digest.data(), nullptr, sha1, nullptr) != 1) {
    throw std::runtime_error("OpenSSL does not offer SHA-1");
  }
  // Version 5 and the variant of RFC 9562.
  digest[6] = static_cast<unsigned char>((digest[6] & 0x0fU) | 0x50U);
  digest[8] = static_cast<unsigned char>((digest[8] & 0x3fU) | 0x80U);
  std::copy_n(digest.begin(), id.size(), id.begin());
  return boost::uuids::to_string(id);
}

std::string root_of_firing(std::uint64_t lineage, std::string_view cause) {
  return cause_digest({"firing", std::to_string(lineage), cause});
}

std::string root_of_job_key(std::uint64_t lineage, std::string_view tenant, std::string_view key) {
  return cause_digest({"key", std::to_string(lineage), tenant, key});
}

std::string in_generation(std::string digest, std::uint32_t generation) {
  if (generation == 0) return digest;
  return cause_digest({"generation", digest, std::to_string(generation)});
}

}  // namespace stepd::engine
