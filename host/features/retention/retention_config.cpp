#include "host/features/config_keys.hpp"

namespace stepd::daemon {

Key<Config> retention_period(const std::string& name, const std::string& kind) {
  const auto read = [kind](TomlReader& at, std::string_view key, Config& config) {
    const auto period = at.span(key, 1s);
    if (period) config.retention[kind] = std::chrono::floor<std::chrono::seconds>(*period);
  };
  const auto show = [kind](const Config& config, Setting& key) {
    if (config.retention.contains(kind)) key.value = text::to_text(config.retention.at(kind));
  };
  return {name, read, show};
}

Keys<Config> retention_keys() {
  Keys<Config> periods;
  for (const char* kind :
       {"dead_letters", "events", "keys", "messages", "succeeded", "unsuccessful"}) {
    periods.push_back(retention_period(kind, kind));
  }
  return {key_table("retention", periods).shown([](const Config&, Setting& table) {
    table.value.emplace_object();
    table.lines =
        "# Where your file omits one of these keys or audit.kept, this shows a new store's "
        "default.\n# An existing store keeps its own value; see: stepctl status\n";
  })};
}

}  // namespace stepd::daemon
