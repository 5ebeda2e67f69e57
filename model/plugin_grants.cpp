#include "model/plugin_grants.hpp"

#include <format>
#include <iterator>

#include "base/json/json_cursor.hpp"
#include "base/json/stand_in.hpp"

namespace stepd::engine {
namespace {

/// Returns the end if the arguments name nothing that is configured, or compute the name.
Grants::const_iterator grant_named(const Grants& grants, const GrantedName& named,
                                   std::string_view args) {
  const std::string table = std::format("{}.{}.", named.plugin, named.table);
  const std::string_view name =
      text::child(named.within.empty() ? args : text::child(args, named.within), named.argument);
  if (name.starts_with('"')) return grants.find(table + text::unquoted(name));
  const auto is_in_table = [&](Grants::const_iterator each) {
    return each != grants.end() && each->first.starts_with(table);
  };
  const auto first = grants.lower_bound(table);
  const bool is_only = named.is_implied && is_in_table(first) && !is_in_table(std::next(first));
  return is_only ? first : grants.end();
}

}  // namespace

std::optional<text::Problem> grant_refusal(const Grants& grants, std::string_view tenant,
                                           std::string_view step_type, std::string_view args) {
  for (const GrantedName& named : granted_names) {
    if (named.type != step_type) continue;
    if (text::is_stand_in(args) || text::is_stand_in(text::child(args, named.within))) {
      return text::Problem{std::string(not_granted_code), "",
                           "the arguments have too many fields to check what they name; remove "
                           "those that the step type does not take"};
    }
    const auto grant = grant_named(grants, named, args);
    if (grant == grants.end()) continue;
    if (grant->second.is_for_tenant(tenant) || grant->second.is_for_tenant("*")) continue;
    return text::Problem{
        std::string(not_granted_code),
        std::format("{}{}/{}", named.within.empty() ? "" : "/", named.within, named.argument),
        std::format("the tenant {} may not use plugin.{}: list the tenant in the tenants of {}",
                    tenant, grant->first,
                    named.plugin == "http" ? "the [secret.NAME] that it names"
                                           : "that table in stepd's configuration")};
  }
  return std::nullopt;
}

}  // namespace stepd::engine
