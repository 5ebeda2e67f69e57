#include "host/features/quotas/quota_config.hpp"

#include <cstdint>
#include <string_view>

#include "host/config/toml_reader.hpp"
#include "model/name_check.hpp"
#include "model/record.hpp"

namespace stepd::daemon {
namespace {

/// A key that is absent keeps the value that `quota` has.
engine::Quota read_quota(TomlReader& at, engine::Quota quota) {
  const auto read_count = [&at](std::string_view key, std::size_t inherited) -> std::size_t {
    const auto count = at.count_or_unlimited(key);
    return count ? *count : inherited;
  };
  quota.calls_max = read_count("calls_max", quota.calls_max);
  quota.unsettled_jobs_max = read_count("unsettled_jobs_max", quota.unsettled_jobs_max);
  quota.connections_max = read_count("connections_max", quota.connections_max);
  // A negative quota would refuse every job that states no priority.
  if (const auto priority = at.number("priority_max", {0, engine::priority_max})) {
    quota.priority_max = static_cast<std::int32_t>(*priority);
    if (*priority == engine::priority_max) quota.priority_max.reset();
  }
  return quota;
}

void read_tenant_quotas(TomlReader& at, Config& config) {
  const std::size_t name_bytes_max = config.limits.name_bytes_max;
  at.each_table([&](const std::string& name, const toml::table&) {
    if (name.size() > name_bytes_max || !engine::is_word(name)) {
      at.note(name, "is not a tenant name: use 1 to " + std::to_string(name_bytes_max) +
                        " letters, digits, dots, dashes and underscores");
    }
    at.table(name, [&](TomlReader& table) {
      config.quotas.tenants[name] = read_quota(table, config.quotas.of_others);
    });
  });
}

std::string quota_keys(const engine::Quota& quota) {
  const auto count = [](std::size_t max) {
    return max == 0 ? in_quotes("unlimited") : std::to_string(max);
  };
  return "calls_max = " + count(quota.calls_max) +
         "\npriority_max = " + std::to_string(quota.capped(engine::priority_max)) +
         "\nunsettled_jobs_max = " + count(quota.unsettled_jobs_max) +
         "\nconnections_max = " + count(quota.connections_max) + "\n";
}

}  // namespace

void read_quotas(TomlReader& at, Config& config) {
  config.quotas.of_others = read_quota(at, config.quotas.of_others);
  at.table("tenants", [&](TomlReader& tenants) { read_tenant_quotas(tenants, config); });
}

std::string quota_tables(const engine::Quotas& quotas) {
  if (quotas == engine::Quotas{}) return {};
  std::string text = "\n[quotas]\n" + quota_keys(quotas.of_others);
  for (const auto& [name, quota] : quotas.tenants) {
    text.append("\n[quotas.tenants.").append(in_quotes(name)).append("]\n");
    text += quota_keys(quota);
  }
  return text;
}

}  // namespace stepd::daemon
