#include "plugins/http/connections/signed_jwt.hpp"

#include <Poco/UUIDGenerator.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>

#include <array>
#include <boost/json/serialize.hpp>
#include <stdexcept>
#include <stepd/once.hpp>
#include <stepd/plugin.hpp>
#include <vector>

#include "base/encoding/base64.hpp"
#include "plugins/http/connections/token_cache.hpp"

namespace http {
namespace {

using Bytes = std::vector<unsigned char>;

[[nodiscard]] std::string base64url(const std::string& bytes) {
  return Poco::translate(stepd::text::base64(bytes), "+/=", "-_");
}

[[nodiscard]] bool is_rsa(const SigningKey& key) {
  return EVP_PKEY_is_a(key.key.get(), "RSA") == 1;
}

[[nodiscard]] bool is_p256(const SigningKey& key) {
  std::array<char, 32> curve{};
  EVP_PKEY_get_group_name(key.key.get(), curve.data(), curve.size(), nullptr);
  return std::string_view{curve.data()} == "prime256v1";
}

[[nodiscard]] SigningKey key_in_pem(const std::string& pem) {
  SigningKey read{.key = private_key_in(pem)};
  if (is_rsa(read) || is_p256(read)) return read;
  ERR_clear_error();
  throw std::runtime_error{"has a key that is neither RSA nor P-256: make another"};
}

/// OpenSSL returns the two numbers of ECDSA in DER, but JWS wants them plain (RFC 7518, 3.4).
[[nodiscard]] Bytes plain_ecdsa(const Bytes& der) {
  const unsigned char* start = der.data();
  const std::unique_ptr<ECDSA_SIG, void (*)(ECDSA_SIG*)> numbers{
      d2i_ECDSA_SIG(nullptr, &start, static_cast<long>(der.size())), ECDSA_SIG_free};
  if (!numbers) throw std::bad_alloc{};
  Bytes plain(64);
  BN_bn2binpad(ECDSA_SIG_get0_r(numbers.get()), plain.data(), 32);
  BN_bn2binpad(ECDSA_SIG_get0_s(numbers.get()), plain.data() + 32, 32);
  return plain;
}

[[nodiscard]] std::string jwt_signature(const SigningKey& key, const std::string& text) {
  const std::unique_ptr<EVP_MD_CTX, void (*)(EVP_MD_CTX*)> state{EVP_MD_CTX_new(), EVP_MD_CTX_free};
  Bytes signature(static_cast<std::size_t>(EVP_PKEY_get_size(key.key.get())));
  std::size_t size = signature.size();
  const auto* const bytes = reinterpret_cast<const unsigned char*>(text.data());
  if (!state ||
      EVP_DigestSignInit(state.get(), nullptr, EVP_sha256(), nullptr, key.key.get()) != 1 ||
      EVP_DigestSign(state.get(), signature.data(), &size, bytes, text.size()) != 1) {
    ERR_clear_error();
    throw LoginFailed{"its key cannot sign: copy or download it again"};
  }
  signature.resize(size);
  if (!is_rsa(key)) signature = plain_ecdsa(signature);
  return {signature.begin(), signature.end()};
}

}  // namespace

PrivateKey private_key_in(const std::string& pem) {
  const std::unique_ptr<BIO, int (*)(BIO*)> source{
      BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())), BIO_free};
  // Without this function, OpenSSL would ask the terminal for a password.
  const auto no_password = [](char*, int, int, void*) { return -1; };
  PrivateKey key{PEM_read_bio_PrivateKey(source.get(), nullptr, no_password, nullptr),
                 EVP_PKEY_free};
  ERR_clear_error();
  if (key) return key;
  if (pem.find("ENCRYPTED") != std::string::npos) {
    throw std::runtime_error{"has a key with a passphrase: remove that with openssl pkey"};
  }
  throw std::runtime_error{"has no whole private key in PEM format: copy or download it again"};
}

bool is_signing_key(const std::string& secret) {
  return secret.find("-----BEGIN ") != std::string::npos;
}

SigningKey signing_key_in(const std::string& content) {
  if (content.find('\0') != std::string::npos) {
    throw std::runtime_error{"is no plain text (UTF-16 or PKCS #12, perhaps): use JSON or PEM"};
  }
  const auto text = Poco::trim(content.substr(content.starts_with("\xef\xbb\xbf") ? 3 : 0));
  if (text.find_first_of("{}") == std::string::npos) return key_in_pem(text);
  auto fields = fields_in(text);
  if (fields.empty()) throw std::runtime_error{"is not valid JSON: download the key again"};
  for (const std::string name : {"private_key", "client_email"}) {
    if (!fields[name].empty()) continue;
    throw std::runtime_error{"lacks " + name + ": use the key file of a service account"};
  }
  SigningKey read = key_in_pem(fields["private_key"]);
  read.id = fields["private_key_id"];
  read.account = fields["client_email"];
  read.token_url = fields["token_uri"];
  return read;
}

std::string signed_jwt(const SigningKey& key, Headers header, const Headers& claims,
                       std::chrono::sys_seconds now) {
  constexpr std::chrono::minutes lifetime{3};
  header["alg"] = is_rsa(key) ? "RS256" : "ES256";
  header.emplace("typ", "JWT");
  if (!key.id.empty()) header.emplace("kid", key.id);
  boost::json::object payload;
  for (const auto& [name, value] : claims) payload[name] = value;
  payload["iat"] = now.time_since_epoch().count();
  payload["exp"] = (now + lifetime).time_since_epoch().count();
  payload["jti"] = Poco::UUIDGenerator{}.createRandom().toString();
  const auto text = base64url(stepd::detail::json_text_of(header)) + "." +
                    base64url(boost::json::serialize(payload));
  return text + "." + base64url(jwt_signature(key, text));
}

Headers claims_in(const std::string& jwt) {
  const auto begin = jwt.find('.') + 1;
  auto digits = Poco::translate(jwt.substr(begin, jwt.find('.', begin) - begin), "-_", "+/");
  digits.resize((digits.size() + 3) / 4 * 4, '=');
  return fields_in(stepd::once_output(digits).value_or(""));
}

}  // namespace http
