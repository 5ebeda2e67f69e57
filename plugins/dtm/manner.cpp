#include "plugins/dtm/manner.hpp"

#include <algorithm>
#include <boost/json/serialize.hpp>
#include <stdexcept>
#include <utility>

#include "base/encoding/base64.hpp"
#include "plugins/dtm/settings.hpp"

namespace dtm {

Question question_of(const Manner& manner, std::string trans_type) {
  Question question{
      .url = {}, .gid = manner.gid, .trans_type = std::move(trans_type), .branch_id = {}, .op = {}};
  question.headers = manner.headers;
  question.timeout = manner.timeout.value_or(question.timeout);
  question.is_json_rpc = manner.json_rpc.value_or(false);
  question.is_grpc = manner.grpc.value_or(false);
  return question;
}

std::string bytes_of(const std::string& payload, std::optional<bool> base64) {
  if (!base64.value_or(false)) return payload;
  std::string digits = payload;
  std::erase_if(digits, [](char each) { return each == ' ' || each == '\t'; });
  auto bytes =
      stepd::text::from_base64_lines(std::move(digits), stepd::text::Base64Padding::ignored);
  if (!bytes) throw std::invalid_argument{"the payload is not base64"};
  return *std::move(bytes);
}

std::chrono::milliseconds wait_after(const Manner& manner, std::uint32_t errors) {
  constexpr std::chrono::milliseconds longest = std::chrono::minutes(5);
  constexpr std::uint32_t doublings_max = 20;
  const auto interval = manner.interval.value_or(std::chrono::seconds(10));
  if (interval >= longest) return interval;
  return std::min(interval * (1 << std::min(errors, doublings_max)), longest);
}

void alert(stepd::Context& context, const Question& question, const Reply& reply,
           std::uint32_t errors) {
  const std::string url = context.configuration<std::string>("alert_webhook").value_or("");
  const auto from = context.configuration<std::uint32_t>("alert_retry_limit");
  if (url.empty() || errors < from.value_or(Settings{}.alert_retry_limit)) return;
  const bool aborts =
      question.op == "compensate" || question.op == "cancel" || question.op == "rollback";
  const boost::json::object body{{"gid", question.gid},
                                 {"status", aborts ? "aborting" : "submitted"},
                                 {"branch", subject_of(question.url)},
                                 {"error", reply.words},
                                 {"retry_count", errors}};
  const std::string key =
      std::string(context.idempotency_key()) + "/alert/" + std::to_string(context.facts().call());
  const Heard heard = send(context, {.url = url,
                                     .body = boost::json::serialize(body),
                                     .idempotency_key = key,
                                     .is_configured = true});
  // The path of a webhook is often its secret.
  if (heard.status / 100 != 2) context.warning("alert webhook failed", {{"status", heard.status}});
}

std::string retry_code(const Reply& reply, std::string usual) {
  if (reply.denied == Denied::no) return usual;
  return stepd::network::AddressDenied::code;
}

void demand(stepd::Context& context, const Question& question, const Manner& manner,
            std::uint32_t attempt) {
  const Reply reply = ask(context, question);
  if (reply.verdict == Verdict::success) return;
  if (reply.verdict == Verdict::ongoing) context.suspend_for(wait_after(manner, attempt - 1));
  alert(context, question, reply, attempt);
  // The second phase of TCC and XA may have reached other branches in this call.
  const bool no_effect = reply.denied == Denied::before_sending && question.op == "action";
  throw stepd::RetryAfter{
      wait_after(manner, attempt),
      retry_code(reply, reply.verdict == Verdict::failure ? "refused" : "not_done"),
      reply.words,
      {},
      no_effect};
}

}  // namespace dtm
