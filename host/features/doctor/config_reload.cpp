#include "base/encoding/utf8.hpp"
#include "base/json/json_writer.hpp"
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

void write_reload_list(JsonWriter& json, std::string_view key,
                       const std::vector<std::string>& names) {
  json.key(key);
  json.begin_array();
  for (const std::string& name : names) json.text(name);
  json.end_array();
}

}  // namespace

std::string to_text(const std::vector<ConfigChange>& changes) {
  std::string text;
  for (const ConfigChange& change : changes) {
    text.append(text.empty() ? "" : ", ").append(change_word(change.kind)).append(" " + change.key);
  }
  return text.empty() ? "no key changed" : text;
}

Answer reload_config(const Scope& scope, Request& request) {
  static_cast<void>(request.body.all(1024));
  const ConfigReload reload = scope.settings.upkeep->reload();
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.member("host", reload.host);
  json.member_or_null("file", reload.file);
  json.key("changes");
  json.begin_array();
  for (const ConfigChange& change : reload.changes) {
    json.begin_object();
    json.member("key", change.key);
    json.member("change", change_word(change.kind));
    json.end_object();
  }
  json.end_array();
  write_reload_list(json, "plugins", reload.plugins);
  write_reload_list(json, "needs_restart", reload.needs_restart);
  if (!reload.warnings.empty()) write_reload_list(json, "warnings", reload.warnings);
  json.member("summary", reload_summary(reload));
  json.end_object();
  return reply;
}

}  // namespace stepd::http
