#include "host/daemon/settings.hpp"

#include "base/network/egress_rule.hpp"
#include "base/system/usable_cores.hpp"
#include "base/version/version.hpp"
#include "host/config/log.hpp"
#include "host/core/cluster/member.hpp"
#include "host/daemon/suspect_file.hpp"
#include "host/executors/diagnostics/sanitizers.hpp"
#include "host/executors/diagnostics/symbolizer.hpp"
#include "host/executors/plugin_process/plugin_program.hpp"
#include "host/features/connectors/database_config.hpp"
#include "host/features/dtm/dtm_mount.hpp"
#include "host/features/files/file_plugins.hpp"
#include "host/features/proxy/proxy_config.hpp"

namespace stepd::daemon {
namespace {

void log_missed_firings(const engine::StoredDefinition& schedule, std::uint64_t missed) {
  const std::string& error = schedule.progress.error;
  const std::string fields = " schedule=" + schedule.key.name + " tenant=" + schedule.key.tenant +
                             " missed=" + std::to_string(missed);
  if (error.empty()) return log::warn("firings missed" + fields);
  log::error("firing refused" + fields + log::field("reason", error));
}

void log_other_zone_rules(const engine::StoredDefinition& schedule) {
  log::warn(
      "zone rules differ schedule=" + schedule.key.name + " tenant=" + schedule.key.tenant +
      log::field("reason",
                 "the stored due time comes from other tzdata, so a firing may be lost or "
                 "repeated; check the schedule's latest jobs, and give all hosts the same tzdata"));
}

}  // namespace

SharedSecrets secrets_of(const Config& config, access::Audit& audit) {
  return std::make_shared<runtime::CallSecrets>(
      config.secrets, [&audit](const engine::CallRequest& call, const std::string& name) {
        audit.note({.actor = "stepd",
                    .tenant = call.tenant,
                    .verb = "read_secret",
                    .object = engine::to_text(call.id.job),
                    .details = "step=" + call.step + " secret=" + name,
                    .outcome = std::string(engine::secret_missing_code)});
      });
}

std::unique_ptr<http::Certificate> certificate_of(const Config& config, access::Audit& audit) {
  if (config.tls.key.empty()) return nullptr;
  return std::make_unique<http::Certificate>(
      config.tls, [&audit, file = config.tls.certificate.string()](const std::string& fault) {
        audit.note({.actor = "stepd",
                    .verb = "certificate",
                    .object = file,
                    .reason = fault,
                    .outcome = fault.empty() ? "loaded" : "refused"});
        if (fault.empty()) return log::info("certificate loaded" + log::field("file", file));
        log::warn("certificate refused, the one before stays" + log::field("reason", fault));
      });
}

contained::ProcessSettings process_settings(const Config& config, std::uint64_t files,
                                            const SharedSecrets& secrets) {
  contained::ProcessSettings settings;
  settings.command = {
      contained::plugin_program(std::filesystem::read_symlink("/proc/self/exe")).string()};
  settings.record = process_record_of(config);
  settings.scratch = config.state_dir / "scratch";
  settings.cores = std::filesystem::absolute(config.state_dir / "cores");
  settings.symbolize = diagnostics::make_symbolizer();
  settings.sanitizer_setup = [is_dev = config.dev](const std::filesystem::path& module) {
    using diagnostics::OnFinding;
    return diagnostics::sanitizer_setup(module, is_dev ? OnFinding::crash : OnFinding::go_on);
  };
  settings.environment = config.environment;
  settings.environment.push_back(network::egress_variable("*"));
  settings.files = files;
  settings.process = config.process;
  settings.process_of = config.process_of;
  settings.stop_grace = std::chrono::ceil<std::chrono::milliseconds>(config.kill_after);
  settings.host_version = program_version();
  settings.limits = config.limits;
  settings.log = log_of_plugins(secrets);
  return settings;
}

plugin::RegistrySettings registry_settings(const Config& config, plugin::Containment& containment,
                                           const SharedSecrets& secrets) {
  plugin::RegistrySettings settings;
  settings.dev = config.dev;
  settings.followed = config.followed_plugins;
  settings.auto_rollback = config.plugins_auto_rollback;
  settings.containment = &containment;
  settings.in_process = config.in_process;
  settings.all_in_process = config.all_in_process;
  settings.modules = config.state_dir / "modules";
  settings.scratch = std::filesystem::absolute(config.state_dir / "scratch");
  settings.folders = config.plugins;
  settings.probe.command = {"/proc/self/exe", "--probe-plugin"};
  settings.configuration = plugin_tables(config);
  settings.secrets = secrets->places();
  settings.databases = known_databases(config);
  settings.host_version = program_version();
  settings.trust = config.trust;
  settings.log = log_of_plugins(secrets);
  return settings;
}

runtime::HostSettings host_settings(const Config& config,
                                    const std::optional<engine::CallId>& crashed) {
  runtime::HostSettings settings;
  settings.engine.calls_max = config.workers;
  settings.engine.spare_slots = config.spare_slots;
  // A stated `concurrency` decides by itself, for example for calls that spin while a GPU works.
  settings.engine.cores_of = [&config, cores = plugin::usable_cores()](std::string_view id) {
    const auto named = config.process_of.find(id);
    const auto& limits = named == config.process_of.end() ? config.process : named->second;
    const bool runs_here = config.all_in_process || config.in_process.contains(id);
    return runs_here || limits.concurrency != 0 ? 0 : cores;
  };
  settings.engine.worker_lease = config.worker_lease;
  settings.engine.worker_outage = config.worker_outage.value_or(6 * config.worker_lease);
  if (!config.store.url.empty()) {
    settings.engine.place_token =
        static_cast<std::uint32_t>(std::hash<std::string>{}(cluster::place_of(config.state_dir)));
  }
  settings.files = files_root(config);
  settings.engine.quotas = config.quotas;
  settings.engine.limits = config.limits;
  settings.engine.defaults = config.retry;
  if (!config.traces.endpoint.empty()) settings.engine.trace_ratio = config.traces.ratio;
  settings.engine.suspects = SuspectFile(config.state_dir).read();
  if (crashed) {
    settings.engine.crashed.insert(*crashed);
    log::warn("call crashed the host before this one job=" + engine::to_text(crashed->job) +
              " call=" + std::to_string(crashed->number));
  }
  return settings;
}

runtime::SchedulerSettings scheduler_settings(const Config& config) {
  return {.limits = config.limits,
          .defaults = config.retry,
          .has_other_hosts = !config.store.url.empty(),
          .on_missed = log_missed_firings,
          .on_other_zone_rules = log_other_zone_rules,
          .on_failure = [](const std::string& reason) {
            log::error("schedules not read" + log::field("reason", reason));
          }};
}

http::HttpSettings http_settings(const Config& config, rehearsal::CalledCode& code,
                                 http::Upkeep& upkeep, http::Certificate* certificate) {
  http::HttpSettings settings;
  settings.listen = config.listen;
  settings.certificate = certificate;
  settings.api = http::settings_within(config.limits);
  settings.carries = api_carries(config.proxy);
  settings.trusted_proxies = trusted_proxies(config.proxy);
  settings.api.public_url = public_url(config.proxy);
  settings.api.version = program_version();
  settings.api.defaults = config.retry;
  settings.api.dtm = http::dtm_mount();
  settings.api.dtm_steps = config.dtm_steps;
  settings.api.upkeep = &upkeep;
  settings.api.traces = !config.traces.endpoint.empty();
  settings.api.audits_submits = config.audit.submits;
  settings.api.brokers.reserve(config.brokers.size());
  for (const BrokerConfig& broker : config.brokers) {
    http::BrokerLine line{broker.name, broker.driver, broker.tenants};
    line.sources.reserve(broker.receive.size());
    for (const auto& [source, type] : broker.receive) line.sources.push_back(source);
    settings.api.brokers.push_back(std::move(line));
  }
  if (config.real_steps) settings.api.real_steps = &code;
  settings.api.note = [](const std::string& line) { log::info(line); };
  settings.report = [](const std::string& line) { log::warn(line); };
  return settings;
}

http::WebhookSettings webhook_settings(const Config& config, const std::string& listen,
                                       http::Certificate* certificate) {
  return {.listen = listen,
          .url = config.webhooks.url,
          .certificate = certificate,
          .limits = config.limits,
          .trusted_proxies = trusted_proxies(config.proxy),
          .report = [](const std::string& line) { log::warn(line); }};
}

}  // namespace stepd::daemon
