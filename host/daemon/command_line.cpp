#include "host/daemon/command_line.hpp"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <span>
#include <sstream>
#include <string_view>
#include <vector>

#include "base/text/spelling.hpp"
#include "base/version/version.hpp"
#include "host/daemon/exit_codes.hpp"
#include "host/features/hosts/store_config.hpp"

namespace stepd::daemon {

namespace {

constexpr const char* description =
    "stepd runs durable jobs whose steps come from plugins.\n"
    "It runs in the foreground and logs to stderr; SIGTERM or SIGINT shuts it down gracefully.";

constexpr const char* footer =
    "`stepd worker` serves plugins to a stepd on another machine; see stepd worker --help.\n"
    "Without --config, stepd reads <state>/stepd.toml or else /etc/stepd/stepd.toml, if present.\n"
    "Variables such as STEPD_CONFIG_WORKERS or STEPD_CONFIG_STORE__URL override the file,\n"
    "and command-line options override both. Exit codes: 0 clean shutdown,\n"
    "1 failed to start or to keep running, 2 invalid command line or configuration.\n";

/// What is wrong with a word that nothing has taken; empty: there is none.
std::string unknown_word(const CLI::App& app) {
  const auto left = app.remaining();
  const auto flag =
      std::ranges::find_if(left, [](const std::string& word) { return word.starts_with("--"); });
  if (left.empty()) return {};
  const std::string word = flag == left.end() ? left.front() : flag->substr(0, flag->find('='));
  std::vector<std::string> flags;
  for (const CLI::Option* option : app.get_options()) {
    if (!option->get_group().empty()) flags.push_back(option->get_name());
  }
  const std::vector<std::string_view> known(flags.begin(), flags.end());
  return word + " is no argument of stepd" + text::suggestion(word, known);
}

Command say(const CLI::App& app, const CLI::ParseError& error) {
  std::ostringstream out;
  std::ostringstream err;
  const int code = app.exit(error, out, err);
  if (code == 0) return Say{.text = out.str(), .exit_code = exit_ok};
  if (const auto unknown = unknown_word(app); !unknown.empty()) {
    return Say{.text = "stepd: " + unknown + "\nRun with --help for more information.\n",
               .exit_code = exit_usage};
  }
  return Say{.text = "stepd: " + err.str(), .exit_code = exit_usage};
}

/// Messages quote arguments, and a URL among them may hold a password.
Command without_urls(Command command, std::span<const char* const> arguments) {
  std::string& text = std::get<Say>(command).text;
  for (const std::string_view argument : arguments) {
    const std::size_t scheme_end = argument.find("://");
    if (scheme_end == argument.npos || scheme_end + 3 == argument.size()) continue;
    const std::string_view rest = argument.substr(scheme_end);
    for (auto at = text.find(rest); at != text.npos; at = text.find(rest, at + 1)) {
      text.replace(at, rest.size(), "://...");
    }
  }
  return command;
}

void add_plugin_options(CLI::App& app, Overrides& to) {
  app.add_option("--in-process", to.in_process,
                 "Run the plugin with this id inside the daemon's process, where it can crash the "
                 "daemon; \"*\" for all; repeatable (default: each plugin runs in its own process)")
      ->allow_extra_args(false);
  app.add_flag("--real-steps", to.real_steps,
               "Allow `stepctl job test --real` to call real step code, with real side effects");
  app.add_flag(
      "--dev", to.dev,
      "Accept a rebuilt plugin with an unchanged version, and never run an earlier build instead");
  app.add_option("--follow-plugin", to.followed_plugins,
                 "Load this plugin file after each build; repeatable")
      ->allow_extra_args(false)
      ->needs("--dev");
}

void add_store_options(CLI::App& app, Overrides& to) {
  app.add_option("--store", to.store,
                 "Keep jobs in PostgreSQL, which several hosts can share: "
                 "postgresql://USER@HOST/DATABASE (default: SQLite in the state folder)")
      ->type_name("URL");
  app.add_option("--host-name", to.host_name,
                 "This host's name among those of the store (default: the machine's name)");
}

void add_take_over_options(CLI::App& app, TakeOver& how) {
  const auto needs_errand = [&app](const std::string&) {
    return app.count("--moved") + app.count("--restore") == 0 ? "needs --moved or --restore" : "";
  };
  app.add_flag("--keep-tokens", how.keeps_tokens,
               "With --restore, or --moved on PostgreSQL: revoke no tokens, because the copy is up "
               "to date")
      ->check(needs_errand);
  app.add_flag("--accept-damage", how.accepts_damage,
               "With --restore or --moved: continue although the copy fails the integrity check")
      ->check(needs_errand);
}

/// What is done in place of running; one at a time.
void add_errands(CLI::App& app, Run& run) {
  CLI::Option* check = app.add_flag("--check-config", run.check_config,
                                    "Print the effective configuration, or its errors, and exit");
  CLI::Option* moved = app.add_flag(
      "--moved", run.moved,
      "Record that the original of a copied state folder or restored database dump will never run "
      "again, and exit");
  add_take_over_options(app, run.take_over);
  CLI::Option* doctor = app.add_flag("--doctor", run.doctor,
                                     "Check the state folder as `stepctl doctor` does, and exit")
                            ->excludes(check, moved);
  app.add_flag("--deep", run.deep, "With --doctor: verify the checksum of every stored record")
      ->needs(doctor);
  CLI::Option* restore =
      app.add_option(
             "--restore", run.restore,
             "Restore a `stepctl backup` file into a state folder that has no jobs, and exit")
          ->check((CLI::ExistingFile | CLI::IsMember({"-"})).description("FILE or -"))
          ->type_name("")
          ->excludes(check, moved, doctor);
  const auto add_move = [&](const char* name, std::string& url, const char* help) {
    return app.add_option(name, url, help)
        ->check([](const std::string& given) { return fault_of_store_url(given); })
        ->type_name("URL")
        ->excludes(check, moved, doctor, restore);
  };
  CLI::Option* move = add_move(
      "--move-jobs", run.move_jobs,
      "Move the jobs of a stopped state folder into an empty PostgreSQL database, and exit");
  CLI::Option* take_back =
      add_move("--take-back-jobs", run.take_back_jobs,
               "Undo --move-jobs, if no host has started on that database yet, and exit")
          ->excludes(move);
  CLI::Option* compact =
      app.add_flag(
             "--compact", run.compact,
             "Rewrite the SQLite store of a stopped state folder without its free space, and exit")
          ->excludes(check, moved, doctor, restore, move, take_back);
  CLI::Option* downgrade =
      app.add_flag(
             "--downgrade", run.downgrade,
             "Let the previous release run on this store, or name what prevents that, and exit")
          ->excludes(check, moved, doctor, restore, move, take_back, compact);
  app.add_flag("--dry-run", run.dry_run, "With --downgrade: change nothing; hosts may be running")
      ->needs(downgrade);
  app.add_flag("--forget-store", run.forget_store,
               "Let the state folder accept another or an empty store at its next start, and exit")
      ->excludes(check, moved, doctor, restore, move, take_back, compact, downgrade);
}

}  // namespace

Command parse_command_line(int argc, const char* const* argv) {
  CLI::App app(description, "stepd");
  app.footer(footer);
  app.set_version_flag("--version", "stepd " + program_version());
  Run run;
  auto& to = run.overrides;
  std::string probed;
  // Paths are read as text: CLI11 takes a path for a list of its parts.
  std::string state_dir;
  std::string config_file;
  std::vector<std::string> plugins;
  app.add_option("--state-dir", state_dir,
                 "The state folder (default: /var/lib/stepd for root, else $XDG_STATE_HOME/stepd "
                 "or ~/.local/state/stepd)")
      ->check([](const std::string& folder) {
        return std::string(folder.empty() ? "must not be empty (is a variable not set?)" : "");
      });
  app.add_option("--plugins", plugins,
                 "A plugin folder; repeatable (default: <state>/plugins and the installed plugins)")
      ->allow_extra_args(false);
  app.add_option("--listen", to.listen,
                 "unix:PATH, tcp:HOST:PORT (loopback only) or tls:HOST:PORT; repeatable (default: "
                 "unix:<state>/stepd.sock). Requests over TCP and TLS need a token")
      ->allow_extra_args(false);
  app.add_option("--config", config_file, "The configuration file");
  add_store_options(app, to);
  add_errands(app, run);
  app.add_option("--call-slots,--workers", to.workers,
                 "Maximum number of concurrent calls of plugins and step servers (default: 64)")
      ->check(CLI::Range(std::size_t{1}, workers_max));
  app.add_option("--log-level", to.log_level, "debug, info, warn, error or off (default: info)")
      ->check(CLI::IsMember({"debug", "info", "warn", "error", "off"}));
  add_plugin_options(app, to);
  // For stepd itself alone.
  app.add_option("--probe-plugin", probed)->group("");
  app.add_option("--restarts", run.restarts)->group("");
  // For the packages' private daemons alone.
  app.add_flag("--skip-time", run.skips_time)->group("");
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return without_urls(say(app, error), {argv, static_cast<std::size_t>(argc)});
  }
  // CLI11 takes an empty value for none, and an unset variable must not select SQLite.
  if (app.count("--store") != 0 && !to.store) to.store.emplace();
  if (!probed.empty()) return Probe{.module = probed};
  if (!state_dir.empty()) to.state_dir = state_dir;
  if (!config_file.empty()) to.config_file = config_file;
  to.plugins.assign(plugins.begin(), plugins.end());
  return run;
}

}  // namespace stepd::daemon
