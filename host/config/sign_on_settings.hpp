#pragma once

#include <filesystem>
#include <map>
#include <string>
#include <vector>

#include "host/operations/role.hpp"

namespace stepd::access {

/// A mapping gives a user or a group one role, which is at least `read`.
struct RoleMapping {
  operations::Role role = operations::Role::none;
  std::vector<std::string> tenants{};  // An empty list covers all tenants.
};

using RoleMappings = std::map<std::string, RoleMapping>;

/// These are the settings of the table `[sso]`. The default headers are those of oauth2-proxy.
struct SignOnSettings {
  std::filesystem::path secret_file{};  // If it is empty, single sign-on is off.
  std::string user_header = "X-Forwarded-Email";
  std::string groups_header = "X-Forwarded-Groups";
  std::string sign_out_url{};
  RoleMappings groups{};
  RoleMappings users{};
};

}  // namespace stepd::access
