#include "host/features/config_keys.hpp"
#include "model/name_check.hpp"
#include "model/record.hpp"

namespace stepd::daemon {
namespace {

using engine::Quota;
using engine::Quotas;

/// The highest priority is no quota. A negative one would refuse every job that states none.
Form<std::optional<std::int32_t>> priority_quota() {
  return {[](TomlReader& at, std::string_view key) {
            return at.number(key, {0, engine::priority_max}).transform([](std::int64_t priority) {
              return priority == engine::priority_max
                         ? std::nullopt
                         : std::optional(static_cast<std::int32_t>(priority));
            });
          },
          [](std::optional<std::int32_t> quota) { return quota.value_or(engine::priority_max); }};
}

/// A tenant inherits the keys that its table leaves out.
Quota inherited_quota(TomlReader& at, const std::string& tenant) {
  const std::size_t name_bytes_max = at.config().limits.name_bytes_max;
  if (tenant.size() > name_bytes_max || !engine::is_word(tenant)) {
    at.note(tenant, "is not a tenant name: use 1 to " + std::to_string(name_bytes_max) +
                        " letters, digits, dots, dashes and underscores");
  }
  return at.config().quotas.of_others;
}

}  // namespace

Keys<Config> quota_keys() {
  const Keys<Quota> quota{{"calls_max", &Quota::calls_max, count_or_unlimited()},
                          {"priority_max", &Quota::priority_max, priority_quota()},
                          {"unsettled_jobs_max", &Quota::unsettled_jobs_max, count_or_unlimited()},
                          {"connections_max", &Quota::connections_max, count_or_unlimited()}};
  const Keys<Quotas> quotas{
      keys_within(&Quotas::of_others, quota),
      key_table<Quotas>("tenants", {named_tables(&Quotas::tenants, quota, inherited_quota)})};
  return {key_table("quotas", &Config::quotas, quotas)
              .shown_if([](const Config& config) { return config.quotas != Quotas{}; })
              .reloadable()};
}

}  // namespace stepd::daemon
