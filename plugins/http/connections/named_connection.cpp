#include "plugins/http/connections/named_connection.hpp"

#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <functional>
#include <utility>

#include "base/encoding/base64.hpp"
#include "plugins/http/connections/aws_signature.hpp"
#include "plugins/http/connections/signed_jwt.hpp"
#include "plugins/http/connections/token_command.hpp"
#include "plugins/http/outgoing.hpp"
#include "plugins/http/response_pattern.hpp"
#include "plugins/http/url.hpp"

namespace http {
namespace {

[[nodiscard]] std::string checked_pem(const std::string& content) {
  if (content.find("-----END ") == std::string::npos)
    throw std::runtime_error{"is not in PEM format"};
  return content;
}

[[nodiscard]] std::string checked_key(const std::string& content) {
  static_cast<void>(private_key_in(content));
  return content;
}

/// Throws std::runtime_error with words that follow the name of the secret's place.
[[nodiscard]] std::string checked_secret(const ConnectionSettings& settings,
                                         const std::string& content) {
  const Login login = settings.login;
  if (login == Login::aws && settings.access_key_id.empty()) {
    static_cast<void>(aws_keys_in(content));
    return content;
  }
  if (login == Login::jwt || (login == Login::oauth2 && is_signing_key(content))) {
    static_cast<void>(signing_key_in(content));
    return content;
  }
  // Some services take an API key as the user, with an empty password. A file without even a line
  // break is more likely a failed copy.
  if (login == Login::basic && !content.empty() && Poco::trim(content).empty()) return {};
  return stepd::CredentialFile::first_line(content);
}

/// As with the host's secrets, a value under eight bytes occurs in too many texts by chance (X35).
void hide_credential(std::string& text, const std::string& value) {
  if (value.size() < 8) return;
  for (const std::string& form :
       {value, percent_encoded(value), Poco::replace(value, "/", "\\/")}) {
    if (text.find(form) != std::string::npos)
      Poco::replaceInPlace(text, form, std::string{"[secret]"});
  }
}

void hide_credential(Incoming& incoming, const std::string& value) {
  hide_credential(incoming.body, value);
  hide_credential(incoming.head.reason, value);
  for (auto& header : incoming.head.headers) hide_credential(header.second, value);
}

[[nodiscard]] bool is_secret(const ConnectionSettings& settings, const std::string& value) {
  return std::ranges::count(settings.hidden, value) != 0;
}

/// The host cannot check the values of secrets. The result quotes none of them.
[[nodiscard]] std::string fault_of_secrets(const ConnectionSettings& settings) try {
  if (!settings.missing_secret.empty()) {
    return "its secret " + settings.missing_secret + " cannot be read (see: stepctl doctor)";
  }
  for (const auto& [header, value] : settings.headers) {
    if (is_secret(settings, value) && value.find_first_of("\r\n\0", 0, 3) != std::string::npos) {
      return "the secret of its header " + header + " must be one line";
    }
  }
  if (is_secret(settings, settings.url)) static_cast<void>(url_of(settings.url));
  return {};
} catch (const BadUrl&) {
  return "the secret of its url must be an http or https address without a password";
}

/// If the address is a secret, its key is in the path or the query, which may appear alone.
[[nodiscard]] std::vector<std::string> with_parts_of_url(const ConnectionSettings& settings) {
  auto hidden = settings.hidden;
  const auto target = parsed_url(settings.url).target;
  if (!is_secret(settings, settings.url)) return hidden;
  const auto mark = target.find('?');
  const auto path = target.substr(1, mark - 1);
  hidden.push_back(path.substr(0, path.find_last_not_of('/') + 1));
  if (mark != std::string::npos) hidden.push_back(target.substr(mark + 1));
  return hidden;
}

/// Appends a step's path and query to the base address, which has a query only if it is a secret.
[[nodiscard]] std::string below_base(const std::string& base, std::string path) {
  const auto mark = base.find('?');
  std::string url = base.substr(0, mark);
  if (!path.empty() && !path.starts_with('?')) {
    url.erase(url.find_last_not_of('/') + 1);
    if (!path.starts_with('/')) url += '/';
  }
  if (mark == std::string::npos) return url + path;
  path.insert(std::min(path.find('#'), path.size()),
              (path.find('?') < path.find('#') ? "&" : "?") + base.substr(mark + 1));
  return url + path;
}

}  // namespace

/// The login and the request share one timeout.
struct NamedConnection::Call {
  const stepd::Context& context;
  Bounds bounds;
  std::chrono::steady_clock::time_point end;

