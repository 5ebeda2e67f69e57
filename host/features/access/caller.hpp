#pragma once

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "host/operations/role.hpp"

namespace stepd::access {

using operations::Role;

inline constexpr const char* file_token_actor = "token_file";

/// This is what the headers of a single sign-on proxy say (X53).
struct ProxyClaim {
  std::string secret{};
  std::string user{};
  std::vector<std::string> groups{};
};

/// Who asks, as far as the door can vouch for it.
struct Caller {
  std::string actor{};                 // "uid:1000", "token:ci", "token_file"; empty: nobody knows
  std::string door{};                  // "unix", or the address that it speaks from
  Role role = Role::none;              // It holds in each of `tenants`.
  std::vector<std::string> tenants{};  // none: all
  std::string token{};                 // the id of the one that it stands or falls with
  std::string session{};               // likewise, of a browser
  std::string origin{};     // by which it has reached a port: "https://jobs.example:7711"
  bool is_invited = false;  // it has shown a code, which is good for logging in alone
  std::vector<std::string> step_prefixes{};  // Only the role `work` has these (U1).
  std::string file_token{};  // Its access ends when the token file no longer holds this (X11).
  std::optional<ProxyClaim> claim{};           // Only a user of single sign-on has one.
  std::map<std::string, Role> tenant_roles{};  // In these tenants, that user has more than `role`.
  int process = 0;  // This is the pid of the Unix socket's peer, if the kernel tells it.

  [[nodiscard]] bool is_in_browser() const { return !session.empty() || claim.has_value(); }
  [[nodiscard]] Role role_in(const std::string& tenant) const {
    const auto found = tenant_roles.find(tenant);
    return found == tenant_roles.end() ? role : found->second;
  }
  [[nodiscard]] bool has_tenant(std::string_view tenant) const {
    return tenants.empty() || std::ranges::find(tenants, tenant) != tenants.end();
  }
};

}  // namespace stepd::access
