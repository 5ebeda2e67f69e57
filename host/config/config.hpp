#pragma once

#include <boost/json/object.hpp>
#include <cstddef>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <stepd/credential_file.hpp>
#include <string>
#include <variant>
#include <vector>

#include "base/http/certificate.hpp"
#include "host/config/sign_on_settings.hpp"
#include "host/core/call/plugin_line.hpp"
#include "host/core/call/secrets.hpp"
#include "host/core/runtime/call_budget.hpp"
#include "host/core/runtime/committer.hpp"
#include "host/executors/plugin_loader/plugin_trust.hpp"
#include "host/executors/plugin_process/process_limits.hpp"
#include "model/definition.hpp"
#include "model/quota.hpp"
#include "model/time.hpp"
#include "model/worker_pool.hpp"
#include "storage/retention_periods.hpp"

namespace stepd::daemon {

/// A database of an application's. Where one is meant for each tenant, `{tenant}` stands for it.
struct DatabaseConfig {
  std::string name;
  std::string driver;         // the plugin that speaks to it
  std::string file;           // either this
  std::string url;            // or this
  std::string password_file;  // read at each connect; empty: none, likewise below
  std::string password_env;
  std::vector<std::string> tenants{};
  bool sql_steps = false;        // jobs may run SQL there
  std::optional<bool> outbox{};  // If this is absent, an outbox that nobody reads is read (P19).
  bool read_only = false;        // Jobs only query it.
};

/// How a source's messages become stepd's (M23). Each field is a text with placeholders, or empty.
struct SourceRoute {
  std::string type{};
  std::string id{};
  std::string correlation{};
  std::string key{};  // With a key, a message becomes an event.
};

/// What a source states besides its route. An empty text is an absent key.
struct SourceOptions {
  std::string condition{};  // A message for which this expression is false is ignored (M30).
  std::string format{};
  std::string start{};
  std::optional<bool> waits_for_subscription{};
  friend bool operator==(const SourceOptions&, const SourceOptions&) = default;
};

/// A broker of messages.
struct BrokerConfig {
  std::string name;
  std::string driver;  // the plugin that speaks to it
  std::string url;
  std::string password_file;  // read at each connect; empty: none, likewise below
  std::string password_env;
  std::string client{};  // The broker knows stepd by this name, or else by the store's (M37).
  std::vector<std::string> tenants{"default"};
  std::map<std::string, std::string> receive{};  // the type of the messages, by their source
  std::map<std::string, SourceRoute> routes{};   // These sources have `unrouted_type` in `receive`.
  std::map<std::string, SourceOptions> options{};  // Only sources that state one are here.
};

struct AuditConfig {
  bool submits = false;  // with each job, event and message of a program's
};

struct TracesConfig {
  std::string endpoint;  // of OTLP over HTTP, with its path; empty: traces are off
  double ratio = 1;      // of the jobs that come without a trace
  std::string service = "stepd";
};

/// The table `[webhooks]`.
struct WebhooksConfig {
  std::string listen;  // If it is empty, this host receives no webhooks.
  std::string url;     // Senders reach the listener under this URL. It may be empty.
};

/// The table `[egress]`, or one plugin's table within it. The entries have been validated.
struct EgressConfig {
  std::optional<std::vector<std::string>> allow{};
  std::optional<std::vector<std::string>> deny{};
  std::optional<bool> allow_own_ports{};
  friend bool operator==(const EgressConfig&, const EgressConfig&) = default;
};

/// The table `[proxy]`. Both fields have been checked.
struct ProxyConfig {
  std::string public_url{};            // It is empty if clients reach stepd directly.
  std::vector<std::string> trusted{};  // These are addresses and CIDR ranges.
};

/// The table `[store]`.
struct StoreConfig {
  std::string url;        // of PostgreSQL, and may hold a password; empty: SQLite in `state_dir`
  std::string host_name;  // as `stepctl host list` shows it
  engine::Duration lease = std::chrono::seconds(10);
  std::filesystem::path url_file{};              // that `url` was read from; empty: none
  std::shared_ptr<CredentialFile> url_source{};  // It reads `url_file`. Copies share it.
};

/// All that can be set. What a source leaves out keeps what the one before it said: defaults, then
/// the configuration file, then the environment, then the command line.
struct Config {
  StoreConfig store;
  std::filesystem::path state_dir;
  std::vector<std::filesystem::path> plugins;
  std::filesystem::path files{};  // It is the default of the bundled plugins' `files` (J19).
  std::map<std::string, std::string> files_groups{};  // These are groups, by tenant (J22).
  std::vector<std::string> listen;
  std::string listen_dtm_grpc;                     // for DTM's gRPC clients; empty: nowhere
  std::string listen_dtm;                          // for clients of DTM, over tcp; empty: nowhere
  std::set<std::string, std::less<>> dtm_steps;    // types that DTM servers may call
  std::filesystem::path token_file;                // of an administrator; empty: there is none
  http::CertificateFiles tls;                      // empty: none
  std::shared_ptr<CredentialFile> token_source{};  // It reads `token_file`. Copies share it.
  std::size_t connections_max = 10'000;
  AuditConfig audit;
  TracesConfig traces;
  WebhooksConfig webhooks;
  ProxyConfig proxy{};
  access::SignOnSettings sso{};
  std::shared_ptr<CredentialFile> sso_source{};  // It reads `sso.secret_file`. Copies share it.
  engine::Quotas quotas;
  std::size_t workers = 64;      // calls at a time
  std::size_t spare_slots = 16;  // There are none if `workers` is stated (Q8).
  std::string log_level = "info";
  std::string log_format = "text";
  engine::Duration stop_grace = std::chrono::seconds(25);
  engine::Duration worker_lease = engine::worker_lease;
  std::optional<engine::Duration> worker_outage{};        // The default depends on `worker_lease`.
  std::set<std::string, std::less<>> in_process;          // ids of plugins that run in this process
  bool all_in_process = false;                            // "*" among them
  engine::Duration kill_after = std::chrono::seconds(5);  // that a call was asked to stop
  std::vector<std::string> environment;                   // variables that plugins see, too
  contained::ProcessLimits process;                       // of the process of each plugin
  std::map<std::string, contained::ProcessLimits, std::less<>> process_of;  // but of these, by id
  plugin::TrustSettings trust;          // whose plugins are loaded
  runtime::CallBudgets budgets;         // by step type
  storage::RetentionPeriods retention;  // It has only the kinds that are stated (D16).
  engine::Limits limits;
  engine::PolicyDefaults retry;
  bool real_steps = false;  // tests of jobs may have the steps' own code called
  bool dev = false;         // other bytes may come under the version of a build that has run
  std::set<std::filesystem::path> followed_plugins{};  // They are loaded after each build (J15).
  bool plugins_auto_rollback = true;
  std::map<std::string, boost::json::object, std::less<>> plugin;  // by plugin id
  std::vector<DatabaseConfig> databases;
  plugin::SecretPlaces secrets;  // that jobs and the tables of plugins name
  std::vector<BrokerConfig> brokers;
  std::map<std::string, boost::json::object> connections{};  // These tables have been checked.
  std::map<std::string, EgressConfig> egress{};  // by plugin id; "" is the table for all
};

/// The values of the environment variables that set configuration keys, by name.
using ConfigVariables = std::map<std::string, std::string>;

/// What the command line says; absent or empty: nothing.
struct Overrides {
  std::optional<std::filesystem::path> config_file;
  std::optional<std::filesystem::path> state_dir;
  std::vector<std::filesystem::path> plugins;
  std::vector<std::string> listen;
  std::optional<std::size_t> workers;
  std::optional<std::string> log_level;
  std::vector<std::string> in_process;
  std::optional<std::string> store;
  std::optional<std::string> host_name;
  bool real_steps = false;
  bool dev = false;
  std::vector<std::filesystem::path> followed_plugins{};
};

/// Something in the configuration that cannot be used: where, what, and what to do.
struct ConfigProblem {
  std::string place;  // "/etc/stepd/stepd.toml:3", "--state-dir", "listen"
  std::string key;    // "retention.succeeded"; may be empty
  std::string message;
  friend bool operator==(const ConfigProblem&, const ConfigProblem&) = default;
};
[[nodiscard]] std::string to_text(const ConfigProblem& problem);

struct LoadedConfig {
  Config config;
  std::filesystem::path file;  // that was read; empty: none
  std::vector<ConfigProblem> problems;
};

inline constexpr std::size_t workers_max = 1024;

}  // namespace stepd::daemon
