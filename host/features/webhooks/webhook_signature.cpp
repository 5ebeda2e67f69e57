#include "host/features/webhooks/webhook_signature.hpp"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdlib>
#include <optional>
#include <stdexcept>
#include <vector>

#include "base/encoding/base64.hpp"
#include "base/encoding/hexadecimal.hpp"
#include "base/time/span.hpp"
#include "host/features/access/secret_text.hpp"

namespace stepd::http {
namespace {

const EVP_MD* algorithm_of(SignatureHash hash) {
  if (hash == SignatureHash::sha1) return EVP_sha1();
  return hash == SignatureHash::sha512 ? EVP_sha512() : EVP_sha256();
}

const unsigned char* unsigned_bytes(std::string_view text) {
  return reinterpret_cast<const unsigned char*>(text.data());
}

std::string expected_signature(const SignatureFormat& format, std::string_view key,
                               std::string_view content) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
  unsigned size = 0;
  if (HMAC(algorithm_of(format.hash), key.data(), static_cast<int>(key.size()),
           unsigned_bytes(content), content.size(), digest.data(), &size) == nullptr) {
    throw std::runtime_error("OpenSSL cannot compute an HMAC");
  }
  const std::span<const unsigned char> bytes(digest.data(), size);
  return format.encoding == SignatureEncoding::hex ? text::hexadecimal(bytes) : text::base64(bytes);
}

/// Svix signs as Standard Webhooks does, under other header names.
bool signs_as_standard(SignatureScheme scheme) {
  return scheme == SignatureScheme::standard || scheme == SignatureScheme::svix;
}

/// The key that a Standard Webhooks secret encodes in Base64, or nothing if it is not Base64.
std::string standard_key(std::string_view secret) {
  constexpr std::string_view prefix = "whsec_";
  if (secret.starts_with(prefix)) secret.remove_prefix(prefix.size());
  return text::from_base64(secret, text::Base64Padding::ignored).value_or("");
}

/// The entries of the signature's header that start with `prefix`, without it.
std::vector<std::string_view> entries_after(std::string_view prefix, std::string_view header,
                                            SignatureScheme scheme) {
  std::string_view separators;
  if (signs_as_standard(scheme)) separators = " ";
  if (scheme == SignatureScheme::stripe) separators = ", ";
  std::vector<std::string_view> found;
  while (!header.empty()) {
    const std::string_view entry = header.substr(0, header.find_first_of(separators));
    if (entry.starts_with(prefix)) found.push_back(entry.substr(prefix.size()));
    header.remove_prefix(std::min(entry.size() + 1, header.size()));
  }
  return found;
}

/// What a request claims, before anything of it is believed.
struct SignatureClaim {
  std::vector<std::string_view> signatures{};
  std::string preamble{};  // The sender signs it together with the body that follows.
  std::optional<std::int64_t> unix_time{};
  std::string fault{};
};

SignatureClaim signature_claim(const SignatureFormat& format, const Head& head,
                               std::string_view header) {
  SignatureClaim claim{.signatures = entries_after(format.prefix, header, format.scheme)};
  if (claim.signatures.empty()) {
    return {.fault = "the header " + format.header + " has no signature that starts with \"" +
                     format.prefix + "\": check the webhook's scheme"};
  }
  std::string_view timestamp;
  if (signs_as_standard(format.scheme)) {
    const bool is_svix = format.scheme == SignatureScheme::svix;
    const std::string id_header = is_svix ? "svix-id" : "webhook-id";
    const std::string_view id = head.field(id_header).value_or("");
    if (id.empty()) {
      return {.fault = "the header " + id_header + " is missing: check the webhook's scheme"};
    }
    claim.preamble.append(id).append(".");
    timestamp = head.field(is_svix ? "svix-timestamp" : "webhook-timestamp").value_or("");
  } else if (format.scheme == SignatureScheme::slack) {
    claim.preamble.append("v0:");
    timestamp = head.field("X-Slack-Request-Timestamp").value_or("");
  } else if (format.scheme == SignatureScheme::stripe) {
    const auto times = entries_after("t=", header, format.scheme);
    timestamp = times.empty() ? "" : times.front();
  } else {
    return claim;
  }
  std::int64_t seconds = -1;
  const auto read = std::from_chars(timestamp.data(), timestamp.data() + timestamp.size(), seconds);
  if (seconds < 0 || read.ptr != timestamp.data() + timestamp.size()) {
    return {.fault = "the signature has no timestamp in whole seconds: check the webhook's scheme"};
  }
  claim.unix_time = seconds;
  claim.preamble.append(timestamp).append(format.scheme == SignatureScheme::slack ? ":" : ".");
  return claim;
}

bool is_signed_with(std::string_view key, const SignatureFormat& format,
                    const SignatureClaim& claim, std::string_view content) {
  if (key.empty()) return false;
  const std::string expected = expected_signature(format, key, content);
  return std::ranges::any_of(claim.signatures, [&](std::string_view signature) {
    return format.encoding == SignatureEncoding::hex
               ? access::same_secret(in_lower_case(signature), expected)
               : access::same_secret(signature, expected);
  });
}

SignatureVerdict check_timestamp(std::int64_t unix_time, engine::Duration tolerance,
                                 engine::TimePoint now) {
  using std::chrono::floor;
  using std::chrono::seconds;
  const std::int64_t clock = floor<seconds>(now.time_since_epoch()).count();
  const std::int64_t distance = std::abs(clock - unix_time);
  if (distance <= floor<seconds>(tolerance).count()) return {};
  return {SignatureVerdict::Kind::untimely,
          "the signature's timestamp is " + std::to_string(distance) + "s in the " +
              (unix_time < clock ? "past" : "future") + ", and the tolerance is " +
              text::to_text(tolerance) + ": sign the request again, or check both clocks"};
}

/// The prefix is an authentication scheme, whose case does not matter (RFC 9110, 11.1).
SignatureVerdict check_token(const SignatureFormat& format, std::span<const std::string> secrets,
                             std::string_view header) {
  if (!in_lower_case(header).starts_with(in_lower_case(format.prefix))) {
    return {SignatureVerdict::Kind::invalid, "the header " + format.header +
                                                 " does not start with \"" + format.prefix +
                                                 "\": check the webhook's prefix"};
  }
  // Comparing hashes hides the secret's length too.
  const std::string given = access::hash_of(header.substr(format.prefix.size()));
  const bool matches = std::ranges::any_of(secrets, [&](const std::string& secret) {
    return !secret.empty() && access::same_secret(given, access::hash_of(secret));
  });
  if (matches) return {};
  return {SignatureVerdict::Kind::invalid,
          "the token in " + format.header + " does not match: give the sender the secret"};
}

}  // namespace

