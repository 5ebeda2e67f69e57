/// The input is a request whose path names a signature scheme. A fuzzer cannot guess a signature,
/// so the word SIGNATURE in the head stands for the correct one.

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <array>
#include <map>
#include <string>

#include "base/encoding/hexadecimal.hpp"
#include "base/http/problem.hpp"
#include "host/features/webhooks/webhook_posting.hpp"
#include "tests/fuzz/fuzz_target.hpp"
#include "tests/fuzz/reference_json.hpp"

namespace stepd::fuzz {
namespace {

using http::SignatureScheme;
using Verdict = http::SignatureVerdict::Kind;

constexpr std::string_view signing_key = "key";
constexpr std::string_view placeholder = "SIGNATURE";
constexpr engine::TimePoint signed_at{std::chrono::seconds(1000)};

http::WebhookDefinition webhook_with(const std::string& fields) {
  auto parsed = http::parse_webhook(R"({"secret":{"$secret":"s"},)" + fields + "}",
                                    [](const std::string&) { return true; });
  require(parsed.problems.empty(), "the fuzzer's definitions are valid");
  return std::move(parsed.definition);
}

const http::WebhookDefinition* webhook_at(std::string_view path) {
  static const std::map<std::string_view, http::WebhookDefinition> all{
      {"/standard", webhook_with(R"("scheme":"standard","type":{"$cel":"body.type"})")},
      {"/github", webhook_with(R"("scheme":"github","type":"git.push",
                                  "correlation":{"$cel":"body.ref"})")},
      {"/stripe", webhook_with(R"("scheme":"stripe","key":{"$text":"order/${body.data[0]}"})")},
      {"/slack", webhook_with(R"("scheme":"slack","if":"size(body) > 1","key":"said")")},
      {"/hmac", webhook_with(R"("scheme":"hmac","header":"X-Signature","encoding":"base64",
                                "id":{"$cel":"digest"},"key":"paid")")}};
  const auto found = all.find(path);
  return found == all.end() ? nullptr : &found->second;
}

std::optional<http::Head> head_in(std::string_view text) try {
  return http::parse_head(text, {});
} catch (const http::Refusal&) {
  return std::nullopt;
}

/// Signs the body as the delivery "m1" at `signed_at`.
std::string signature_of(std::string_view body, const http::SignatureFormat& format) {
  std::string content;
  if (format.scheme == SignatureScheme::standard) content = "m1.1000.";
  if (format.scheme == SignatureScheme::stripe) content = "1000.";
  if (format.scheme == SignatureScheme::slack) content = "v0:1000:";
  content += body;
  std::array<unsigned char, 32> digest{};
  HMAC(EVP_sha256(), signing_key.data(), signing_key.size(),
       reinterpret_cast<const unsigned char*>(content.data()), content.size(), digest.data(),
       nullptr);
  if (format.encoding == http::SignatureEncoding::hex) {
    return text::hexadecimal(digest);
  }
  std::array<unsigned char, 64> digits{};
  const int size = EVP_EncodeBlock(digits.data(), digest.data(), digest.size());
  return {digits.begin(), digits.begin() + size};
}

void check_verdicts(const http::SignatureFormat& format, std::string head_text,
                    std::string_view body) {
  const std::string signature = signature_of(body, format);
  if (const auto at = head_text.find(placeholder); at != std::string::npos) {
    head_text.replace(at, placeholder.size(), signature);
  }
  const auto head = head_in(head_text);
  if (!head) return;
  const auto verdict = [&](std::string_view key, std::string_view sent, engine::TimePoint now) {
    return http::check_signature(format, std::array{std::string(key)}, *head, sent, now).kind;
  };
  const bool is_standard = format.scheme == SignatureScheme::standard;
  const bool is_stripe = format.scheme == SignatureScheme::stripe;
  const std::string_view header = head->field(format.header).value_or("");
  const bool is_slack = format.scheme == SignatureScheme::slack;
  const bool has_signed_fields = is_slack
                                     ? head->field("X-Slack-Request-Timestamp") == "1000"
                                     : !is_standard || (head->field("webhook-id") == "m1" &&
                                                        head->field("webhook-timestamp") == "1000");

  if (verdict(signing_key, body, signed_at) != Verdict::valid) {
    require(
        !has_signed_fields || header != (is_stripe ? "t=1000," : "") + format.prefix + signature,
        "a correct signature is accepted");
    return;
  }
  require(has_signed_fields &&
              http::in_lower_case(header).find(http::in_lower_case(signature)) != std::string::npos,
          "only a correct signature is accepted");
  require(verdict("other", body, signed_at) == Verdict::invalid, "another secret does not match");
  require(verdict(signing_key, std::string(body) + " ", signed_at) == Verdict::invalid,
          "another body does not match");
  if (!is_standard && !is_stripe && !is_slack) return;
  const auto too_late = signed_at + format.tolerance + std::chrono::seconds(1);
  require(verdict(signing_key, body, too_late) == Verdict::untimely, "a late replay is refused");
}

void check_posting(const http::WebhookDefinition& webhook, const http::Head& head,
                   std::string_view body) try {
  constexpr engine::Limits limits{.json_depth_max = 16, .name_bytes_max = 80};
  const engine::DefinitionKey key{.name = "hook"};
  const auto posting = http::webhook_posting(webhook, {key, head, body}, {}, limits);
  if (std::holds_alternative<http::IgnoredRequest>(posting)) return;
  const std::string id =
      webhook.key ? std::get<engine::SentEvent>(posting).id : std::get<engine::Publish>(posting).id;
  require(id.starts_with("hook:") && is_utf8(id), "an id is UTF-8 and names its webhook");
  require(id.size() <= key.name.size() + 1 + limits.name_bytes_max, "an id is within its limit");
  const auto stored = reference_json(webhook.key ? std::get<engine::SentEvent>(posting).data.view()
                                                 : std::get<engine::Publish>(posting).body.view());
  require(stored.has_value(), "only valid JSON is stored");
  const auto sent = reference_json(body);
  // Boost.JSON reads 0E444 as NaN, which equals nothing, so equal texts count too.
  require(!sent || sent == stored || (stored && serialize(*sent) == serialize(*stored)),
          "the stored body has the value that was sent");
} catch (const http::Refusal& refusal) {
  require(refusal.problem.status == 400 || refusal.problem.status == 422,
          "a bad body is refused with 400 or 422");
  require(reference_json(http::to_json(refusal.problem)).has_value(), "a refusal is valid JSON");
}

}  // namespace

void check_input(std::string_view input) {
  const auto end = input.find("\r\n\r\n");
  if (end == std::string_view::npos) return;
  const std::string_view head_text = input.substr(0, end + 4);
  const std::string_view body = input.substr(end + 4);
  const auto head = head_in(head_text);
  if (!head) return;
  if (const auto* webhook = webhook_at(head->path)) {
    check_verdicts(webhook->signature, std::string(head_text), body);
    check_posting(*webhook, *head, body);
  }
}

}  // namespace stepd::fuzz
