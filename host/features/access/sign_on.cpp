#include "host/features/access/sign_on.hpp"

#include <algorithm>
#include <map>
#include <vector>

#include "host/features/access/secret_text.hpp"

namespace stepd::access {
namespace {

std::vector<RoleMapping> mappings_of(const ProxyClaim& claim, const SignOnSettings& settings) {
  std::vector<RoleMapping> own;
  if (settings.users.contains(claim.user)) own.push_back(settings.users.at(claim.user));
  for (const std::string& group : claim.groups) {
    if (settings.groups.contains(group)) own.push_back(settings.groups.at(group));
  }
  return own;
}

}  // namespace

/// `role` becomes the lowest role among the user's tenants, so code that ignores `tenant_roles`
/// never allows too much.
std::optional<Caller> SignOn::identify(const ProxyClaim& claim) const {
  if (claim.secret.empty() || !same_secret(claim.secret, secret_())) return std::nullopt;
  Caller user{.actor = "user:" + claim.user, .claim = claim};
  for (const RoleMapping& mapping : mappings_of(claim, settings_)) {
    if (mapping.tenants.empty()) user.role = std::max(user.role, mapping.role);
    for (const std::string& tenant : mapping.tenants) {
      Role& role = user.tenant_roles[tenant];
      role = std::max(role, mapping.role);
    }
  }
  const bool has_all_tenants = user.role != Role::none;
  if (!has_all_tenants) {
    for (const auto& [tenant, role] : user.tenant_roles) {
      user.role = user.tenants.empty() ? role : std::min(user.role, role);
      user.tenants.push_back(tenant);
    }
  }
  std::erase_if(user.tenant_roles, [&user](const auto& each) { return each.second <= user.role; });
  return user;
}

bool SignOn::still_admits(const Caller& user) const {
  const std::optional<Caller> now = user.claim ? identify(*user.claim) : std::nullopt;
  return now && now->role == user.role && now->tenants == user.tenants &&
         now->tenant_roles == user.tenant_roles;
}

}  // namespace stepd::access
