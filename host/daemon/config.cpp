#include "host/config/config.hpp"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <boost/json/serialize.hpp>
#include <cstdlib>
#include <limits>
#include <stdexcept>
#include <system_error>
#include <utility>

#include "base/http/text.hpp"
#include "host/config/config_variables.hpp"
#include "host/config/toml_reader.hpp"
#include "host/features/access/door_config.hpp"
#include "host/features/access/secret_config.hpp"
#include "host/features/connectors/broker_config.hpp"
#include "host/features/connectors/connection_config.hpp"
#include "host/features/connectors/database_config.hpp"
#include "host/features/egress/egress_config.hpp"
#include "host/features/files/files_groups.hpp"
#include "host/features/hosts/store_config.hpp"
#include "host/features/monitoring/traces_config.hpp"
#include "host/features/plugins/process_config.hpp"
#include "host/features/quotas/quota_config.hpp"

namespace stepd::daemon {

namespace {

namespace fs = std::filesystem;

constexpr std::array<std::string_view, 5> log_levels{"debug", "info", "warn", "error", "off"};
/// In the order of plugin::SignaturePolicy.
constexpr std::array<std::string_view, 3> signature_policies{"off", "warn", "require"};
constexpr std::int64_t bytes_most = 1LL << 30U;

std::string variable(const char* name) {
  const char* value = std::getenv(name);
  return value ? value : "";
}

fs::path default_state_dir(const Surroundings& at) {
  const fs::path name = at.is_worker ? "stepd-worker" : "stepd";
  if (at.root) return "/var/lib" / name;
  // The XDG base directory specification: a relative path is to be ignored.
  if (at.state_home.is_absolute()) return at.state_home / name;
  if (!at.home.empty()) return at.home / ".local/state" / name;
  return {};
}

/// The file that is read when none is named; empty: there is none.
fs::path default_file(const fs::path& state_dir) {
  std::error_code ignored;  // what cannot be looked at is not there
  for (const auto& file : {state_dir / "stepd.toml", fs::path("/etc/stepd/stepd.toml")}) {
    if (fs::is_regular_file(file, ignored)) return file;
  }
  return {};
}

void read_backoff(TomlReader& at, engine::RetryPolicy& policy) {
  policy.initial = at.span("initial").value_or(policy.initial);
  policy.max = at.span("max").value_or(policy.max);
  policy.multiplier = at.fraction("multiplier", 1, 1000).value_or(policy.multiplier);
  policy.jitter = at.fraction("jitter", 0, 1).value_or(policy.jitter);
}

void read_retry(TomlReader& at, engine::RetryPolicy& policy) {
  policy.attempts_max = at.count_or_unlimited("attempts_max").value_or(policy.attempts_max);
  read_backoff(at, policy);
}

void read_saga_retry(TomlReader& at, engine::PolicyDefaults& policies) {
  if (const auto count = at.number("attempts_max", {1, 1'000'000})) {
    policies.saga.attempts_max = static_cast<std::uint32_t>(*count);
    policies.delivery_attempts_max = policies.saga.attempts_max;
  }
  read_backoff(at, policies.saga);
}

void read_retention(TomlReader& at, storage::RetentionPeriods& retention) {
  using std::chrono::seconds;
  for (const char* kind :
       {"succeeded", "unsuccessful", "events", "keys", "messages", "dead_letters"}) {
    const auto given = at.span(kind, seconds(1));
    if (given) retention[kind] = std::chrono::floor<seconds>(*given);
  }
}

void read_limits(TomlReader& at, engine::Limits& limits) {
  const auto read = [&at](std::string_view key, std::size_t& limit, std::int64_t most) {
    if (const auto number = at.number(key, {1, most})) limit = static_cast<std::size_t>(*number);
  };
  read("args_bytes_max", limits.args_bytes_max, bytes_most);
  read("output_bytes_max", limits.output_bytes_max, bytes_most);
  read("steps_max", limits.steps_max, 1'000'000);
  read("json_depth_max", limits.json_depth_max, 1000);
  read("name_bytes_max", limits.name_bytes_max, 10'000);
}

void read_budgets(TomlReader& at, Config& config) {
  // The kernel counts a thread's time in steps of this and less, and looking takes time, too.
  constexpr std::chrono::milliseconds least{10};
  at.each_table([&](const std::string& type, const toml::table&) {
    at.table(type, [&](TomlReader& table) {
      runtime::CallBudget& budget = config.budgets[type];
      budget.cpu = table.span("cpu_max", least);
      budget.time = table.span("time_max", least);
    });
  });
}

void read_plugins(TomlReader& at, Config& config) {
  at.each_table([&](const std::string& id, const toml::table& table) {
    config.plugin.emplace(id, to_json(table));
  });
}

void read_places(TomlReader& at, Config& config, const fs::path& base) {
  const auto from_here = [&base](const std::string& text) {
    return (base / text).lexically_normal();
  };
  if (const auto dir = at.text("state_dir")) config.state_dir = from_here(*dir);
  if (const auto dirs = at.texts("plugins")) {
    config.plugins.clear();
    for (const auto& dir : *dirs) config.plugins.push_back(from_here(dir));
  }
  if (const auto dir = at.text("files")) {
    config.files = fs::absolute(from_here(*dir));
    if (std::error_code error; !fs::is_directory(config.files, error)) {
      at.note("files", "names " + config.files.string() + ", which is not a folder: create it");
    }
  }
  read_files_groups(at, config);
  if (const auto addresses = at.texts("listen")) config.listen = *addresses;
  if (const auto file = at.text("token_file")) config.token_file = from_here(*file);
  if (const auto file = at.text("plugins_lock")) config.trust.lock = from_here(*file);
  config.plugins_auto_rollback =
      at.truth("plugins_auto_rollback").value_or(config.plugins_auto_rollback);
}

void read_signatures(TomlReader& at, plugin::TrustSettings& trust, const fs::path& base) {
  using Policy = plugin::SignaturePolicy;
  if (const auto policy = at.text("policy")) {
    const auto found = std::ranges::find(signature_policies, *policy);
    if (found == signature_policies.end()) {
      at.note("policy", "must be off, warn or require");
    } else {
      trust.signatures = static_cast<Policy>(found - signature_policies.begin());
    }
  }
  const auto files = at.texts("keys").value_or(std::vector<std::string>{});
  for (const auto& file : files) {
    auto key = plugin::read_public_key((base / file).lexically_normal());
    if (const auto* fault = std::get_if<std::string>(&key)) {
      at.note("keys", (base / file).lexically_normal().string() + " " + *fault);
    } else {
      trust.keys.push_back(std::get<plugin::PublicKey>(std::move(key)));
    }
  }
  if (files.empty() && trust.signatures != Policy::off) {
    at.note("keys", "must name the keys of those who sign plugins: keys = [\"build.pub\"]");
  }
}

void take_in_process(Config& config, const std::vector<std::string>& ids) {
  config.in_process.clear();
  config.all_in_process = false;
  for (const auto& id : ids) {
    if (id == "*") {
      config.all_in_process = true;
    } else {
      config.in_process.insert(id);
    }
  }
}

void read_call_slots(TomlReader& at, Config& config) {
  const auto slots = at.number("call_slots", {1, workers_max});
  const auto workers = at.number("workers", {1, workers_max});
  if (slots && workers) at.note("workers", "is another name for call_slots: keep only one of them");
  if (const auto given = slots ? slots : workers) config.workers = static_cast<std::size_t>(*given);
  if (slots || workers) config.spare_slots = 0;
}

void read_all(TomlReader& at, Config& config, const fs::path& base) {
  read_places(at, config, base);
  read_call_slots(at, config);
  if (const auto level = at.text("log_level")) {
    config.log_level = *level;
    if (!is_log_level(*level)) at.note("log_level", "must be debug, info, warn, error or off");
  }
  if (const auto format = at.text("log_format")) {
    config.log_format = *format;
    if (*format != "text" && *format != "json") at.note("log_format", "must be text or json");
  }
  config.stop_grace = at.span("stop_grace").value_or(config.stop_grace);
  config.worker_lease =
      at.span("worker_lease", std::chrono::seconds(2)).value_or(config.worker_lease);
  config.worker_outage = at.span("worker_outage", engine::Duration::zero());
  config.kill_after = at.span("kill_after").value_or(config.kill_after);
  if (const auto ids = at.texts("in_process")) take_in_process(config, *ids);
  if (const auto names = at.texts("environment")) config.environment = *names;
  at.table("store", [&](TomlReader& table) { read_store(table, config.store, base); });
  at.table("retention", [&](TomlReader& table) { read_retention(table, config.retention); });
  at.table("limits", [&](TomlReader& table) { read_limits(table, config.limits); });
  at.table("retry", [&](TomlReader& retry) {
    retry.table("plain", [&](TomlReader& table) { read_retry(table, config.retry.plain); });
    retry.table("saga", [&](TomlReader& table) { read_saga_retry(table, config.retry); });
    retry.table("compensate",
                [&](TomlReader& table) { read_retry(table, config.retry.compensate); });
  });
  read_doors(at, config, base);
  at.table("egress", [&](TomlReader& table) { read_egress(table, config); });
  at.table("traces", [&](TomlReader& table) { read_traces(table, config.traces); });
  at.table("quotas", [&](TomlReader& table) { read_quotas(table, config); });
  at.table("rehearsal", [&](TomlReader& table) {
    config.real_steps = table.truth("real_steps").value_or(config.real_steps);
  });
  at.table("signatures", [&](TomlReader& table) { read_signatures(table, config.trust, base); });
  at.table("process", [&](TomlReader& table) { read_processes(table, config, base); });
  at.table("step", [&](TomlReader& table) { read_budgets(table, config); });
  at.table("plugin", [&](TomlReader& table) { read_plugins(table, config); });
  at.table("database", [&](TomlReader& table) { read_databases(table, config, base); });
  at.table("secret", [&](TomlReader& table) { read_secrets(table, config, base); });
  at.table("broker", [&](TomlReader& table) { read_brokers(table, config, base); });
  at.table("connection", [&](TomlReader& table) { read_connections(table, config, base); });
}

/// The same folder has the same path, whether it was given with a slash at its end or not.
fs::path full_path(const fs::path& folder) {
  const fs::path full = fs::absolute(folder).lexically_normal();
  return full.has_filename() ? full : full.parent_path();
}

void complete(LoadedConfig& loaded, const Surroundings& at) {
  auto& config = loaded.config;
  if (config.state_dir.empty()) {
    loaded.problems.push_back({.place = "--state-dir",
                               .key = {},
                               .message = "there is no default state folder: neither "
                                          "XDG_STATE_HOME nor HOME is set; name a folder"});
    return;
  }
  config.state_dir = full_path(config.state_dir);
  if (config.plugins.empty()) {
    config.plugins.push_back(config.state_dir / "plugins");
    if (!at.installed_plugins.empty()) config.plugins.push_back(at.installed_plugins);
  }
  for (auto& folder : config.plugins) folder = full_path(folder);
  if (config.listen.empty()) {
    config.listen.push_back("unix:" + (config.state_dir / "stepd.sock").string());
  }
  check_doors(loaded);
  check_fences(loaded);
  check_passwords(loaded);
  check_secrets(loaded);
}

/// The text may be used as a configuration, where a stated number also holds for deliveries (A15).
std::string retry_table(std::string_view name, const engine::RetryPolicy& policy,
                        std::optional<std::uint32_t> of_delivery = {}) {
  const auto attempts =
      policy.attempts_max == 0 ? in_quotes("unlimited") : std::to_string(policy.attempts_max);
  std::string text = "\n[retry." + std::string(name) + "]\n";
  text += !of_delivery || of_delivery == policy.attempts_max
              ? "attempts_max = " + attempts + "\n"
              : "# attempts_max = " + attempts + ", and " + std::to_string(*of_delivery) +
                    " for a delivery of a message\n";
  text += "initial = " + in_quotes(http::to_text(policy.initial)) + "\n";
  text += "max = " + in_quotes(http::to_text(policy.max)) + "\n";
  text += "multiplier = " + decimal(policy.multiplier) + "\n";
  text += "jitter = " + decimal(policy.jitter) + "\n";
  return text;
}

/// TOML writes an inline table much as JSON writes an object, but for `=` and null.
std::string inline_value(const boost::json::value& value) {
  if (value.is_double()) return decimal(value.get_double());
  if (const auto* list = value.if_array()) {
    std::string text = "[";
    for (const auto& element : *list) text += (text.size() > 1 ? ", " : "") + inline_value(element);
    return text + "]";
  }
  if (const auto* object = value.if_object()) {
    std::string text = "{";
    for (const auto& [key, element] : *object) {
      text += (text.size() > 1 ? ", " : "") + in_quotes(key) + " = " + inline_value(element);
    }
    return text + "}";
  }
  return boost::json::serialize(value);
}

std::string places(const Config& config) {
  std::vector<std::string> folders;
  for (const auto& folder : config.plugins) folders.push_back(folder.string());
  std::string text = "state_dir = " + in_quotes(config.state_dir.string()) + "\n";
  text += "plugins = " + text_list(folders) + "\n";
  if (!config.files.empty()) text += "files = " + in_quotes(config.files.string()) + "\n";
  text += files_groups_line(config);
  text += "listen = " + text_list(config.listen) + "\n";
  if (!config.token_file.empty()) {
    text += "token_file = " + in_quotes(config.token_file.string()) + "\n";
  }
  text += std::string("plugins_auto_rollback = ") +
          (config.plugins_auto_rollback ? "true\n" : "false\n");
  if (!config.trust.lock.empty()) {
    text += "plugins_lock = " + in_quotes(config.trust.lock.string()) + "\n";
  }
  return text;
}

std::string signatures_table(const plugin::TrustSettings& trust) {
  std::vector<std::string> keys;
  for (const auto& key : trust.keys) keys.push_back(key.file.string());
  return "\n[signatures]\npolicy = " +
         in_quotes(signature_policies.at(static_cast<std::size_t>(trust.signatures))) +
         "\nkeys = " + text_list(keys) + "\n";
}

std::string limits_table(const engine::Limits& limits) {
  return "\n[limits]\nargs_bytes_max = " + std::to_string(limits.args_bytes_max) +
         "\noutput_bytes_max = " + std::to_string(limits.output_bytes_max) +
         "\nsteps_max = " + std::to_string(limits.steps_max) +
         "\njson_depth_max = " + std::to_string(limits.json_depth_max) +
         "\nname_bytes_max = " + std::to_string(limits.name_bytes_max) + "\n";
}

std::string budget_table(const std::string& type, const runtime::CallBudget& budget) {
  std::string text = "\n[step." + in_quotes(type) + "]\n";
  if (budget.cpu) text += "cpu_max = " + in_quotes(http::to_text(*budget.cpu)) + "\n";
  if (budget.time) text += "time_max = " + in_quotes(http::to_text(*budget.time)) + "\n";
  return text;
}

void override(LoadedConfig& loaded, const Overrides& by) {
  auto& config = loaded.config;
  if (by.state_dir) config.state_dir = *by.state_dir;
  if (!by.plugins.empty()) config.plugins = by.plugins;
  if (!by.listen.empty()) config.listen = by.listen;
  if (by.workers) {
    config.workers = *by.workers;
    config.spare_slots = 0;
  }
  if (by.log_level) config.log_level = *by.log_level;
  if (!by.in_process.empty()) take_in_process(config, by.in_process);
  if (by.real_steps) config.real_steps = true;
  config.dev = by.dev;
  for (const fs::path& file : by.followed_plugins) {
    config.followed_plugins.insert(fs::absolute(file).lexically_normal());
  }
}

}  // namespace

bool is_log_level(std::string_view text) {
  return std::ranges::find(log_levels, text) != log_levels.end();
}

std::string to_text(const ConfigProblem& problem) {
  return problem.place + ": " + (problem.key.empty() ? "" : problem.key + ": ") + problem.message;
}

Surroundings surroundings_of_process() {
  std::error_code error;
  const auto program = fs::read_symlink("/proc/self/exe", error);
  auto installed = (program.parent_path() / STEPD_PLUGINS_FROM_PROGRAM).lexically_normal();
  if (error || !fs::is_directory(installed, error)) installed.clear();
  return {.root = ::geteuid() == 0,
          .home = variable("HOME"),
          .state_home = variable("XDG_STATE_HOME"),
          .installed_plugins = installed};
}

LoadedConfig load_config(const Overrides& overrides, const Surroundings& surroundings) {
  LoadedConfig loaded;
  loaded.config.state_dir = overrides.state_dir.value_or(
      state_dir_in(surroundings.variables).value_or(default_state_dir(surroundings)));
  loaded.file = overrides.config_file.value_or(default_file(loaded.config.state_dir));
  read_file_and_variables(loaded, surroundings.variables, read_all);
  override(loaded, overrides);
  complete_store(loaded, overrides);
  complete(loaded, surroundings);
  name_variables(loaded.problems, surroundings.variables);
  return loaded;
}

std::vector<std::string> unclaimed(const Config& config,
                                   const std::vector<plugin::PluginLine>& plugins) {
  std::vector<std::string> tables;
  const auto look_at = [&](const std::string& of, const auto& by_plugin) {
    for (const auto& [id, values] : by_plugin) {
      if (std::ranges::find(plugins, id, &plugin::PluginLine::id) != plugins.end()) continue;
      tables.push_back(of + id);
    }
  };
  look_at("plugin.", config.plugin);
  look_at("process.", config.process_of);
  const auto look_at_driven = [&](const std::string& of, const auto& all) {
    for (const auto& one : all) {
      if (std::ranges::find(plugins, one.driver, &plugin::PluginLine::id) != plugins.end())
        continue;
      tables.push_back(of + one.name);
    }
  };
  std::vector<DatabaseConfig> databases = config.databases;
  std::erase_if(databases, is_left_to_workers);
  look_at_driven("database.", databases);
  look_at_driven("broker.", config.brokers);
  return tables;
}

std::string to_toml(const Config& config) {
  std::string text = places(config);
  const std::string workers = "workers = " + std::to_string(config.workers);
  text += config.spare_slots == 0 ? workers + "\n" : "# " + workers + ", and spare slots\n";
  text += "connections_max = " + std::to_string(config.connections_max) + "\n";
  text += "log_level = " + in_quotes(config.log_level) + "\n";
  text += "log_format = " + in_quotes(config.log_format) + "\n";
  text += "stop_grace = " + in_quotes(http::to_text(config.stop_grace)) + "\n";
  text += "worker_lease = " + in_quotes(http::to_text(config.worker_lease)) + "\n";
  if (config.worker_outage) {
    text += "worker_outage = " + in_quotes(http::to_text(*config.worker_outage)) + "\n";
  }
  std::vector<std::string> in_process(config.in_process.begin(), config.in_process.end());
  if (config.all_in_process) in_process.emplace_back("*");
  text += "in_process = " + text_list(in_process) + "\n";
  text += "environment = " + text_list(config.environment) + "\n";
  text += "kill_after = " + in_quotes(http::to_text(config.kill_after)) + "\n";
  text +=
      "\n# Where your file omits one of these keys or audit.kept, this shows a new store's "
      "default.\n"
      "# An existing store keeps its own value; see: stepctl status\n[retention]\n";
  for (const auto& [kind, period] : config.retention) {
    if (kind != "audit") text += kind + " = " + in_quotes(http::to_text(period)) + "\n";
  }
  text += store_table(config.store);
  text += limits_table(config.limits);
  text += signatures_table(config.trust);
  text += process_tables(config);
  for (const auto& [type, budget] : config.budgets) text += budget_table(type, budget);
  text += retry_table("plain", config.retry.plain);
  text += retry_table("saga", config.retry.saga, config.retry.delivery_attempts_max);
  text += retry_table("compensate", config.retry.compensate);
  text += door_tables(config);
  text += egress_tables(config);
  text += traces_table(config.traces);
  text += quota_tables(config.quotas);
  text +=
      std::string("\n[rehearsal]\nreal_steps = ") + (config.real_steps ? "true" : "false") + "\n";
  const auto put_table = [&text](const std::string& name, const boost::json::object& values) {
    text += "\n[" + name + "]\n";
    for (const auto& [key, value] : values) {
      text += in_quotes(key) + " = " + inline_value(value) + "\n";
    }
  };
  for (const auto& [id, values] : config.plugin) put_table("plugin." + in_quotes(id), values);
  for (const auto& [name, values] : config.connections) {
    put_table("connection." + in_quotes(name), without_keys(values));
  }
  text += database_tables(config);
  text += secret_tables(config);
  for (const BrokerConfig& broker : config.brokers) {
    put_table("broker." + in_quotes(broker.name), broker_table(broker));
  }
  return text;
}

}  // namespace stepd::daemon
