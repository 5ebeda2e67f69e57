#pragma once

#include <chrono>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "base/http/head.hpp"
#include "model/time.hpp"

namespace stepd::http {

/// The enumerators of these three types are the words of a definition.
enum class SignatureScheme : std::uint8_t { standard, github, stripe, hmac, slack, svix, token };
enum class SignatureHash : std::uint8_t { sha256, sha512, sha1 };
enum class SignatureEncoding : std::uint8_t { hex, base64 };

/// How a sender signs its requests.
struct SignatureFormat {
  SignatureScheme scheme = SignatureScheme::hmac;
  std::string header{};
  std::string prefix{};  // It precedes each signature in the header.
  SignatureHash hash = SignatureHash::sha256;
  SignatureEncoding encoding = SignatureEncoding::hex;
  engine::Duration tolerance = std::chrono::minutes(5);  // It applies to a signed timestamp.
};

/// The format that a scheme prescribes. `hmac` leaves the header to the definition. The sources
/// are the Standard Webhooks specification, GitHub's "Validating webhook deliveries" and
/// the libraries of Stripe for Node.js, Slack for Python and Svix for Go.
[[nodiscard]] SignatureFormat signature_format(SignatureScheme scheme);

/// `untimely` means that the signature is correct, but its timestamp is beyond the tolerance.
struct SignatureVerdict {
  enum class Kind : std::uint8_t { valid, invalid, untimely } kind = Kind::valid;
  std::string reason{};  // It quotes neither a secret nor a signature.
};

/// Checks the signature of the raw body, or the token, against each secret in constant time.
[[nodiscard]] SignatureVerdict check_signature(const SignatureFormat& format,
                                               std::span<const std::string> secrets,
                                               const Head& head, std::string_view body,
                                               engine::TimePoint now);

/// Converts the ASCII letters of a text.
[[nodiscard]] std::string in_lower_case(std::string_view text);

}  // namespace stepd::http