SignatureFormat signature_format(SignatureScheme scheme) {
  switch (scheme) {
    case SignatureScheme::standard:
      return {scheme, "webhook-signature", "v1,", SignatureHash::sha256, SignatureEncoding::base64};
    case SignatureScheme::github:
      return {scheme, "X-Hub-Signature-256", "sha256="};
    case SignatureScheme::stripe:
      return {scheme, "Stripe-Signature", "v1="};
    case SignatureScheme::slack:
      return {scheme, "X-Slack-Signature", "v0="};
    case SignatureScheme::svix:
      return {scheme, "svix-signature", "v1,", SignatureHash::sha256, SignatureEncoding::base64};
    case SignatureScheme::token:
      return {scheme, "Authorization", "Bearer "};
    case SignatureScheme::hmac:
      break;
  }
  return {};
}

SignatureVerdict check_signature(const SignatureFormat& format,
                                 std::span<const std::string> secrets, const Head& head,
                                 std::string_view body, engine::TimePoint now) {
  const std::string_view header = head.field(format.header).value_or("");
  if (header.empty()) {
    return {SignatureVerdict::Kind::invalid,
            "the header " + format.header +
                " is missing: give the sender the secret, or check the scheme"};
  }
  if (format.scheme == SignatureScheme::token) return check_token(format, secrets, header);
  const SignatureClaim claim = signature_claim(format, head, header);
  if (!claim.fault.empty()) return {SignatureVerdict::Kind::invalid, claim.fault};
  std::string content = claim.preamble;
  content.append(body);
  const bool is_standard = signs_as_standard(format.scheme);
  const bool matches = std::ranges::any_of(secrets, [&](const std::string& secret) {
    // Some Standard Webhooks senders, `http.request` among them, can use a secret undecoded.
    return (is_standard && is_signed_with(standard_key(secret), format, claim, content)) ||
           is_signed_with(secret, format, claim, content);
  });
  if (!matches) {
    return {SignatureVerdict::Kind::invalid,
            "the signature in " + format.header +
                " does not match: check the secret, and that no proxy changes the body"};
  }
  if (!claim.unix_time) return {};
  return check_timestamp(*claim.unix_time, format.tolerance, now);
}

std::string in_lower_case(std::string_view text) {
  std::string lower(text);
  for (char& letter : lower) {
    if (letter >= 'A' && letter <= 'Z') letter = static_cast<char>(letter - 'A' + 'a');
  }
  return lower;
}

}  // namespace stepd::http
