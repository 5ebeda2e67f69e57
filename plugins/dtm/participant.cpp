#include "plugins/dtm/participant.hpp"

#include <Poco/Exception.h>
#include <Poco/Net/SSLManager.h>
#include <Poco/URI.h>

#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>
#include <stepd/outcome.hpp>
#include <string_view>
#include <utility>

#include "plugins/http/exchange.hpp"

namespace dtm {
namespace {

namespace json = boost::json;

constexpr std::size_t body_bytes_max = std::size_t{1} << 20U;
constexpr std::size_t shown_bytes_max = 500;

[[nodiscard]] std::string encoded(const std::string& text) {
  std::string out;
  Poco::URI::encode(text, "!#$&'()*+,/:;=?@[]%", out);
  return out;
}

/// The URL with what DTM tells each participant.
[[nodiscard]] std::string url_of(const Question& question) {
  const std::string url = question.url.substr(0, question.url.find('#'));
  return url + (url.find('?') == std::string::npos ? '?' : '&') + "gid=" + encoded(question.gid) +
         "&trans_type=" + question.trans_type + "&branch_id=" + encoded(question.branch_id) +
         "&op=" + question.op;
}

/// Path and query are sent as they came: Poco::URI would decode them.
[[nodiscard]] http::Outgoing outgoing_of(const Sent& sent, const stepd::Context& context) {
  const auto path = sent.url.find_first_of("/?", sent.url.find("://") + 3);
  std::string target = path == std::string::npos ? "" : sent.url.substr(path);
  if (!target.starts_with('/')) target.insert(0, "/");
  const bool posts = sent.is_posted || !sent.body.empty();
  http::Outgoing outgoing{.method = posts ? "POST" : "GET",
                          .url = Poco::URI{sent.url},
                          .target = std::move(target),
                          .headers = sent.headers,
                          .body = sent.body};
  outgoing.headers.emplace("Content-Type", "application/json");
  outgoing.headers.emplace("Idempotency-Key", context.idempotency_key());
  context.facts().add_traceparent(outgoing.headers);
  return outgoing;
}

/// The server must prove its name.
[[nodiscard]] const http::Surroundings& surroundings() {
  static const http::Surroundings shared = [] {
    Poco::Net::initializeSSL();
    Poco::Net::Context::Params params;
    params.loadDefaultCAs = true;
    params.verificationMode = Poco::Net::Context::VERIFY_STRICT;
    Poco::Net::Context::Ptr tls{new Poco::Net::Context{Poco::Net::Context::TLS_CLIENT_USE, params}};
    tls->requireMinimumProtocol(Poco::Net::Context::PROTO_TLSV1_2);
    static http::KeptConnections kept;  // made after TLS, so that it ends before
    return http::Surroundings{
        .tls = std::move(tls), .proxies = http::proxy_variables(), .kept = &kept};
  }();
  return shared;
}

/// In the order in which DTM looks at them.
[[nodiscard]] Verdict verdict_of(int status, const std::string& body) {
  const auto says = [&](std::string_view word) { return body.find(word) != std::string::npos; };
  if (status == 425 || says("ONGOING")) return Verdict::ongoing;
  if (status == 409 || says("FAILURE")) return Verdict::failure;
  return status == 200 ? Verdict::success : Verdict::error;
}

/// Empty: the participant is not asked by JSON-RPC.
[[nodiscard]] std::string method_of(const Question& question) {
  if (!question.is_json_rpc) return {};
  try {
    for (const auto& [name, value] : Poco::URI{question.url}.getQueryParameters()) {
      if (name == "method") return value;
    }
  } catch (const Poco::SyntaxException&) {  // the request tells of it
  }
  return {};
}

/// The parameters are the members of the payload, to the last digit, and what others have in the
/// URL.
[[nodiscard]] std::string rpc_of(const Question& question, const std::string& method) {
  std::string params = json::serialize(json::object{{"gid", question.gid},
                                                    {"trans_type", question.trans_type},
                                                    {"branch_id", question.branch_id},
                                                    {"op", question.op}});
  json::error_code error;
  const json::value payload = json::parse(question.payload, error);
  const bool has_members =
      error ? !question.payload.empty() : payload.is_object() && !payload.get_object().empty();
  if (has_members)
    params.replace(0, 1, question.payload.substr(0, question.payload.rfind('}')) + ",");
  return R"({"jsonrpc":"2.0","id":"1","method":)" + json::serialize(json::value(method)) +
         R"(,"params":)" + params + "}";
}

[[nodiscard]] Verdict verdict_of_rpc(const std::string& body) {
  constexpr int failed = -32901;
  constexpr int under_way = -32902;
  json::error_code error;
  const json::value answer = json::parse(body, error);
  if (!answer.is_object()) return Verdict::error;
  const json::value* told = answer.get_object().if_contains("error");
  if (told == nullptr || told->is_null()) return Verdict::success;
  const json::value* code = told->find_pointer("/code", error);
  if (code != nullptr && *code == failed) return Verdict::failure;
  return code != nullptr && *code == under_way ? Verdict::ongoing : Verdict::error;
}

/// Without the query, which can hold secrets.
[[nodiscard]] std::string subject_of(const Sent& sent) {
  return sent.url.substr(0, sent.url.find_first_of("?#"));
}

[[nodiscard]] std::string printable(std::string text) {
  text.resize(std::min(text.size(), shown_bytes_max));
  for (char& each : text) {
    if (each < ' ' || each > '~') each = ' ';
  }
  return text;
}

}  // namespace

Heard send(const stepd::Context& context, const Sent& sent) {
  context.throw_if_stop_requested();
  const auto silent = [&](const std::string& why) {
    return Heard{.body = {}, .words = subject_of(sent) + ": " + why};
  };
  try {
    auto [head, body, is_cut] = http::exchange(
        outgoing_of(sent, context),
        {.timeout = sent.timeout, .body_bytes_max = body_bytes_max, .stop_fd = context.stop_fd()},
        surroundings());
    std::string words =
        subject_of(sent) + " answered " + std::to_string(head.status) + " " + printable(body);
    return {.status = head.status, .body = std::move(body), .words = std::move(words)};
  } catch (const http::ExchangeFailed& failed) {
    if (failed.cause() == http::ExchangeFailed::Cause::stopped) throw stepd::Cancelled{};
    return silent(failed.what());
  } catch (const Poco::Exception& error) {
    return silent(error.displayText());
  }
}

Reply ask(const stepd::Context& context, const Question& question) {
  if (question.url.empty()) return {.verdict = Verdict::success, .words = {}};
  const std::string method = method_of(question);
  const bool is_rpc = !method.empty();
  const Heard heard = send(context, {.url = is_rpc ? question.url : url_of(question),
                                     .body = is_rpc ? rpc_of(question, method) : question.payload,
                                     .is_posted = question.trans_type == "xa",
                                     .headers = question.headers,
                                     .timeout = question.timeout});
  const std::string words = question.op + " of branch " + question.branch_id + ": " + heard.words;
  if (heard.status == 0) return {.verdict = Verdict::error, .words = words};
  Verdict verdict = verdict_of(heard.status, heard.body);
  if (is_rpc && verdict == Verdict::success) verdict = verdict_of_rpc(heard.body);
  return {.verdict = verdict, .words = words};
}

}  // namespace dtm
