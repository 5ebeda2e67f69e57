#include "plugins/http/connections/aws_signature.hpp"

#include <Poco/DateTimeFormatter.h>
#include <Poco/DigestEngine.h>
#include <Poco/StringTokenizer.h>
#include <openssl/evp.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <memory>
#include <new>
#include <set>
#include <utility>

#include "base/encoding/url.hpp"
#include "plugins/http/connections/token_cache.hpp"
#include "plugins/http/signature.hpp"
#include "plugins/http/url.hpp"

namespace http {
namespace {

[[nodiscard]] Poco::StringTokenizer parts_of(const std::string& text, const char* separators) {
  return {text, separators, Poco::StringTokenizer::TOK_IGNORE_EMPTY};
}

[[nodiscard]] std::string body_hash(const Outgoing& outgoing) {
  const std::unique_ptr<EVP_MD_CTX, void (*)(EVP_MD_CTX*)> state{EVP_MD_CTX_new(), EVP_MD_CTX_free};
  if (!state || EVP_DigestInit(state.get(), EVP_sha256()) != 1) throw std::bad_alloc{};
  read_body(outgoing, [&state](std::string_view block) {
    EVP_DigestUpdate(state.get(), block.data(), block.size());
  });
  Poco::DigestEngine::Digest digest(32);
  EVP_DigestFinal(state.get(), digest.data(), nullptr);
  return Poco::DigestEngine::digestToHex(digest);
}

using stepd::text::percent_decoded_leniently;

[[nodiscard]] std::string encoded_path(const std::string& path) {
  return Poco::replace(percent_encoded(path), "%2F", "/");
}

[[nodiscard]] std::string canonical_query(const std::string& query) {
  std::multiset<std::pair<std::string, std::string>> fields;
  for (const std::string& field : parts_of(Poco::replace(query, "+", "%20"), "&")) {
    const auto sign = field.find('=');
    const auto value = sign == std::string::npos ? "" : field.substr(sign + 1);
    fields.emplace(percent_encoded(percent_decoded_leniently(field.substr(0, sign))),
                   percent_encoded(percent_decoded_leniently(value)));
  }
  std::string text;
  for (const auto& [name, value] : fields) {
    text.append(text.empty() ? "" : "&").append(name).append("=").append(value);
  }
  return text;
}

/// Returns the canonical path and query, each on its line. S3 signs an object's key as it is, and
/// every other service normalises the path and encodes it a second time.
[[nodiscard]] std::string canonicalize(std::string& target, bool is_s3) {
  const auto mark = target.find('?');
  const auto query = mark == std::string::npos ? "" : canonical_query(target.substr(mark + 1));
  const auto given = target.substr(0, mark);
  const auto path = is_s3 ? encoded_path(percent_decoded_leniently(given))
                          : std::filesystem::path{given}.lexically_normal().string();
  target = query.empty() ? path : path + "?" + query;
  return (is_s3 ? path : encoded_path(path)) + "\n" + query + "\n";
}

/// The other headers need no signature, and a proxy may change them.
[[nodiscard]] Headers signed_headers(const Outgoing& outgoing) {
  Headers headers{{"host", outgoing.url.getAuthority()}};
  for (const auto& [given, value] : outgoing.headers) {
    const auto name = Poco::toLower(given);
    if (!name.starts_with("x-amz") && !name.starts_with("content-") && !name.starts_with("if-") &&
        name != "range") {
      continue;
    }
    const auto words = parts_of(value, " \t");
    headers[name] = Poco::cat(std::string{" "}, words.begin(), words.end());
  }
  return headers;
}

/// Like AWS's SDK for Go, this drops a comment after the value, and quotes around it.
[[nodiscard]] std::string profile_value(const std::string& text) {
  const auto value = Poco::trim(text.substr(0, std::min(text.find(" #"), text.find(" ;"))));
  const bool is_quoted =
      value.size() > 1 && value.find_first_of("\"'") == 0 && value.back() == value.front();
  return is_quoted ? value.substr(1, value.size() - 2) : value;
}

}  // namespace

std::string sha256_hex(std::string_view text) { return body_hash({.body = std::string{text}}); }

AwsKeys aws_keys_in(const std::string& content) {
  Headers values;
  for (const std::string& line : parts_of(content, "\r\n")) {
    const auto sign = line.find('=');
    const auto name = Poco::toLower(Poco::trim(line.substr(0, sign)));
    if (sign == std::string::npos || !name.starts_with("aws_")) continue;
    if (!values.emplace(name, profile_value(line.substr(sign + 1))).second) {
      throw std::runtime_error{"has several profiles: keep only one"};
    }
  }
  AwsKeys keys{values["aws_access_key_id"], values["aws_secret_access_key"],
               values["aws_session_token"]};
  if (!keys.id.empty() && !keys.secret.empty()) return keys;
  throw std::runtime_error{
      "lacks aws_access_key_id or aws_secret_access_key: add both, or set access_key_id"};
}

void sign_for_aws(Outgoing& outgoing, const AwsKeys& keys, const AwsScope& scope) {
  const auto time = Poco::DateTimeFormatter::format(
      Poco::Timestamp::fromEpochTime(scope.time.time_since_epoch().count()), "%Y%m%dT%H%M%SZ");
  const auto payload = body_hash(outgoing);
  set_header(outgoing.headers, "X-Amz-Date", time);
  set_header(outgoing.headers, "X-Amz-Content-Sha256", payload);
  if (!keys.session_token.empty()) {
    set_header(outgoing.headers, "X-Amz-Security-Token", keys.session_token);
  }

  auto request = outgoing.method + "\n" + canonicalize(outgoing.target, scope.service == "s3");
  std::string names;
  for (const auto& [name, value] : signed_headers(outgoing)) {
    request.append(name).append(":").append(value).append("\n");
    names.append(names.empty() ? "" : ";").append(name);
  }
  request += "\n" + names + "\n" + payload;

  const auto path = time.substr(0, 8) + "/" + scope.region + "/" + scope.service + "/aws4_request";
  auto key = "AWS4" + keys.secret;
  for (const std::string& part : parts_of(path, "/")) {
    const Digest derived = hmac_sha256(part, key);
    key.assign(derived.begin(), derived.end());
  }
  const Digest signature =
      hmac_sha256("AWS4-HMAC-SHA256\n" + time + "\n" + path + "\n" + sha256_hex(request), key);
  set_header(
      outgoing.headers, "Authorization",
      "AWS4-HMAC-SHA256 Credential=" + keys.id + "/" + path + ", SignedHeaders=" + names +
          ", Signature=" + Poco::DigestEngine::digestToHex({signature.begin(), signature.end()}));
}

/// AWS names an error in a header, in XML's `Code` or in JSON's `__type`. The name may be
/// decorated, as in `namespace#Name:address`.
std::string aws_error_code(const Incoming& incoming) {
  std::string code = header_value(incoming.head.headers, "x-amzn-errortype");
  const std::string& body = incoming.body;
  constexpr std::string_view mark = "<Code>";
  if (code.empty() && body.starts_with('<')) {
    if (const auto at = body.find(mark); at != std::string::npos)
      code = body.substr(at + mark.size());
  } else if (code.empty()) {
    code = fields_in(body)["__type"];
  }
  code = code.substr(0, code.find_first_of(":<"));
  return code.substr(code.find('#') + 1);
}

bool rejects_aws_keys(const Incoming& incoming) {
  constexpr auto codes = std::to_array<std::string_view>(
      {"ExpiredToken", "ExpiredTokenException", "InvalidAccessKeyId", "InvalidClientTokenId",
       "InvalidSignatureException", "SignatureDoesNotMatch", "UnrecognizedClientException"});
  if (incoming.head.status != 400 && incoming.head.status != 403) return false;
  return std::ranges::count(codes, aws_error_code(incoming)) != 0;
}

}  // namespace http
