#include "base/encoding/utf8.hpp"
#include "host/features/doctor/upkeep.hpp"
#include "host/features/routes.hpp"

namespace stepd::http {
namespace {

constexpr std::size_t reload_summary_bytes_max = 1000;

std::string_view change_word(ConfigChange::Kind kind) {
  if (kind == ConfigChange::Kind::added) return "added";
  return kind == ConfigChange::Kind::removed ? "removed" : "changed";
}

/// The audit log keeps this line.
std::string reload_summary(const ConfigReload& reload) {
  std::string summary = "host " + reload.host + ": " + to_text(reload.changes);
  for (const std::string& id : reload.plugins) summary.append("; reconfigured plugin ").append(id);
  return text::readable(summary, reload_summary_bytes_max);
}

api::ConfigReloadChange listed_change(const ConfigChange& change) {
  return {.key = change.key, .change = std::string(change_word(change.kind))};
}

}  // namespace

std::string to_text(const std::vector<ConfigChange>& changes) {
  std::string text;
  for (const ConfigChange& change : changes) {
    text.append(text.empty() ? "" : ", ").append(change_word(change.kind)).append(" " + change.key);
  }
  return text.empty() ? "no key changed" : text;
}

api::ConfigReload reload_config(const Scope& scope, const api::ReloadConfigRequest& /*request*/) {
  const ConfigReload reload = scope.settings.upkeep->reload();
  return {.host = reload.host,
          .file = unless_empty(reload.file),
          .changes = list_of(reload.changes, listed_change),
          .plugins = reload.plugins,
          .needs_restart = reload.needs_restart,
          .warnings = unless_empty(reload.warnings),
          .summary = reload_summary(reload)};
}

}  // namespace stepd::http
