#pragma once

#include <boost/describe.hpp>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "plugins/files/files.hpp"
#include "plugins/mail/address.hpp"
#include "plugins/mail/sessions.hpp"

namespace mail {

enum class Security {
  starttls,  // the session begins in the clear and must become TLS before anything of note is said
  tls,       // from its first byte
  none
};
BOOST_DESCRIBE_ENUM(Security, starttls, tls, none)

/// A mail server as the operator names it.
struct ServerSettings {
  std::string host;
  std::uint16_t port = 0;  // 0: that of its security
  Security security = Security::starttls;
  std::string user;  // empty: no login
  std::string password;
  std::string from;       // for mails that name no sender
  std::string ca_file;    // PEM; empty: the system's certificate authorities
  std::string ehlo_name;  // empty: this host's
};
BOOST_DESCRIBE_STRUCT(ServerSettings, (),
                      (host, port, security, user, password, from, ca_file, ehlo_name))

struct Settings {
  std::map<std::string, ServerSettings> servers;
  std::chrono::milliseconds timeout = std::chrono::minutes{5};
  std::string attachments;  // the folder that jobs may attach files of; empty: none
  std::string files;        // This folder has one for each tenant, like that of the http plugin.
};
BOOST_DESCRIBE_STRUCT(Settings, (), (servers, timeout, attachments, files))

struct Server {
  std::string name;  // "mail.example.org:587", for people
  std::string url;
  Security security = Security::starttls;
  std::string user;
  std::string password;
  std::optional<Mailbox> from;
  std::string ca_file;
  std::string ehlo_name;  // empty: this host's
  std::unique_ptr<Sessions> sessions = std::make_unique<Sessions>();
};

/// What all mails of this plugin share. Any thread.
class Servers {
 public:
  /// Throws stepd::Refused when a setting cannot be.
  explicit Servers(const Settings& settings);

  /// The one of this name, or the only one. Throws stepd::Refused when there is none.
  [[nodiscard]] const Server& named(const std::optional<std::string>& name) const;
  /// Finds a file in the tenant's folder, or else in the shared one. Throws stepd::Refused and
  /// files::FileError.
  [[nodiscard]] files::Upload file(const std::string& name, const stepd::Context& context,
                                   const std::string& where) const;
  /// Of one mail, with the greeting and the login that it may need.
  [[nodiscard]] std::chrono::milliseconds timeout() const { return timeout_; }

 private:
  std::map<std::string, Server> servers_;
  std::chrono::milliseconds timeout_;
  std::filesystem::path attachments_;
  std::filesystem::path files_;
};

}  // namespace mail
