#include <openssl/evp.h>

#include <array>
#include <string>
#include <utility>

#include "base/cel/conversions.hpp"
#include "base/cel/functions.hpp"
#include "base/cel/json_output.hpp"
#include "base/json/json_check.hpp"

// These are the functions of CEL's extension for encoders, and ours for JSON and digests.
namespace stepd::expression {
namespace {

/// RFC 4648, section 4.
constexpr std::string_view base64_letters =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

Value call_base64_encode(const Call& call) {
  std::string encoded;
  std::uint32_t bits = 0;
  unsigned count = 0;
  for (const char byte : call.first.string) {
    bits = (bits << 8U) | static_cast<unsigned char>(byte);
    for (count += 8; count >= 6; count -= 6) encoded += base64_letters[(bits >> (count - 6)) & 63U];
  }
  if (count != 0) encoded += base64_letters[(bits << (6 - count)) & 63U];
  encoded.append((4 - encoded.size() % 4) % 4, '=');
  return call.evaluation.built(std::move(encoded));
}

/// Padding is optional and line breaks are ignored, as in CEL's implementation for Go.
Value call_base64_decode(const Call& call) {
  call.evaluation.charge(call.first.string.size());
  std::string letters(call.first.string);
  std::erase_if(letters, [](char letter) { return letter == '\r' || letter == '\n'; });
  if (letters.size() % 4 == 0 && letters.ends_with('=')) {
    letters.resize(letters.size() - (letters.ends_with("==") ? 2 : 1));
  }
  if (letters.size() % 4 == 1 || letters.find_first_not_of(base64_letters) != std::string::npos) {
    return call.evaluation.fail("{1} is not base64; for the URL form, replace - by + and _ by /",
                                call.first);
  }
  std::string decoded;
  std::uint32_t bits = 0;
  unsigned count = 0;
  for (const char letter : letters) {
    bits = (bits << 6U) | static_cast<std::uint32_t>(base64_letters.find(letter));
    for (count += 6; count >= 8; count -= 8) decoded += static_cast<char>(bits >> (count - 8));
  }
  return bytes_value(call.evaluation.built(std::move(decoded)).string);
}

Value call_sha256(const Call& call) {
  constexpr std::size_t digest_cost = 256;
  const std::string_view data = call.first.string;
  call.evaluation.charge(digest_cost + data.size());
  std::string digest(32, '\0');
  if (EVP_Digest(data.data(), data.size(), reinterpret_cast<unsigned char*>(digest.data()), nullptr,
                 EVP_sha256(), nullptr) != 1) {
    return call.evaluation.fail("OpenSSL does not offer SHA-256; check its configuration");
  }
  return call.evaluation.built(hexadecimal(digest));
}

Value call_parse_json(const Call& call) {
  Evaluation& evaluation = call.evaluation;
  evaluation.charge(call.first.string.size());
  if (const auto fault = text::find_fault(call.first.string, nesting_max)) {
    return evaluation.fail("{1} is not valid JSON: [2]", call.first,
                           evaluation.built(fault->message));
  }
  return evaluation.variable("parse_json(…)", call.first.string);
}

Value call_to_json(const Call& call) {
  auto json = json_of(call.evaluation, call.first);
  if (auto* written = std::get_if<std::string>(&json)) {
    return call.evaluation.keep(std::move(*written));
  }
  const Failure& failure = *std::get<const Failure*>(json);
  return call.evaluation.fail(failure.format, failure.first, failure.second);
}

constexpr auto encoding_table = std::to_array<Function>({
    {"base64.encode", Style::function, 1, 1, "base64.encode(text)", call_base64_encode, "b"},
    {"base64.decode", Style::function, 1, 1, "base64.decode(text)", call_base64_decode, "s"},
    {"sha256", Style::function, 1, 1, "sha256(text)", call_sha256, "b"},
    {"parse_json", Style::function, 1, 1, "parse_json(text)", call_parse_json, "b"},
    {"to_json", Style::function, 1, 1, "to_json(value)", call_to_json},
});

}  // namespace

std::span<const Function> encoding_functions() { return encoding_table; }

}  // namespace stepd::expression