  /// Throws ExchangeFailed if the call is out of time or was asked to stop.
  [[nodiscard]] Bounds remaining() const {
    Bounds left = bounds;
    left.timeout =
        std::chrono::ceil<std::chrono::milliseconds>(end - std::chrono::steady_clock::now());
    const bool is_late = left.timeout.count() <= 0;
    if (!is_late && !context.stop_requested()) return left;
    throw ExchangeFailed{
        is_late ? ExchangeFailed::Cause::timed_out : ExchangeFailed::Cause::stopped,
        "the login had not finished", ExchangeFailed::Sent::never};
  }
};

NamedConnection::NamedConnection(const std::string& name, ConnectionSettings settings,
                                 const Client& client) try
    : name_{name},
      settings_{std::move(settings)},
      fault_{fault_of_secrets(settings_)},
      hidden_in_errors_{fault_.empty() ? with_parts_of_url(settings_) : settings_.hidden},
      shared_client_{client},
      secret_{settings_.secret_file, std::bind_front(checked_secret, std::cref(settings_))},
      certificate_{settings_.certificate_file, checked_pem},
      key_{settings_.key_file, checked_key},
      endpoint_{settings_} {
  for (const auto& [header, value] : settings_.headers) {
    judge_header(header, is_secret(settings_, value) ? "" : value);
  }
  if (!settings_.ca_file.empty()) {
    own_client_.emplace(Settings{.ca_file = settings_.ca_file},
                        stepd::network::EgressGuard::of_plugin("http"));
  }
  log_once("secrets", fault_);
} catch (const stepd::Refused& refusal) {
  throw stepd::Refused{"bad_configuration", "connection." + name + ": " + refusal.message};
}

RequestArguments NamedConnection::completed(RequestArguments arguments) const {
  for (const auto& [name, value] : settings_.headers) {
    set_unless_given(arguments.headers, name, value);
  }
  if (!arguments.retry_statuses) arguments.retry_statuses = settings_.retry_statuses;
  std::string& url = arguments.url;
  // An object's name may have this sign, and a write that is cut off there would hit another.
  const bool writes = arguments.method != Method::GET && arguments.method != Method::HEAD;
  if (writes && settings_.login == Login::aws && settings_.service == "s3") {
    Poco::replaceInPlace(url, "#", "%23");
  }
  if (url.find("://") >= url.find_first_of("/?#")) {
    url = below_base(settings_.url, escape_names(url));
  }
  const auto origin = origin_of(url_of(settings_.url).parsed);
  if (origin_of(parsed_url(url).parsed) == origin) return arguments;
  throw stepd::Refused{"other_origin", "/url: the connection serves only " + origin +
                                           ": give a path, or omit the connection"};
}

void NamedConnection::adapt_key(Headers& headers) const {
  std::string key = headers.extract(header_in(headers, "Idempotency-Key")).mapped();
  const std::size_t length_max = settings_.idempotency_length_max;
  if (length_max != 0 && key.size() > length_max) key = sha256_hex(key).substr(0, length_max);
  set_unless_given(headers, settings_.idempotency_header, key);
}

Incoming NamedConnection::send(const Outgoing& outgoing, const Bounds& bounds,
                               const stepd::Context& context) {
  if (settings_.login == Login::none) return transmit(outgoing, bounds);
  const Call call{context, bounds, std::chrono::steady_clock::now() + bounds.timeout};
  const auto first = credential(call);
  auto incoming = send_with(outgoing, first, call);
  if (!rejects_login(incoming)) return incoming;
  // The request was not applied (RFC 9110, 15.5.2), so it may be repeated (RFC 6750, 3.1).
  tokens_.discard(first);
  const auto second = credential(call);
  if (second == first) return incoming;
  return send_with(outgoing, second, call);
}

bool NamedConnection::rejects_login(const Incoming& incoming) const {
  if (settings_.login == Login::aws && rejects_aws_keys(incoming)) return true;
  return settings_.login != Login::none && incoming.head.status == 401;
}

bool NamedConnection::asks_for_retry(const Incoming& incoming) const {
  return std::ranges::any_of(settings_.retry_if, [&](const stepd::JsonText& pattern) {
    return matches_pattern(incoming, pattern);
  });
}

void NamedConnection::hide_keys(Incoming& incoming) const {
  for (const std::string& value : settings_.hidden) {
    if (value != settings_.url && value != settings_.user) hide_credential(incoming, value);
  }
}

void NamedConnection::hide_settings(Incoming& incoming) const {
  for (const std::string& value : hidden_in_errors_) hide_credential(incoming, value);
}

void NamedConnection::hide_settings(std::string& text) const {
  for (const std::string& value : hidden_in_errors_) hide_credential(text, value);
}

/// Puts a key's fault into stepd's log, unless it is empty or has not changed.
void NamedConnection::log_once(const std::string& key, const std::string& fault) {
  const std::scoped_lock lock{log_mutex_};
  if (std::exchange(logged_[key], fault) == fault || fault.empty()) return;
  std::string line = "connection " + name_ + ": " + fault + "\n";
  hide_settings(line);
  // The context's log and stdio would also reach the job, whose readers must not see a secret.
  [[maybe_unused]] const auto written = ::write(STDERR_FILENO, line.data(), line.size());
}

/// The message names the key and not the path, because whoever may read the job sees it.
std::string NamedConnection::current_value(stepd::CredentialFile& file, const std::string& key) {
  auto reading = file.read();
  const auto fault = reading.fault.empty() ? "" : "its " + key + " " + reading.fault;
  log_once(key, fault);
  if (!fault.empty()) throw LoginFailed{fault};
  return std::move(reading.value);
}

std::string NamedConnection::current_secret() {
  if (!settings_.secret_file.empty()) return current_value(secret_, "secret_file");
  const bool is_variable = !settings_.secret_env.empty();
  if (!is_variable && settings_.secret.empty()) return {};  // The login needs no secret.
  // NOLINTNEXTLINE(concurrency-mt-unsafe): no thread changes the environment
  const char* const variable = is_variable ? std::getenv(settings_.secret_env.c_str()) : "";
  if (variable == nullptr) throw LoginFailed{"its secret_env is not set where stepd was started"};
  try {
    return checked_secret(settings_, is_variable ? variable : settings_.secret);
  } catch (const std::runtime_error& error) {
    const auto fault = std::string{is_variable ? "its secret_env " : "its secret "} + error.what();
    log_once("secret", fault);
    throw LoginFailed{fault};
  }
}

Grant NamedConnection::fetch_token(const std::string& secret, const Call& call) {
  const Instant now = call.context.now();
  if (!settings_.command.empty()) {
    Grant grant = run_token_command(settings_, call.remaining(), now);
    const std::string& line = grant.last_error_line;
    log_once("command", line.empty() ? "" : "its command has failed: " + line);
    return grant;
  }
  const auto ask = [&](Outgoing request) {
    constexpr std::size_t bytes_max = std::size_t{256} * 1024;
    return transmit(std::move(request), {call.remaining().timeout, bytes_max, call.bounds.stop_fd});
  };
  return endpoint_.fetch(secret, std::chrono::floor<std::chrono::seconds>(now), ask);
}

/// The old token serves if this runs out of time, so half of the time is left for the request.
Grant NamedConnection::renew_early(const std::string& secret, const Call& call) {
  const Call shorter{call.context, call.bounds, call.end - call.remaining().timeout / 2};
  try {
    return fetch_token(secret, shorter);
  } catch (const LoginFailed& failed) {
    return {.refusal = failed.what()};
  } catch (const ExchangeFailed& failed) {
    if (failed.cause() == ExchangeFailed::Cause::stopped) throw;
    return {.refusal = "its token was not renewed in time"};
  }
}

std::string NamedConnection::credential(const Call& call) {
  auto secret = current_secret();
  if (!fetches_tokens(settings_)) return secret;
  const auto fetch = [&](bool is_early) {
    return is_early ? renew_early(secret, call) : fetch_token(secret, call);
  };
  try {
    return tokens_.token(
        secret, {.fetch = fetch, .throw_if_over = [&] { static_cast<void>(call.remaining()); }});
  } catch (const ExchangeFailed& failed) {
    if (failed.cause() == ExchangeFailed::Cause::stopped) {
      throw ExchangeFailed{failed.cause(), failed.what(), ExchangeFailed::Sent::never};
    }
    const std::string source = settings_.command.empty() ? "its token_url" : "its command";
    throw LoginFailed{source + " did not answer: " + failed.what()};
  }
}

Incoming NamedConnection::send_with(Outgoing outgoing, const std::string& value, const Call& call) {
  std::vector<std::string> hidden{value};
  if (settings_.login == Login::aws) {
    const auto keys = settings_.access_key_id.empty() ? aws_keys_in(value)
                                                      : AwsKeys{settings_.access_key_id, value};
    sign_for_aws(outgoing, keys,
                 {settings_.region, settings_.service,
                  std::chrono::floor<std::chrono::seconds>(call.context.now())});
    hidden = {keys.session_token, header_value(outgoing.headers, "Authorization")};
  } else if (settings_.login == Login::basic) {
    hidden.push_back(stepd::text::base64(settings_.user + ":" + value));
    set_header(outgoing.headers, "Authorization", "Basic " + hidden.back());
  } else if (settings_.token_header.empty()) {
    set_header(outgoing.headers, "Authorization", "Bearer " + value);
  } else {
    set_header(outgoing.headers, settings_.token_header, value);
  }
  auto incoming = transmit(std::move(outgoing), call.remaining());
  for (const std::string& each : hidden) hide_credential(incoming, each);
  if (settings_.login == Login::aws && rejects_login(incoming)) {
    // S3 goes on to quote the request in hexadecimal, with its session token.
    incoming.body.resize(
        std::min(incoming.body.size(), incoming.body.find("<CanonicalRequestBytes")));
  }
  return incoming;
}

Incoming NamedConnection::transmit(Outgoing outgoing, const Bounds& bounds) {
  if (!settings_.certificate_file.empty()) {
    outgoing.certificate = ClientCertificate{current_value(certificate_, "certificate_file"),
                                             current_value(key_, "key_file")};
  }
  return (own_client_ ? *own_client_ : shared_client_).send(outgoing, bounds);
}

}  // namespace http
