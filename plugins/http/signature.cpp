#include "plugins/http/signature.hpp"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <algorithm>
#include <new>

#include "base/encoding/base64.hpp"
#include "base/encoding/hexadecimal.hpp"
#include "base/encoding/url.hpp"

namespace http {
namespace {

[[nodiscard]] std::string webhook_key(const std::string& secret) {
  constexpr std::string_view prefix = "whsec_";
  if (!secret.starts_with(prefix)) return secret;
  auto digits = secret.substr(prefix.size());
  digits.erase(digits.find_last_not_of('=') + 1);  // padding is optional
  std::ranges::replace(digits, '=', 'A');          // Padding in the middle counts as zeros.
  const auto key = stepd::text::from_base64(digits, stepd::text::Base64Padding::ignored);
  return key && !key->empty() ? *key : secret;
}

}  // namespace

Digest hmac_sha256(std::string_view text, std::string_view key) {
  Digest digest{};
  const auto* made = HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
                          reinterpret_cast<const unsigned char*>(text.data()), text.size(),
                          digest.data(), nullptr);
  if (made == nullptr) throw std::bad_alloc{};  // nothing else can fail here
  return digest;
}

std::string signature_of(std::string_view body, std::string_view secret) {
  return "sha256=" + stepd::text::hexadecimal(hmac_sha256(body, secret));
}

std::string webhook_signature(const Webhook& webhook, const std::vector<std::string>& secrets) {
  std::string content{webhook.id};
  content.append(".").append(webhook.timestamp).append(".").append(webhook.body);
  std::string signatures;
  for (const auto& secret : secrets) {
    const Digest digest = hmac_sha256(content, webhook_key(secret));
    signatures.append(signatures.empty() ? "v1," : " v1,").append(stepd::text::base64(digest));
  }
  return signatures;
}

std::string webhook_id(std::string_view key) { return stepd::text::percent_encoded(key, ".%"); }

}  // namespace http
