#include "plugins/mail/servers.hpp"

#include <algorithm>
#include <stepd/outcome.hpp>
#include <system_error>

namespace mail {
namespace {

[[noreturn]] void refuse_setting(const std::string& message) {
  throw stepd::Refused{"bad_configuration", message};
}

[[nodiscard]] std::uint16_t usual_port(Security security) {
  switch (security) {
    case Security::starttls:
      return 587;
    case Security::tls:
      return 465;
    case Security::none:
      break;
  }
  return 25;
}

/// A name, or an address; it becomes part of an URL.
[[nodiscard]] bool is_host(const std::string& host) {
  return !host.empty() && std::all_of(host.begin(), host.end(), [](char c) {
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '.' ||
           c == '-' || c == ':';
  });
}

/// A domain, or an address in brackets (RFC 5321, 4.1.3).
[[nodiscard]] bool is_ehlo_name(const std::string& name) {
  const bool is_literal = name.starts_with('[') && name.ends_with(']');
  return is_host(is_literal ? name.substr(1, name.size() - 2) : name);
}

[[nodiscard]] Server server_of(const std::string& name, const ServerSettings& settings) {
  const std::string where = "servers." + name;
  if (!is_host(settings.host)) {
    refuse_setting(where + ": host must be the name or the address of a mail server");
  }
  if (!settings.ehlo_name.empty() && !is_ehlo_name(settings.ehlo_name)) {
    refuse_setting(where + ": ehlo_name must be like shop.example.org or [192.0.2.1]");
  }
  if (settings.user.empty() != settings.password.empty()) {
    refuse_setting(where + ": user and password need each other");
  }
  if (!settings.user.empty() && settings.security == Security::none) {
    refuse_setting(where +
                   ": the password would travel in the clear: set security to \"starttls\" or "
                   "\"tls\", or leave out user and password");
  }
  std::error_code ignored;  // what cannot be looked at is not there
  if (!settings.ca_file.empty() && !std::filesystem::is_regular_file(settings.ca_file, ignored)) {
    refuse_setting(where + ": there is no file " + settings.ca_file + ", which ca_file names");
  }
  const auto port = settings.port != 0 ? settings.port : usual_port(settings.security);
  const bool is_ipv6 = settings.host.find(':') != std::string::npos;
  const auto host = is_ipv6 ? "[" + settings.host + "]" : settings.host;
  Server server{.name = host + ":" + std::to_string(port),
                .url = {},
                .security = settings.security,
                .user = settings.user,
                .password = settings.password,
                .from = {},
                .ca_file = settings.ca_file,
                .ehlo_name = settings.ehlo_name};
  server.url = (settings.security == Security::tls ? "smtps://" : "smtp://") + server.name;
  if (!settings.from.empty()) server.from = mailbox_in(settings.from, where + ".from");
  return server;
}

[[nodiscard]] std::string listed(const std::map<std::string, Server>& servers) {
  std::string names;
  for (const auto& [name, server] : servers) names += (names.empty() ? "" : ", ") + name;
  return names;
}

/// A path that leads out of the folder counts as absent, so that it reveals nothing.
[[nodiscard]] std::optional<std::filesystem::path> file_in(const std::filesystem::path& folder,
                                                           const std::string& name) {
  std::error_code error;
  const auto root = std::filesystem::canonical(folder, error);
  // The kernel would cut a name at a zero byte, and find another file.
  if (error || name.find('\0') != std::string::npos) return std::nullopt;
  auto file = std::filesystem::canonical(root / name, error);
  const auto [end, unused] = std::mismatch(root.begin(), root.end(), file.begin(), file.end());
  if (end != root.end() || !std::filesystem::is_regular_file(file, error)) return std::nullopt;
  return file;
}

}  // namespace

Servers::Servers(const Settings& settings) : timeout_{settings.timeout}, files_{settings.files} {
  if (settings.timeout.count() <= 0) refuse_setting("timeout must be above zero");
  for (const auto& [name, server] : settings.servers) {
    servers_.emplace(name, server_of(name, server));
  }
  if (settings.attachments.empty()) return;
  std::error_code error;
  attachments_ = std::filesystem::canonical(settings.attachments, error);
  if (error || !std::filesystem::is_directory(attachments_, error)) {
    refuse_setting("there is no folder " + settings.attachments + ", which attachments names");
  }
}

const Server& Servers::named(const std::optional<std::string>& name) const {
  if (servers_.empty()) {
    throw stepd::Refused{"unknown_server",
                         "the mail plugin has no server: add [plugin.mail.servers.NAME] to stepd's "
                         "configuration"};
  }
  if (!name && servers_.size() == 1) return servers_.begin()->second;
  if (!name) {
    throw stepd::Refused{"unknown_server",
                         "/server: must name one of several servers: " + listed(servers_)};
  }
  const auto found = servers_.find(*name);
  if (found != servers_.end()) return found->second;
  throw stepd::Refused{"unknown_server", "/server: the mail plugin has no server \"" + *name +
                                             "\"; it has: " + listed(servers_)};
}

files::Upload Servers::file(const std::string& name, const stepd::Context& context,
                            const std::string& where) const {
  try {
    const std::string normal = std::filesystem::path{name}.lexically_normal().string();
    auto own = files::TenantFolder{files_.native(), context}.open(normal, where);
    if (own) return *std::move(own);
  } catch (const stepd::Refused& refused) {
    const bool may_be_shared = refused.code == "no_files_folder" && !attachments_.empty();
    if (refused.code != "bad_path" && !may_be_shared) throw;
  }
  if (const auto shared = attachments_.empty() ? std::nullopt : file_in(attachments_, name)) {
    return files::Upload{*shared};
  }
  throw stepd::Refused{"no_such_file",
                       where + ": there is no file \"" + name + "\" in the folder for attachments"};
}

}  // namespace mail
