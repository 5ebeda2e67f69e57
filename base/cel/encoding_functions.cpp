#include <openssl/evp.h>

#include <array>
#include <string>
#include <utility>

#include "base/cel/functions.hpp"
#include "base/cel/json_output.hpp"
#include "base/encoding/base64.hpp"
#include "base/encoding/hexadecimal.hpp"
#include "base/json/json_check.hpp"
#include "base/json/stand_in.hpp"

// These are the functions of CEL's extension for encoders, and ours for JSON and digests.
namespace stepd::expression {
namespace {

Value call_base64_encode(const Call& call) {
  return call.evaluation.built(text::base64(call.first.string));
}

/// Padding is optional and line breaks are ignored, as in CEL's implementation for Go.
Value call_base64_decode(const Call& call) {
  call.evaluation.charge(call.first.string.size());
  auto decoded =
      text::from_base64_lines(std::string(call.first.string), text::Base64Padding::optional);
  if (!decoded) {
    return call.evaluation.fail("{1} is not base64; for the URL form, replace - by + and _ by /",
                                call.first);
  }
  return bytes_value(call.evaluation.built(*std::move(decoded)).string);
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
  return call.evaluation.built(text::hexadecimal(digest));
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
    if (text::has_stand_in(*written)) throw StandInRead{};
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
