#pragma once

#include "host/api/http_server.hpp"
#include "host/config/config.hpp"
#include "host/core/runtime/live_host.hpp"
#include "host/core/runtime/scheduler.hpp"
#include "host/executors/plugin_process/process_containment.hpp"
#include "host/features/plugins/plugin_log.hpp"
#include "host/features/webhooks/webhook_server.hpp"

/// The configuration in the words of each room. What is passed by reference is borrowed.
namespace stepd::daemon {

[[nodiscard]] SharedSecrets secrets_of(const Config& config, access::Audit& audit);
/// Returns null without TLS.
[[nodiscard]] std::unique_ptr<http::Certificate> certificate_of(const Config& config,
                                                                access::Audit& audit);
[[nodiscard]] inline std::filesystem::path process_record_of(const Config& config) {
  return config.state_dir / "processes";
}
[[nodiscard]] contained::ProcessSettings process_settings(const Config& config, std::uint64_t files,
                                                          const SharedSecrets& secrets);
[[nodiscard]] plugin::RegistrySettings registry_settings(const Config& config,
                                                         plugin::Containment& containment,
                                                         const SharedSecrets& secrets);
[[nodiscard]] runtime::HostSettings host_settings(const Config& config,
                                                  const std::optional<engine::CallId>& crashed);
[[nodiscard]] runtime::SchedulerSettings scheduler_settings(const Config& config);
[[nodiscard]] http::HttpSettings http_settings(const Config& config, rehearsal::CalledCode& code,
                                               http::Upkeep& upkeep,
                                               http::Certificate* certificate);
[[nodiscard]] http::WebhookSettings webhook_settings(const Config& config,
                                                     const std::string& listen,
                                                     http::Certificate* certificate);

}  // namespace stepd::daemon
