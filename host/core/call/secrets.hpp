#pragma once

#include <boost/json/object.hpp>
#include <boost/json/value.hpp>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <stepd/credential_file.hpp>
#include <string>
#include <variant>

#include "model/secret.hpp"

namespace stepd::plugin {

/// Where a secret is kept, outside of the configuration.
struct SecretPlace {
  std::filesystem::path file;  // either this
  std::string variable;        // or this one of the host's environment
  engine::SecretGrant grant{};
  std::function<void(const std::string& secret)> on_read{};  // any thread; may be absent
  bool is_for_webhooks = false;  // The webhooks of the grant's tenants may use it (G7).
  bool is_in_command = false;    // The table of the plugin `program` names it (X35).
  /// It bridges the time in which `file` is being written (X11). The copies of the place share it.
  std::shared_ptr<CredentialFile> source{};
};
using SecretPlaces = std::map<std::string, SecretPlace, std::less<>>;

[[nodiscard]] SecretPlace secret_file(const std::filesystem::path& file);

/// The name in {"$secret": NAME}, which stands for the secret; nothing: the value is none such.
[[nodiscard]] std::optional<std::string> named_secret(const boost::json::value& value);

/// Why a secret cannot be had, to be read after the name of what needs it.
struct MissingSecret {
  std::string fact;
};

/// As it is at this moment.
[[nodiscard]] std::variant<std::string, MissingSecret> read_secret(const std::string& name,
                                                                   const SecretPlace& place);

/// A plugin's configuration with the secrets themselves in it, as they are at this moment: to be
/// handed to the plugin and kept nowhere.
[[nodiscard]] std::variant<boost::json::object, MissingSecret> with_secrets(
    boost::json::object configuration, const SecretPlaces& places);

}  // namespace stepd::plugin
