#include "host/daemon/worker/worker_command.hpp"

#include <Poco/Environment.h>
#include <sys/stat.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdlib>
#include <iostream>
#include <thread>

#include "base/time/span.hpp"
#include "host/config/config_variables.hpp"
#include "host/config/log.hpp"
#include "host/daemon/config.hpp"
#include "host/daemon/end_watch.hpp"
#include "host/daemon/exit_codes.hpp"
#include "host/daemon/init_process.hpp"
#include "host/daemon/service_manager.hpp"
#include "host/daemon/settings.hpp"
#include "host/daemon/worker/health_checks.hpp"
#include "host/daemon/worker/program_watcher.hpp"
#include "host/daemon/worker/served_plugins.hpp"
#include "host/features/access/token_file.hpp"
#include "host/features/egress/egress_config.hpp"
#include "host/features/egress/token_free_listeners.hpp"
#include "host/features/plugins/process_config.hpp"
#include "model/worker_label.hpp"
#include "storage/sqlite/folder_lock.hpp"

namespace stepd::daemon {
namespace {

constexpr std::chrono::milliseconds tick_interval{25};

/// The command line of `stepd worker`. CLI11 would read a path as a list of its parts.
struct WorkerFlags {
  WorkerOptions options{};
  Overrides overrides{};
  std::vector<std::string> plugins{};
  std::string server{};
  std::string token_file{};
  std::string config_file{};
  std::string state_dir{};
  std::string grace = "20";
  std::optional<std::uint32_t> calls_max{};
  std::string memory_max{};
};

void add_worker_flags(CLI::App& app, WorkerFlags& to) {
  app.add_option("--plugins", to.plugins, "A plugin folder; repeatable (default: <state>/plugins)")
      ->allow_extra_args(false);
  app.add_option("--server", to.server, "unix:PATH or a URL [$STEPD_SERVER]");
  app.add_option("--token-file", to.token_file, "A file with a token of the role work")
      ->envname("STEPD_TOKEN_FILE");
  app.add_option("--ca-file", to.options.server.ca_file, "CA certificates to trust, for TLS")
      ->envname("STEPD_CA_FILE")
      ->check(CLI::ExistingFile);
  app.add_option("--label", to.options.labels, "A label that `runs_on` can name; repeatable")
      ->allow_extra_args(false)
      ->check([](const std::string& label) {
        return engine::is_label(label)
                   ? ""
                   : log::quoted(label) + " is no label; use " + std::string(engine::label_form);
      });
  app.add_option("--name", to.options.name, "The worker's name in lists (default: HOST:PID)");
  app.add_option("--concurrency", to.overrides.workers,
                 "The most calls at a time for each plugin (default: 64)")
      ->check(CLI::Range(std::size_t{1}, workers_max));
  app.add_option("--calls-max", to.calls_max, "Replace a plugin's process after this many calls")
      ->check(CLI::Range(1, 1'000'000'000));
  app.add_option("--memory-max", to.memory_max,
                 "Replace a plugin's process at this resident size, such as 512MB")
      ->check([](const std::string& size) {
        return parse_size(size) ? "" : "use " + std::string(size_form);
      });
  app.add_option("--grace", to.grace, "Seconds that calls get to finish on SIGTERM (default: 20)");
  app.add_option("--health", to.options.health,
                 "HOST:PORT at which to answer GET /live and /ready");
  app.add_option("--config", to.config_file, "The configuration file (default: none)");
  app.add_option("--state-dir", to.state_dir,
                 "The folder for copies of plugins and core dumps (default: the daemon's, with "
                 "-worker appended)");
}

std::shared_ptr<CredentialFile> open_worker_token(const std::string& file) {
  if (file.empty()) return nullptr;
  auto opened = std::make_shared<CredentialFile>(file);
  const std::string fault = opened->read().fault;
  if (fault.empty()) return opened;
  throw std::runtime_error("the token file " + file + " " + fault +
                           "; write the output of `stepctl token add` to it");
}

/// Throws std::runtime_error.
WorkerOptions options_from(const WorkerFlags& flags, const Surroundings& at) {
  WorkerOptions options = flags.options;
  std::ranges::sort(options.labels);
  const auto address =
      endpoint::find_server({.server_flag = flags.server,
                             .server_variable = Poco::Environment::get("STEPD_SERVER", ""),
                             .state_home = at.state_home,
                             .home = at.home,
                             .root = at.root,
                             .exists = [](const std::filesystem::path& path) {
                               return ::access(path.c_str(), F_OK) == 0;
                             }});
  if (const auto* problem = std::get_if<std::string>(&address)) throw std::runtime_error(*problem);
  options.server.address = std::get<endpoint::Address>(address);
  options.server.token = logged_source(open_worker_token(flags.token_file));
  auto grace = text::parse_span(flags.grace);
  if (!grace) grace = text::parse_span(flags.grace + "s");
  if (!grace) throw std::runtime_error("--grace must be seconds, or a duration such as 5m");
  options.grace = *grace;
  if (options.name.empty())
    options.name = Poco::Environment::nodeName() + ":" + std::to_string(::getpid());
  return options;
}

/// A daemon on the same machine shares neither its file, its folder nor its plugins with the
/// worker. Throws std::runtime_error.
Config config_from(const WorkerFlags& flags, Surroundings at) {
  at.installed_plugins.clear();
  at.variables = take_config_variables();
  at.is_worker = true;
  Overrides overrides = flags.overrides;
  overrides.config_file = flags.config_file;
  overrides.plugins.assign(flags.plugins.begin(), flags.plugins.end());
  if (!flags.state_dir.empty()) overrides.state_dir = flags.state_dir;
  LoadedConfig loaded = load_config(overrides, at);
  if (!loaded.problems.empty()) throw std::runtime_error(to_text(loaded.problems.front()));
  if (loaded.config.all_in_process || !loaded.config.in_process.empty()) {
    throw std::runtime_error("a worker runs each plugin in its own process; remove in_process");
  }
  const auto apply_flags = [&flags](contained::ProcessLimits& limits) {
    limits.calls_max = flags.calls_max.value_or(limits.calls_max);
    limits.resident_bytes_max = parse_size(flags.memory_max).value_or(limits.resident_bytes_max);
  };
  apply_flags(loaded.config.process);
  for (auto& [id, limits] : loaded.config.process_of) apply_flags(limits);
  return loaded.config;
}

/// A model may load for minutes. No call runs yet, so a signal ends the process at once.
ServedPlugins load_unless_ended(const Config& config, const WorkerOptions& options,
                                EndWatch& ends) {
  const std::jthread watcher([&ends](const std::stop_token& stop) {
    while (!stop.stop_requested()) {
      if (!ends.wait(tick_interval)) continue;
      log::info("ended");
      log::flush();
      std::_Exit(exit_ok);
    }
  });
  return {config, options};
}

/// It ends the process without unwinding, because calls may still run. Their processes die with
/// this one.
int serve_plugins(const Config& config, const WorkerOptions& options) try {
  const storage::sqlite::FolderLock lock(config.state_dir);
  const plugin::FileDescriptor watched = start_program_watcher(process_record_of(config));
  std::filesystem::create_directories(config.state_dir / "plugins");
  export_egress_rules(config, TokenFreeListeners(config));
  EndWatch ends;
  std::optional<HealthChecks> health;
  if (!options.health.empty()) health.emplace(options.health);
  ServedPlugins plugins = load_unless_ended(config, options, ends);
  plugins.start();
  notify_service_manager("READY=1");
  while (true) {
    if (const auto end = ends.wait(tick_interval)) {
      log::info("ending" + log::field("reason", end->message));
      ends.let_signals_kill();
      plugins.leave();
    }
    if (health) health->report(plugins.unreadiness());
    if (const auto code = plugins.tick()) {
      log::flush();
      std::_Exit(*code);
    }
  }
} catch (const std::exception& error) {
  log::error("cannot run" + log::field("reason", error.what()));
  log::flush();
  return exit_failed;
}

}  // namespace

int worker_main(int argc, const char* const* argv) {
  CLI::App app("Serves the steps of plugins to a stepd on another machine.", "stepd worker");
  WorkerFlags flags;
  add_worker_flags(app, flags);
  try {
    app.parse(argc, argv);
    const Surroundings at = surroundings_of_process();
    const WorkerOptions options = options_from(flags, at);
    const Config config = config_from(flags, at);
    ::umask(077);
    continue_under_init();
    log::set_up({.level = config.log_level, .format = config.log_format});
    return serve_plugins(config, options);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? exit_ok : exit_usage;
  } catch (const std::runtime_error& error) {
    std::cerr << "stepd worker: " << error.what() << "\n";
    return exit_usage;
  }
}

}  // namespace stepd::daemon
