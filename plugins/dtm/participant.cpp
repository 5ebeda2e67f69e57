#include "plugins/dtm/participant.hpp"

#include <Poco/Exception.h>
#include <Poco/String.h>
#include <Poco/URI.h>

#include <algorithm>
#include <array>
#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>
#include <optional>
#include <stdexcept>
#include <stepd/outcome.hpp>
#include <string_view>
#include <utility>

#include "base/encoding/base64.hpp"
#include "base/encoding/unicode.hpp"
#include "base/encoding/url.hpp"
#include "plugins/dtm/grpc_participant.hpp"
#include "plugins/http/exchange.hpp"

namespace dtm {
namespace {

namespace json = boost::json;
using stepd::text::percent_encoded;

constexpr std::size_t body_bytes_max = std::size_t{16} << 20U;
constexpr std::size_t shown_bytes_max = 500;
constexpr std::size_t reason_bytes_max = 8000;
constexpr int redirects_max = 10;

/// The URL with what DTM tells each participant.
[[nodiscard]] std::string url_of(const Question& question) {
  const std::string url = question.url.substr(0, question.url.find('#'));
  return url + (url.find('?') == std::string::npos ? '?' : '&') +
         "gid=" + percent_encoded(question.gid) + "&trans_type=" + question.trans_type +
         "&branch_id=" + percent_encoded(question.branch_id) +
         "&op=" + percent_encoded(question.op);
}

[[nodiscard]] bool is_web(const std::string& url) {
  const std::string start = Poco::toLower(url.substr(0, 8));
  return start.starts_with("http://") || start.starts_with("https://");
}

/// Escapes the bytes that a request line cannot hold, and keeps existing escapes.
[[nodiscard]] std::string escaped_target(std::string_view target) {
  const std::string_view path = target.substr(0, target.find('?'));
  return percent_encoded(path, "\"<>\\^`{|}") + percent_encoded(target.substr(path.size()), "");
}

/// Turns `user:password@` into Basic authorization (RFC 7617).
void take_credentials(http::Outgoing& outgoing) {
  if (outgoing.url.getUserInfo().empty()) return;
  std::string credentials;
  Poco::URI::decode(outgoing.url.getUserInfo(), credentials);
  if (credentials.find(':') == std::string::npos) credentials += ':';
  http::set_unless_given(outgoing.headers, "Authorization",
                         "Basic " + stepd::text::base64(credentials));
  outgoing.url.setUserInfo("");
}

/// A proxy would take what follows a line break, or a body with the wrong framing, for a second
/// request, whose address nobody has checked. Throws Poco::SyntaxException.
void keep_to_one_request(http::Outgoing& outgoing) {
  const auto breaks_line = [](const std::string& text) {
    return text.find_first_of(std::string_view{"\r\n\0", 3}) != std::string::npos;
  };
  if (breaks_line(outgoing.url.getHost()) ||
      std::ranges::any_of(outgoing.headers, [&](const auto& header) {
        return breaks_line(header.first) || breaks_line(header.second) ||
               header.first.find_first_of(": \t") != std::string::npos;
      })) {
    throw Poco::SyntaxException{"the host or a header has a character that HTTP forbids"};
  }
  std::erase_if(outgoing.headers, [](const auto& header) {
    const std::string name = Poco::toLower(header.first);
    return name == "content-length" || name == "transfer-encoding";
  });
}

/// Path and query keep their escapes: Poco::URI would decode them.
[[nodiscard]] http::Outgoing outgoing_of(const Sent& sent, const stepd::Context& context) {
  const auto path = sent.url.find_first_of("/?", sent.url.find("://") + 3);
  std::string target = path == std::string::npos ? "" : sent.url.substr(path);
  if (!target.starts_with('/')) target.insert(0, "/");
  const bool posts = sent.is_posted || !sent.body.empty();
  http::Outgoing outgoing{.method = posts ? "POST" : "GET",
                          .url = Poco::URI{sent.url},
                          .target = escaped_target(target.substr(0, target.find('#'))),
                          .headers = sent.headers,
                          .body = sent.body};
  take_credentials(outgoing);
  http::set_unless_given(outgoing.headers, "Content-Type", "application/json");
  http::set_unless_given(outgoing.headers, "Accept", "application/json");
  http::set_unless_given(outgoing.headers, "User-Agent", "stepd-dtm");
  // A branch header must not ask for a coding in which FAILURE could not be read.
  std::erase_if(outgoing.headers, [](const auto& header) {
    return Poco::icompare(header.first, "Accept-Encoding") == 0;
  });
  http::set_unless_given(outgoing.headers, "Accept-Encoding", "gzip");
  http::set_unless_given(
      outgoing.headers, "Idempotency-Key",
      sent.idempotency_key.empty() ? context.idempotency_key() : sent.idempotency_key);
  context.facts().add_traceparent(outgoing.headers);
  keep_to_one_request(outgoing);
  return outgoing;
}

/// Connections to configured URLs are not checked, so no other request may reuse them.
[[nodiscard]] const http::Surroundings& surroundings(bool is_configured) {
  static const http::Authorities tls = http::load_authorities("");
  static std::array<http::KeptConnections, 2> kept;  // made after TLS, so that it ends before
  static const http::Surroundings unchecked{
      .tls = tls, .proxies = http::proxy_variables(), .kept = &kept.front()};
  static const http::Surroundings checked{.tls = tls,
                                          .proxies = unchecked.proxies,
                                          .kept = &kept.back(),
                                          .egress = participant_egress()};
  return is_configured ? unchecked : checked;
}

/// A server has received the request, and has redirected it to an address that is denied.
struct RedirectDenied : std::runtime_error {
  using std::runtime_error::runtime_error;
};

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

/// The request that a redirect asks for, as Go's HTTP client makes it; nothing if it is none.
[[nodiscard]] std::optional<Sent> redirected(Sent sent, const http::Head& head) {
  const bool keeps_method = head.status == 307 || head.status == 308;
  const auto location = head.headers.find("location");
  if (location == head.headers.end()) return std::nullopt;
  if (!keeps_method && (head.status < 301 || head.status > 303)) return std::nullopt;
  const Poco::URI from{sent.url};
  const Poco::URI to{from, location->second};
  if (to.getHost() != from.getHost() || (from.getScheme() == "https" && to.getScheme() == "http")) {
    std::erase_if(sent.headers, [](const auto& header) {
      const std::string name = Poco::toLower(header.first);
      return name == "authorization" || name == "cookie";
    });
  }
  sent.url = to.toString();
  sent.url.resize(std::min(sent.url.size(), sent.url.find('#')));
  if (!keeps_method) {
    sent.body.clear();
    sent.is_posted = false;
  }
  return sent;
}

/// The timeout covers all requests.
[[nodiscard]] http::Incoming follow_redirects(const stepd::Context& context, const Sent& first) {
  using Clock = std::chrono::steady_clock;
  const auto end = Clock::now() + first.timeout;
  std::optional<Sent> later;
  for (int count = 1;; ++count) {
    const Sent& sent = later ? *later : first;
    if (!is_web(sent.url)) throw Poco::SyntaxException{"not an http:// or https:// URL"};
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(end - Clock::now());
    http::Incoming incoming;
    try {
      incoming = http::exchange(outgoing_of(sent, context),
                                {.timeout = std::max(left, std::chrono::milliseconds{1}),
                                 .body_bytes_max = body_bytes_max,
                                 .stop_fd = context.stop_fd()},
                                surroundings(first.is_configured && count == 1));
    } catch (const stepd::network::AddressDenied& denied) {
      if (count == 1) throw;
      throw RedirectDenied{std::string{"its redirect was not followed: "} + denied.what()};
    }
    if (incoming.head.status / 100 != 3 || count == redirects_max) return incoming;
    later = redirected(sent, incoming.head);
    if (!later) return incoming;
  }
}

/// Another program's text on one line, as UTF-8, and without the values of the headers.
[[nodiscard]] std::string showable(std::string text, std::size_t bytes_max,
                                   const std::map<std::string, std::string>& headers) {
  constexpr std::size_t secret_bytes_min = 8;  // shorter values also match ordinary words
  constexpr std::string_view hidden = "(hidden)";
  for (const auto& [name, value] : headers) {
    // Of "Bearer TOKEN" a participant may repeat the token alone.
    for (const std::string& secret : {value, value.substr(value.rfind(' ') + 1)}) {
      if (secret.size() < secret_bytes_min) continue;
      for (auto at = text.find(secret); at < bytes_max;
           at = text.find(secret, at + hidden.size())) {
        text.replace(at, secret.size(), hidden);
      }
    }
  }
  text.resize(stepd::text::whole_characters(text, bytes_max).size());
  const bool is_no_utf8 = !stepd::text::is_utf8(text);
  for (char& each : text) {
    const auto byte = static_cast<unsigned char>(each);
    if (byte < ' ' || byte == 0x7f || (is_no_utf8 && byte > 0x7f)) each = ' ';
  }
  return text;
}

[[nodiscard]] Reply ask_http(const stepd::Context& context, const Question& question) {
  const std::string method = method_of(question);
  const bool is_rpc = !method.empty();
  Heard heard = send(context, {.url = is_rpc ? question.url : url_of(question),
                               .body = is_rpc ? rpc_of(question, method) : question.payload,
                               .is_posted = question.trans_type == "xa",
                               .headers = question.headers,
                               .timeout = question.timeout,
                               .idempotency_key = question.idempotency_key,
                               .is_configured = question.is_configured});
  Verdict verdict = heard.status == 0 ? Verdict::error : verdict_of(heard.status, heard.body);
  if (is_rpc && verdict == Verdict::success) verdict = verdict_of_rpc(heard.body);
  return {.verdict = verdict,
          .words = question.op + " of branch " + question.branch_id + ": " + heard.words,
          .text = std::move(heard.body),
          .denied = heard.denied};
}

[[nodiscard]] Reply ask_by_protocol(const stepd::Context& context, const Question& question) {
  if (!question.is_grpc || is_web(question.url)) return ask_http(context, question);
  return ask_grpc(context, question);
}

}  // namespace

const stepd::network::EgressGuard& participant_egress() {
  static const auto guard = stepd::network::EgressGuard::of_plugin("dtm");
  return guard;
}

std::string subject_of(const std::string& url) {
  std::string subject = url.substr(0, url.find_first_of("?#"));
  const auto scheme = subject.find("://");
  const auto host = scheme == std::string::npos ? 0 : scheme + 3;
  const auto credentials = subject.rfind('@', subject.find('/', host));
  if (credentials != std::string::npos && credentials >= host) {
    subject.erase(host, credentials + 1 - host);
  }
  return subject;
}

Heard send(const stepd::Context& context, const Sent& sent) {
  context.throw_if_stop_requested();
  const auto silent = [&](const std::string& why, Denied denied = Denied::no) {
    return Heard{.body = {}, .words = subject_of(sent.url) + ": " + why, .denied = denied};
  };
  try {
    auto [head, body, is_cut, is_encoded, unreadable] = follow_redirects(context, sent);
    // The part that was not read may say FAILURE.
    if (head.status == 200 && (is_cut || head.cut)) {
      return silent(head.cut ? "the response's headers are too large: send at most 256 KiB"
                             : "the response is too large to be read: answer with at most 16 MiB");
    }
    if (is_encoded && head.status == 200) {
      return silent("the response cannot be decompressed (Content-Encoding: " +
                    head.headers.at("content-encoding") + "): answer uncompressed or in gzip");
    }
    if (is_encoded) body.clear();
    std::string words = subject_of(sent.url) + " answered " + std::to_string(head.status) + " " +
                        showable(body, shown_bytes_max, sent.headers);
    return {.status = head.status, .body = std::move(body), .words = std::move(words)};
  } catch (const http::ExchangeFailed& failed) {
    if (failed.cause() == http::ExchangeFailed::Cause::stopped) throw stepd::Cancelled{};
    return silent(failed.what());
  } catch (const stepd::network::AddressDenied& denied) {
    return silent(denied.what(), Denied::before_sending);
  } catch (const RedirectDenied& denied) {
    return silent(denied.what(), Denied::after_redirect);
  } catch (const Poco::Exception& error) {
    return silent(error.displayText());
  }
}

Reply ask(const stepd::Context& context, const Question& question) {
  if (question.url.empty()) return {.verdict = Verdict::success, .words = {}};
  Reply reply = ask_by_protocol(context, question);
  if (reply.verdict == Verdict::success) return {.verdict = Verdict::success, .words = {}};
  return {.verdict = reply.verdict,
          .words = showable(std::move(reply.words), reason_bytes_max, question.headers),
          .text = showable(std::move(reply.text), reason_bytes_max, question.headers),
          .denied = reply.denied};
}

}  // namespace dtm
