#include "plugins/long_request/partner.hpp"

#include <Poco/Exception.h>
#include <Poco/URI.h>

#include <algorithm>
#include <string_view>
#include <utility>

#include "plugins/http/exchange.hpp"
#include "plugins/long_request/records.hpp"

namespace long_request {
namespace {

[[noreturn]] void refuse_url(const std::string& url) {
  throw stepd::Refused{"bad_url", "/url: \"" + url + "\" is no http://HOST[:PORT]/PATH"};
}

[[nodiscard]] bool is_printable(std::string_view text) {
  return std::all_of(text.begin(), text.end(), [](char c) { return c >= ' ' && c < 0x7f; });
}

/// Path and query are sent as they came: Poco::URI would decode them.
[[nodiscard]] http::Outgoing addressed_to(const std::string& url) {
  const bool is_word = is_printable(url) && url.find(' ') == std::string::npos;
  if (!is_word || !url.starts_with("http://")) refuse_url(url);
  const auto path = url.find('/', std::string_view{"http://"}.size());
  try {
    const Poco::URI parsed{url};
    const bool names_one = !parsed.getHost().empty() && parsed.getUserInfo().empty();
    if (!names_one || path == std::string::npos) refuse_url(url);
    return {.url = parsed, .target = url.substr(path, url.find('#') - path)};
  } catch (const Poco::SyntaxException&) {
    refuse_url(url);
  }
}

/// The message without the query of its URL, which can hold secrets.
[[nodiscard]] std::string subject_of(const Message& message) {
  return message.method + " " + message.url.substr(0, message.url.find_first_of("?#"));
}

[[nodiscard]] Answer send(const stepd::Context& context, const Message& message,
                          http::Outgoing outgoing, std::chrono::milliseconds timeout,
                          const stepd::network::EgressGuard& egress) {
  outgoing.method = message.method;
  outgoing.headers = {{"Content-Type", "application/json"},
                      {"Idempotency-Key", std::string{context.idempotency_key()}}};
  context.facts().add_traceparent(outgoing.headers);
  outgoing.body = message.body;
  const http::Bounds bounds{.timeout = context.facts().request_timeout(timeout),
                            .body_bytes_max = Answer::body_bytes_max,
                            .stop_fd = context.stop_fd(),
                            .is_each = true,
                            .accepts_unreadable = message.method != "GET"};
  auto [head, body, body_cut, is_encoded, unreadable] = http::exchange(
      outgoing, bounds, {.tls = {}, .proxies = http::proxy_variables(), .egress = egress});
  return {head.status, is_printable(head.reason) ? head.reason : "", std::move(body),
          head.cut || body_cut};
}

}  // namespace

Partner::Partner(std::filesystem::path database, std::chrono::milliseconds timeout)
    : database_{std::move(database)}, timeout_{timeout} {}

Answer Partner::exchange(const stepd::Context& context, const Message& message) const {
  auto outgoing = addressed_to(message.url);
  const auto subject = subject_of(message);
  if (message.correlation_id.empty()) {
    throw stepd::Refused{"no_correlation_id",
                         "a message has no correlation id: wrap the request "
                         "with long_request.wrap, which gives it one"};
  }
  context.throw_if_stop_requested();
  Records records{database_};
  records.audit(context, {Direction::out, message.correlation_id, subject});
  Answer answer;
  try {
    answer = send(context, message, std::move(outgoing), timeout_, egress_);
  } catch (const http::ExchangeFailed& failed) {
    const bool is_stopped = failed.cause() == http::ExchangeFailed::Cause::stopped;
    if (is_stopped && !failed.was_never_sent()) throw stepd::Cancelled{};
    throw stepd::Retry{is_stopped ? "stopped" : "no_answer",
                       subject + ": " + failed.what(),
                       {},
                       failed.was_never_sent()};
  } catch (const stepd::network::AddressDenied& denied) {
    throw stepd::Refused{stepd::network::AddressDenied::code, subject + ": " + denied.what()};
  }
  records.audit(context, {Direction::in, message.correlation_id,
                          std::to_string(answer.status) + " " + answer.reason});
  return answer;
}

}  // namespace long_request
