#include "plugins/databases/address.hpp"

#include <algorithm>
#include <stdexcept>

#include "base/encoding/url.hpp"

namespace databases {
namespace {

constexpr std::string_view mark = "{tenant}";

[[nodiscard]] bool is_marked(std::string_view text) { return text.find(mark) != text.npos; }

[[nodiscard]] std::string filled(std::string_view text, std::string_view tenant) {
  std::string whole;
  for (std::size_t at = text.find(mark); at != text.npos; at = text.find(mark)) {
    whole.append(text.substr(0, at)).append(tenant);
    text.remove_prefix(at + mark.size());
  }
  return whole.append(text);
}

void require_plain(std::string_view tenant) {
  const bool leads_away = tenant.empty() || tenant == "." || tenant == ".." ||
                          tenant.find('/') != tenant.npos || tenant.find('\0') != tenant.npos;
  if (!leads_away) return;
  throw std::invalid_argument{"the tenant \"" + std::string{tenant} +
                              "\" cannot stand in the address of a database: its name would lead "
                              "to another folder"};
}

[[nodiscard]] std::string first_tenant(const ConfiguredDatabase& database,
                                       std::string_view tenant) {
  const bool is_shared = !is_marked(database.name) && database.tenants;
  return is_shared ? database.tenants->front() : std::string{tenant};
}

[[nodiscard]] Address address_of(const ConfiguredDatabase& database, std::string_view name,
                                 std::string_view tenant) {
  const bool is_any_marked =
      is_marked(database.file) || is_marked(database.url) || is_marked(database.password_file);
  if (is_any_marked) require_plain(tenant);
  return {.name = std::string{name},
          .file = filled(database.file, tenant),
          .url = filled(database.url, stepd::text::percent_encoded(tenant)),
          .password_file = filled(database.password_file, tenant),
          .password_env = database.password_env,
          .sql_steps = database.sql_steps,
          .outbox = database.outbox.value_or(false),
          .first_tenant = first_tenant(database, tenant),
          .read_only = database.read_only,
          .may_claim = !database.outbox && !database.read_only};
}

}  // namespace

std::optional<Address> find_database(const Settings& settings, std::string_view name,
                                     std::string_view tenant) {
  const auto is_named_whole = [&](const ConfiguredDatabase& one) {
    if (one.name != name || is_marked(one.name)) return false;
    return one.tenants ? std::ranges::count(*one.tenants, tenant) != 0 : tenant == "default";
  };
  const auto is_of_pattern = [&](const ConfiguredDatabase& one) {
    const bool is_of_all = !one.tenants || one.tenants->empty();
    return is_marked(one.name) && filled(one.name, tenant) == name &&
           (is_of_all || std::ranges::count(*one.tenants, tenant) != 0);
  };
  const auto& all = settings.databases;
  auto found = std::ranges::find_if(all, is_named_whole);
  if (found == all.end()) found = std::ranges::find_if(all, is_of_pattern);
  if (found == all.end()) return std::nullopt;
  return address_of(*found, name, tenant);
}

}  // namespace databases
