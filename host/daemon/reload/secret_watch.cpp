#include "host/daemon/reload/secret_watch.hpp"

#include "host/config/log.hpp"

namespace stepd::daemon {

void SecretWatch::check(const Config& config, const Restart& restart) {
  constexpr std::size_t checks_per_attempt = 60;
  if (config.secrets.empty()) return;
  for (const auto& [id, fingerprint] : plugin_fingerprints(config)) {
    Change& change = changes_[id];
    if (change.fingerprint != fingerprint) change = {.fingerprint = fingerprint};
    if (fingerprint == in_use[id] || change.checks++ % checks_per_attempt != 1) continue;
    std::string fault;
    try {
      fault = restart(id);
    } catch (const std::runtime_error& error) {
      fault = error.what();
    }
    if (fault.empty()) {
      in_use[id] = fingerprint;
      log::info("plugin has its new secret plugin=" + id);
    } else if (change.checks < checks_per_attempt) {
      log::warn("plugin keeps its old secret plugin=" + id + log::field("reason", fault));
    }
  }
}

}  // namespace stepd::daemon
