#include <algorithm>
#include <string_view>
#include <utility>

#include "plugins/http/url.hpp"
#include "plugins/remote/question.hpp"
#include "plugins/remote/server.hpp"

namespace remote {
namespace {

namespace json = boost::json;
using std::chrono::milliseconds;

constexpr std::string_view unix_scheme = "unix:";

/// "unix:/run/shop.sock" or "unix:/run/shop.sock:/charge"; else as http.request has it.
[[nodiscard]] http::Outgoing addressed_to(const std::string& url) {
  http::Outgoing to{.method = "POST"};
  std::string address = url;
  if (url.starts_with(unix_scheme)) {
    const auto path = url.substr(unix_scheme.size());
    const auto colon = std::min(path.find(":/"), path.size());
    to.socket = path.substr(0, colon);
    if (!to.socket.starts_with('/')) {
      throw http::BadUrl{"must be unix:/PATH/OF/SOCKET, or unix:/PATH/OF/SOCKET:/PATH"};
    }
    address = "http://localhost" + path.substr(std::min(colon + 1, path.size()));
  }
  auto [parsed, target] = http::url_of(address);
  to.url = std::move(parsed);
  to.target = std::move(target);
  return to;
}

/// Without the query, which can hold secrets.
[[nodiscard]] std::string name_of(const std::string& url) {
  return "POST " + url.substr(0, url.find_first_of("?#"));
}

/// Arguments, output and checkpoint go out as the job has them, to the last digit.
[[nodiscard]] std::string body_of(const Question& question) {
  std::string text = json::serialize(question.facts);
  text.pop_back();
  if (question.output) text += ",\"output\":" + question.output->text();
  if (question.checkpoint) text += ",\"checkpoint\":" + question.checkpoint->text();
  return text + ",\"args\":" + question.arguments.text() + "}";
}

[[nodiscard]] Answer unanswered(const stepd::Context& context, const http::ExchangeFailed& failed,
                                const std::string& name) {
  const auto message = name + ": " + failed.what();
  const bool no_effect = failed.was_never_sent();
  switch (failed.cause()) {
    case http::ExchangeFailed::Cause::stopped:
      return stopped_answer(context, message, no_effect);
    case http::ExchangeFailed::Cause::unreachable:
      throw stepd::Retry{"unreachable", message, {}, no_effect};
    case http::ExchangeFailed::Cause::tls:
      throw stepd::Retry{"tls", message, {}, no_effect};
    case http::ExchangeFailed::Cause::timed_out:
      break;
    case http::ExchangeFailed::Cause::broken_answer:
      if (no_effect) throw stepd::Retry{"broken_answer", message, {}, no_effect};
      throw stepd::EffectUnknown{"broken_answer", message};
  }
  return timed_out_answer(message, no_effect);
}

class HttpServer final : public Transport {
 public:
  HttpServer(const StepSettings& settings, http::SharedClient client)
      : to_{addressed_to(settings.url)},
        name_{name_of(settings.url)},
        timeout_{settings.timeout},
        client_{std::move(client)} {
    to_.headers = {{"Accept", "application/json"},
                   {"Accept-Encoding", "identity"},
                   {"Content-Type", "application/json"},
                   {"User-Agent", "stepd-remote/" STEPD_SDK_VERSION}};
    if (!settings.token.empty()) to_.headers["Authorization"] = "Bearer " + settings.token;
  }

  std::chrono::milliseconds timeout() const override { return timeout_; }

  Answer send(stepd::Context& context, Question question) const override {
    const auto left = question.time_left;
    auto outgoing = to_;
    if (question.facts.contains("idempotency_key")) {
      outgoing.headers["Idempotency-Key"] = context.idempotency_key();
    }
    context.facts().add_traceparent(outgoing.headers);
    outgoing.body = body_of(question);
    context.throw_if_stop_requested();
    http::Incoming incoming;
    try {
      incoming = (*client_)->send(outgoing, left, context.stop_fd());
    } catch (const http::ExchangeFailed& failed) {
      return unanswered(context, failed, name_);
    } catch (const stepd::network::AddressDenied& denied) {
      return denied_answer(name_ + ": " + denied.what());
    }
    return answer_of(incoming, name_, context.now());
  }

 private:
  http::Outgoing to_;       // all but the body and what is the call's own
  const std::string name_;  // for people: "POST http://127.0.0.1:7070/charge"
  const milliseconds timeout_;
  const http::SharedClient client_;
};

}  // namespace

SharedTransport http_server(const StepSettings& settings, http::SharedClient client) {
  try {
    return std::make_shared<HttpServer>(settings, std::move(client));
  } catch (const http::BadUrl& error) {
    throw stepd::Refused{"bad_url", "/url: \"" + settings.url + "\" " + error.what()};
  }
}

}  // namespace remote
