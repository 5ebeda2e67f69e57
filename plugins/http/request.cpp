#include "plugins/http/request.hpp"

#include <algorithm>
#include <utility>

#include "plugins/http/connections/aws_signature.hpp"
#include "plugins/http/connections/named_connection.hpp"
#include "plugins/http/outgoing.hpp"
#include "plugins/http/redirects.hpp"
#include "plugins/http/response.hpp"
#include "plugins/http/retry_after.hpp"
#include "plugins/http/signature.hpp"
#include "plugins/http/statuses.hpp"
#include "plugins/http/throttling.hpp"

namespace http {
namespace {

/// The host adds the tables [connection.NAME] to the plugin's own.
struct SettingsWithConnections : Settings {
  std::map<std::string, ConnectionSettings> connections;
};
BOOST_DESCRIBE_STRUCT(SettingsWithConnections, (Settings), (connections))

[[noreturn]] void refuse(std::string code, std::string message) {
  throw stepd::Refused{std::move(code), std::move(message)};
}

/// Adds the headers of Standard Webhooks. Those that the job has set itself stay.
void sign_as_webhook(Outgoing& outgoing, const std::vector<std::string>& secrets, Instant now) {
  auto& headers = outgoing.headers;
  if (has(headers, "webhook-signature")) return;
  const auto seconds = std::chrono::floor<std::chrono::seconds>(now).time_since_epoch().count();
  set_unless_given(headers, "webhook-id",
                   webhook_id(header_in(headers, "Idempotency-Key")->second));
  set_unless_given(headers, "webhook-timestamp", std::to_string(seconds));
  const Webhook webhook{.id = header_in(headers, "webhook-id")->second,
                        .timestamp = header_in(headers, "webhook-timestamp")->second,
                        .body = outgoing.body};
  headers.emplace("webhook-signature", webhook_signature(webhook, secrets));
}

/// The job knows the secret by its name alone, since arguments are kept and shown.
void sign(Outgoing& outgoing, const std::string& secret, const Client& client, Instant now) {
  if (has(outgoing.headers, signature_header)) {
    refuse("bad_header", std::string{"/headers/"} + signature_header +
                             ": is set by the step itself, as /sign asks for it");
  }
  if (!outgoing.files.empty()) refuse("bad_field", "/sign: cannot sign a file: send json or body");
  const auto secrets = client.secrets(secret);
  if (secrets.empty()) {
    refuse("unknown_secret", "/sign: the http plugin has no secret \"" + secret +
                                 "\": add it to [plugin.http.secrets] of stepd's configuration");
  }
  outgoing.headers.emplace(signature_header, signature_of(outgoing.body, secrets.front()));
  sign_as_webhook(outgoing, secrets, now);
}

/// Without the query, which can hold secrets.
[[nodiscard]] std::string redirection(const Incoming& incoming) {
  const auto location = incoming.head.headers.find("location");
  if (location == incoming.head.headers.end()) return {};
  const auto address = header_text(location->second);
  return "; set follow_redirects, or ask " + address.substr(0, address.find_first_of("?#"));
}

/// A GET or HEAD changes nothing (RFC 9110, 9.2.1). Any other request may have had its effect.
[[noreturn]] void throw_response_lost(Method method, const std::string& code,
                                      const std::string& message,
                                      boost::json::object details = {}) {
  if (method == Method::GET || method == Method::HEAD) {
    throw stepd::Retry{code, message, std::move(details)};
  }
  throw stepd::EffectUnknown{code, message + "; the request may have been taken",
                             std::move(details)};
}

[[nodiscard]] std::string status_message(const Head& head, const std::string& request) {
  const auto message = request + " was answered " + std::to_string(head.status);
  return message + (head.reason.empty() ? "" : " " + header_text(head.reason));
}

[[nodiscard]] bool is_listed(int status, const std::optional<std::vector<int>>& statuses) {
  return statuses && std::ranges::count(*statuses, status) != 0;
}

/// The operator can correct a credential. With this field, the host lets the job wait (X91).
[[noreturn]] void throw_login_failed(const std::string& code, const std::string& message,
                                     boost::json::object details = {}) {
  details["login_failed"] = true;
  throw stepd::Retry{code, message, std::move(details), true};
}

[[noreturn]] void throw_unsuccessful(const Incoming& incoming, const std::string& request,
                                     const RequestArguments& arguments, Instant now,
                                     const NamedConnection* connection) {
  const int status = incoming.head.status;
  const auto code = "http_" + std::to_string(status);
  auto message = status_message(incoming.head, request);
  // Standard Webhooks retries every failed delivery, unless the endpoint is gone for good.
  const bool wants_retry = (arguments.webhook.value_or(false) && status != 410) ||
                           is_listed(status, arguments.retry_statuses) ||
                           (connection != nullptr && connection->asks_for_retry(incoming));
  if (status / 100 == 3) {
    message += redirection(incoming);
    // A server that sends one elsewhere may have acted before: 303 says just that.
    if (!wants_retry) throw stepd::Failed{code, message, details_of(incoming)};
  }
  if (connection != nullptr && connection->rejects_login(incoming)) {
    throw_login_failed(code,
                       message + ": the service rejects the login of the connection " +
                           arguments.connection.value_or("") + "; check its secret",
                       details_of(incoming));
  }
  // A rate limit rejects the request unprocessed. A proxy may send 503 after forwarding it.
  const bool is_aws = connection != nullptr && connection->settings().login == Login::aws;
  const bool no_effect = (status / 100 == 4 || (status == 503 && is_aws)) && is_throttled(incoming);
  if (no_effect && status != 429) message += ", because of a rate limit";
  if (status / 100 == 2 && !is_listed(status, arguments.retry_statuses)) {
    message += ", which meets the connection's retry_if";
  }
  // Retry-After marks any error as temporary, as RFC 9110, 15.5.14 describes for 413.
  if (const auto delay = wait_asked_by(incoming, now)) {
    throw stepd::RetryAfter{*delay, code, message, details_of(incoming), no_effect};
  }
  if (no_effect) throw stepd::Retry{code, message, details_of(incoming), true};
  // AWS answers a slow upload with 400, and its SDKs retry that.
  if (status == 400 && aws_error_code(incoming).starts_with("RequestTimeout")) {
    throw stepd::Retry{code, message + ", because the request timed out", details_of(incoming),
                       true};
  }
  if (is_permanent_error(status)) {
    if (wants_retry) throw stepd::Retry{code, message, details_of(incoming), true};
    throw stepd::Refused{code, message, details_of(incoming)};
  }
  if (leaves_effect_unknown(status))
    throw_response_lost(arguments.method, code, message, details_of(incoming));
  throw stepd::Retry{code, message, details_of(incoming)};
}

[[nodiscard]] const char* code_of(ExchangeFailed::Cause cause) {
  switch (cause) {
    case ExchangeFailed::Cause::stopped:
      return "stopped";
    case ExchangeFailed::Cause::unreachable:
      return "unreachable";
    case ExchangeFailed::Cause::tls:
      return "tls";
    case ExchangeFailed::Cause::timed_out:
      return "timed_out";
    case ExchangeFailed::Cause::broken_answer:
      break;
  }
  return "broken_answer";
}

[[noreturn]] void throw_failed(const ExchangeFailed& failed, const std::string& request,
                               Method method, const RedirectChain& chain) {
  const auto message = request + ": " + failed.what();
  const char* const code = code_of(failed.cause());
  if (failed.was_never_sent()) throw stepd::Retry{code, message, {}, true};
  if (failed.cause() == ExchangeFailed::Cause::stopped) throw stepd::Cancelled{};
  if (chain.was_processed()) throw stepd::Failed{code, message};
  throw_response_lost(method, code, message);
}

void judge_statuses(const std::string& field, const std::optional<std::vector<int>>& statuses) {
  for (const int status : statuses.value_or(std::vector<int>{})) {
    if (status >= 200 && status <= 999) continue;
    refuse("bad_field",
           field + ": " + std::to_string(status) + " is not a final status: give one such as 404");
  }
}

void judge_options(const RequestArguments& arguments) {
  if (arguments.timeout && arguments.timeout->count() <= 0) {
    refuse("bad_timeout", "/timeout: must be above zero");
  }
  judge_statuses("/accept_statuses", arguments.accept_statuses);
  judge_statuses("/retry_statuses", arguments.retry_statuses);
}

[[nodiscard]] bool is_accepted(int status, const RequestArguments& arguments) {
  return is_listed(status, arguments.accept_statuses) ||
         (status / 100 == 2 && !is_listed(status, arguments.retry_statuses));
}

/// A read is repeated for its body. A write has had its effect, so it succeeds without the body,
/// unless it had to download that.
void judge_unreadable(stepd::Context& context, const Incoming& incoming, const std::string& request,
                      const RequestArguments& arguments) {
  const auto message = status_message(incoming.head, request) + ", but " + incoming.unreadable +
                       ", so its body is missing: correct the service";
  if (arguments.method == Method::GET || arguments.method == Method::HEAD) {
    throw stepd::Retry{"broken_answer", message, details_of(incoming)};
  }
  if (arguments.download) throw stepd::Failed{"broken_answer", message, details_of(incoming)};
  context.info(message);
}

void add_trace(Outgoing& outgoing, const stepd::Context& context) {
  const auto facts = context.facts();
  if (facts.traceparent().empty() || has(outgoing.headers, "traceparent")) return;
  outgoing.headers.emplace("traceparent", facts.traceparent());
  if (!facts.tracestate().empty())
    set_unless_given(outgoing.headers, "tracestate", facts.tracestate());
}

/// Sends the request, and turns what comes of it into the step's outcome.
[[nodiscard]] Response perform(stepd::Context& context, const Client& client,
                               const RequestArguments& arguments, Outgoing outgoing,
                               files::Download* download, NamedConnection* connection) {
  const Bounds bounds{
      .timeout = arguments.timeout.value_or(context.facts().request_timeout(client.timeout())),
      .body_bytes_max = client.body_bytes_max(),
      .stop_fd = context.stop_fd(),
      .download = download,
      .accepts_unreadable = true};
  auto request = shown(outgoing);
  AuthorizedSend authorize;
  if (connection != nullptr) {
    connection->hide_settings(request);
    authorize = [&](const Outgoing& hop, const Bounds& left) {
      return connection->send(hop, left, context);
    };
  }
  RedirectChain chain{std::move(outgoing), arguments.follow_redirects.value_or(false),
                      std::move(authorize)};
  context.throw_if_stop_requested();
  try {
    Incoming incoming = chain.send(client, bounds);
    const int status = incoming.head.status;
    if (connection != nullptr) connection->hide_keys(incoming);
    const auto* answering = chain.was_authorized() && !chain.was_processed() ? connection : nullptr;
    const bool succeeds = is_accepted(status, arguments) &&
                          (answering == nullptr || !answering->asks_for_retry(incoming));
    if (connection != nullptr && (!succeeds || !incoming.unreadable.empty())) {
      connection->hide_settings(incoming);
    }
    if (succeeds) {
      if (!incoming.unreadable.empty()) judge_unreadable(context, incoming, request, arguments);
      if (download == nullptr || status / 100 != 2) return output_of(context, incoming, request);
      return output_of(context, incoming, request, *download, arguments.download.value_or(""));
    }
    if (!chain.was_processed()) {
      throw_unsuccessful(incoming, request, arguments, context.now(), answering);
    }
    // A retry would repeat a request that has had its effect.
    throw stepd::Failed{"http_" + std::to_string(status),
                        status_message(incoming.head, "the redirect of " + request),
                        details_of(incoming)};
  } catch (const ExchangeFailed& failed) {
    throw_failed(failed, request, arguments.method, chain);
  } catch (const LoginFailed& failed) {
    const auto message =
        "the connection " + arguments.connection.value_or("") + " cannot log in: " + failed.what();
    if (chain.was_processed()) throw stepd::Failed{"login_failed", message};
    throw_login_failed("login_failed", message);
  } catch (const stepd::network::AddressDenied& denied) {
    refuse(stepd::network::AddressDenied::code, request + ": " + denied.what());
  } catch (const files::FileError& error) {
    throw_response_lost(arguments.method, "file_error", request + ": " + error.what());
  }
}

[[nodiscard]] Response prepare_and_perform(stepd::Context& context, const Client& client,
                                           const RequestArguments& arguments,
                                           NamedConnection* connection) {
  judge_options(arguments);
  const auto folder = client.folder_of(context);
  Outgoing outgoing;
  std::unique_ptr<files::Download> download;
  try {
    outgoing = outgoing_of(arguments, folder, context.idempotency_key());
    if (arguments.download) {
      download = std::make_unique<files::Download>(
          folder.place_of(*arguments.download, "/download"), client.file_bytes_max());
    }
  } catch (const files::FileError& error) {
    throw stepd::Retry{"file_error", error.what(), {}, true};
  }
  set_unless_given(outgoing.headers, "Idempotency-Key", context.idempotency_key());
  add_trace(outgoing, context);
  if (arguments.sign) sign(outgoing, *arguments.sign, client, context.now());
  if (connection != nullptr) connection->adapt_key(outgoing.headers);
  return perform(context, client, arguments, std::move(outgoing), download.get(), connection);
}

}  // namespace

Response Request::execute(stepd::Context& context, const RequestArguments& arguments) {
  // NOLINTNEXTLINE(bugprone-unchecked-optional-access): the client exists after init
  const Client& client = **client_;
  if (!arguments.connection) return prepare_and_perform(context, client, arguments, nullptr);
  const std::string tenant{context.facts().tenant()};
  const auto found = connections_->find(*arguments.connection);
  if (found == connections_->end() ||
      std::ranges::count(found->second.settings().tenants, tenant) == 0) {
    refuse("unknown_connection", "/connection: the tenant " + tenant + " has no connection \"" +
                                     *arguments.connection +
                                     "\" on this host (see: stepctl connection list)");
  }
  if (const std::string& fault = found->second.fault(); !fault.empty()) {
    throw_login_failed("login_failed",
                       "the connection " + found->first + " cannot be used: " + fault);
  }
  return prepare_and_perform(context, client, found->second.completed(arguments), &found->second);
}

void describe(stepd::Plugin& plugin, const SharedClient& client) {
  const auto connections = std::make_shared<SharedConnections::element_type>();
  plugin.on_init<SettingsWithConnections>(
      [client, connections](const SettingsWithConnections& settings) {
        const Client& shared =
            client->emplace(settings, stepd::network::EgressGuard::of_plugin("http"));
        for (const auto& [name, table] : settings.connections) {
          connections->try_emplace(name, name, table, shared);
        }
      });
  // Tokens live in the plugin's process, and the host ends an idle one without on_quiesce (X92).
  plugin.on_configuration<SettingsWithConnections>(
      [](stepd::Plugin& configured, const SettingsWithConnections& settings) {
        const auto has_tokens = [](const auto& each) { return fetches_tokens(each.second); };
        if (std::ranges::any_of(settings.connections, has_tokens)) {
          configured.on_quiesce([](std::chrono::milliseconds) {});
        }
      });
  plugin.step<Request>("http.request", client, connections)
      .title("Send an HTTP request")
      .description(
          "2xx and accept_statuses succeed. 3xx fails without follow_redirects. 4xx (except 407, "
          "408, 421, 423, 425 and 429), 501 and 505 are refused unless they have Retry-After or "
          "report a rate limit. "
          "Everything else is retried. So are retry_statuses and, with webhook, every failure but "
          "410. The idempotency key is sent as Idempotency-Key.")
      .default_value(&RequestArguments::method, Method::GET)
      .default_value(&RequestArguments::headers, {})
      .sends_requests({.timeout = Settings{}.timeout, .is_configurable = true})
      .outage(std::chrono::days(1))
      .read_only_if("method", {"GET", "HEAD"});
}

}  // namespace http
