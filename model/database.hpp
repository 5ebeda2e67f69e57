#pragma once

#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

namespace stepd::engine {

/// A database of the application's, as the configuration names it. Its driver is the plugin that
/// speaks to it.
struct Database {
  std::string name{};  // "orders-{tenant}": one for each tenant
  std::string driver{};
  std::vector<std::string> tenants{};  // that may name it; none: all, as the name says which it is
  friend bool operator==(const Database&, const Database&) = default;
};

inline constexpr std::string_view tenant_mark = "{tenant}";

/// The text with the tenant's name in the place that is marked.
[[nodiscard]] inline std::string for_tenant(std::string text, std::string_view tenant) {
  std::size_t place = text.find(tenant_mark);
  while (place != std::string::npos) {
    text.replace(place, tenant_mark.size(), tenant);
    place = text.find(tenant_mark, place + tenant.size());
  }
  return text;
}

/// The one that a job of this tenant means; null: it may name none of this name. One that is named
/// whole goes before one of a pattern (P13).
[[nodiscard]] inline const Database* find_database(const std::vector<Database>& databases,
                                                   std::string_view name, std::string_view tenant) {
  const auto is_meant = [&](const Database& database, bool marked) {
    const bool has_mark = database.name.find(tenant_mark) != std::string::npos;
    if (has_mark != marked) return false;
    const auto& tenants = database.tenants;
    const bool is_given = std::ranges::find(tenants, tenant) != tenants.end();
    if (marked) return (tenants.empty() || is_given) && for_tenant(database.name, tenant) == name;
    return is_given && database.name == name;
  };
  for (const bool marked : {false, true}) {
    const auto found = std::ranges::find_if(
        databases, [&](const Database& database) { return is_meant(database, marked); });
    if (found != databases.end()) return &*found;
  }
  return nullptr;
}

}  // namespace stepd::engine
