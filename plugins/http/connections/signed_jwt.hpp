#pragma once

#include <openssl/types.h>

#include <chrono>
#include <memory>
#include <string>

#include "plugins/http/headers.hpp"

namespace http {

using PrivateKey = std::unique_ptr<EVP_PKEY, void (*)(EVP_PKEY*)>;

/// Reads a key of any type. Throws std::runtime_error with words that follow the file's name.
[[nodiscard]] PrivateKey private_key_in(const std::string& pem);

/// This is an RSA or P-256 key. Only Google's key file fills the other fields.
struct SigningKey {
  PrivateKey key;
  std::string id{};
  std::string account{};
  std::string token_url{};
};

/// Says whether a secret is meant as a private key, and so must never be sent.
[[nodiscard]] bool is_signing_key(const std::string& secret);

/// Reads a key in PEM format, or the JSON file of a Google service account. Throws
/// std::runtime_error with words that follow the file's name.
[[nodiscard]] SigningKey signing_key_in(const std::string& content);

/// Returns a JWT (RFC 7519) in RS256 or ES256 that is valid for three minutes. It adds `alg`, `typ`
/// and the key's `kid` to the header, and `iat`, `exp` and `jti` to the claims.
[[nodiscard]] std::string signed_jwt(const SigningKey& key, Headers header, const Headers& claims,
                                     std::chrono::sys_seconds now);

/// Returns the claims of a JWT without checking its signature, or none if the text is no JWT.
[[nodiscard]] Headers claims_in(const std::string& jwt);

}  // namespace http
