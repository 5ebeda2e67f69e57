#include "plugins/http/client.hpp"

#include <Poco/Exception.h>
#include <Poco/Net/SSLManager.h>

#include <algorithm>
#include <filesystem>
#include <utility>

namespace http {
namespace {

/// The server must prove its name, also when it is this machine.
[[nodiscard]] Poco::Net::Context::Ptr strict_context(const std::string& ca_file) {
  Poco::Net::Context::Params params;
  params.caLocation = ca_file;
  params.loadDefaultCAs = ca_file.empty();
  params.verificationMode = Poco::Net::Context::VERIFY_STRICT;
  params.cipherList = "HIGH:!aNULL:!MD5";
  Poco::Net::Context::Ptr context{
      new Poco::Net::Context{Poco::Net::Context::TLS_CLIENT_USE, params}};
  context->requireMinimumProtocol(Poco::Net::Context::PROTO_TLSV1_2);
  return context;
}

[[nodiscard]] std::map<std::string, std::vector<std::string>> secrets_in(const Settings& settings) {
  auto all = settings.additional_secrets;
  for (const auto& [name, secret] : settings.secrets) all[name].insert(all[name].begin(), secret);
  for (const auto& [name, secrets] : all) {
    if (!settings.secrets.contains(name)) {
      throw stepd::Refused{"bad_configuration",
                           "additional_secrets." + name +
                               " has no secret of the same name: add it to [plugin.http.secrets]"};
    }
    if (std::ranges::any_of(secrets, &std::string::empty)) {
      throw stepd::Refused{"bad_configuration", "the secret " + name + " must not be empty"};
    }
  }
  return all;
}

}  // namespace

Client::Client(const Settings& settings, stepd::network::EgressGuard egress)
    : timeout_{settings.timeout},
      body_bytes_max_{static_cast<std::size_t>(settings.body_bytes_max)},
      secrets_{secrets_in(settings)},
      kept_{std::make_unique<KeptConnections>()},
      surroundings_{.tls = {},
                    .proxies = proxy_variables(),
                    .kept = kept_.get(),
                    .egress = std::move(egress)} {
  if (settings.timeout.count() <= 0) {
    throw stepd::Refused{"bad_configuration", "timeout must be above zero"};
  }
  if (settings.body_bytes_max < 0) {
    throw stepd::Refused{"bad_configuration", "body_bytes_max must not be below zero"};
  }
  Poco::Net::initializeSSL();
  try {
    surroundings_.tls = strict_context(settings.ca_file);
  } catch (const Poco::Exception& error) {
    throw stepd::Refused{"bad_configuration", "the certificate authorities of " + settings.ca_file +
                                                  " cannot be used: " + error.displayText()};
  }
}

Incoming Client::send(const Outgoing& outgoing, std::optional<std::chrono::milliseconds> timeout,
                      int stop_fd) const {
  return exchange(outgoing, {timeout.value_or(timeout_), body_bytes_max_, stop_fd}, surroundings_);
}

std::vector<std::string> Client::secrets(const std::string& name) const {
  const auto found = secrets_.find(name);
  return found == secrets_.end() ? std::vector<std::string>{} : found->second;
}

}  // namespace http
