#pragma once

#include <array>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/json/problem.hpp"
#include "model/secret.hpp"

/// The commands, servers and signing keys of the bundled plugins serve only their tenants (X36).
/// The host checks that, and not the plugin, so that an accepted job keeps its rights.
namespace stepd::engine {

inline constexpr std::string_view not_granted_code = "not_granted";

/// A step's argument names an entry in a table of its plugin's configuration.
struct GrantedName {
  std::string_view type;
  std::string_view plugin;
  std::string_view table;
  std::string_view within;  // The argument is in this object, unless that is empty.
  std::string_view argument;
  bool is_implied = false;  // Without the argument, the step uses the table's only entry.
};

inline constexpr auto granted_names = std::to_array<GrantedName>({
    {"program.run", "program", "commands", "", "command"},
    {"program.run_undoable", "program", "commands", "run", "command"},
    {"program.run_undoable", "program", "commands", "undo", "command"},
    {"mail.send", "mail", "servers", "", "server", true},
    {"sms.send", "sms", "gateways", "", "gateway", true},
    {"grpc.call", "grpc", "servers", "", "server"},
    {"http.request", "http", "secrets", "", "sign"},
});

/// The keys read "program.commands.deploy". Only `tenants` is set, and "*" stands for all.
using Grants = std::map<std::string, SecretGrant, std::less<>>;

/// Returns why the tenant may not use what these arguments name in plain strings, with a pointer
/// into them.
[[nodiscard]] std::optional<text::Problem> grant_refusal(const Grants& grants,
                                                         std::string_view tenant,
                                                         std::string_view step_type,
                                                         std::string_view args);

}  // namespace stepd::engine
