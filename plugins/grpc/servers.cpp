#include "plugins/grpc/servers.hpp"

#include <cerrno>
#include <fstream>
#include <iterator>
#include <stepd/plugin.hpp>
#include <string_view>
#include <system_error>
#include <utility>

namespace rpc {
namespace {

[[noreturn]] void refuse(std::string code, std::string message) {
  throw stepd::Refused{std::move(code), std::move(message)};
}

struct Target {
  std::string text;
  bool is_safe = false;
};

/// Nothing: it is no address.
[[nodiscard]] std::optional<Target> target_of(std::string_view address) {
  if (address.starts_with("unix:/")) return Target{std::string{address}, false};
  const bool is_safe = address.starts_with("https://");
  if (!is_safe && !address.starts_with("http://")) return std::nullopt;
  std::string host{address.substr(address.find("//") + 2)};
  if (host.ends_with('/')) host.pop_back();
  if (host.empty() || host.find_first_of("/?#@ ") != std::string::npos) return std::nullopt;
  // The colons of an IPv6 address stand in brackets.
  const auto colon = host.rfind(':');
  const bool has_port = colon != std::string::npos && host.find(']', colon) == std::string::npos;
  if (!has_port) host += is_safe ? ":443" : ":80";
  return Target{"dns:///" + host, is_safe};
}

constexpr std::string_view shape =
    "must be https://HOST:PORT, http://HOST:PORT (nothing is encrypted) or unix:/PATH";

void judge(const std::string& name, const Server& server) {
  const auto refuse_it = [&](const std::string& fault) {
    refuse("bad_configuration", "the server " + name + ": " + fault);
  };
  const auto target = target_of(server.address);
  if (!target) refuse_it("address " + std::string{shape});
  if (server.certificate_file.empty() != server.key_file.empty()) {
    refuse_it("certificate_file and key_file go together: give both or none");
  }
  const bool has_files = !server.ca_file.empty() || !server.certificate_file.empty();
  if (has_files && !target->is_safe) {
    refuse_it("ca_file, certificate_file and key_file need an address that begins with https://");
  }
  if (!is_metadata("authorization", server.token)) {
    refuse_it("token must be one line of ASCII");
  }
}

/// Empty where no file is named.
[[nodiscard]] std::string text_of(const std::string& file) {
  if (file.empty()) return {};
  errno = 0;
  std::ifstream stream{file, std::ios::binary};
  std::string text{std::istreambuf_iterator<char>{stream}, {}};
  if (stream.good() && !text.empty()) return text;
  throw stepd::Retry{"unreadable_file",
                     "cannot read " + file + ": " +
                         (errno == 0 ? "it is empty" : std::generic_category().message(errno)) +
                         "; see to that file, or correct it under [plugin.grpc.servers]"};
}

[[nodiscard]] Endpoint endpoint_of(const Server& server) {
  const auto target = target_of(server.address);
  return {.target = target->text,
          .is_safe = target->is_safe,
          .authorities = text_of(server.ca_file),
          .certificate = text_of(server.certificate_file),
          .key = text_of(server.key_file),
          .descriptors = text_of(server.descriptor_file)};
}

}  // namespace

Servers::Servers(Settings settings) : settings_{std::move(settings)} {
  if (settings_.timeout.count() <= 0) {
    refuse("bad_configuration", "timeout must be above zero");
  }
  for (const auto& [name, server] : settings_.servers) judge(name, server);
}

Reached Servers::reach(const std::string& name) {
  const auto found = settings_.servers.find(name);
  if (found != settings_.servers.end()) {
    auto endpoint = endpoint_of(found->second);
    endpoint.egress = &egress_;
    const std::lock_guard lock{mutex_};
    auto& client = clients_[name];
    if (!client || client->endpoint() != endpoint) {
      client = std::make_shared<const Client>(std::move(endpoint));
    }
    return {client, found->second.token};
  }
  if (!settings_.any_address) {
    refuse("unknown_server",
           "/server: there is no server \"" + name +
               "\": describe it under [plugin.grpc.servers] of stepd's configuration, or let jobs "
               "name addresses with `any_address = true` under [plugin.grpc]");
  }
  const auto target = target_of(name);
  if (!target) refuse("bad_address", "/server: " + std::string{shape});
  return {std::make_shared<const Client>(
              Endpoint{.target = target->text, .is_safe = target->is_safe, .egress = &egress_}),
          {}};
}

}  // namespace rpc
