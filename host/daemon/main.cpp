#include <fcntl.h>
#include <linux/close_range.h>
#include <sys/stat.h>
#include <unistd.h>

#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <exception>
#include <iostream>
#include <span>
#include <string>
#include <system_error>
#include <vector>

#include "base/network/certificate_authorities.hpp"
#include "host/config/config_variables.hpp"
#include "host/config/log.hpp"
#include "host/daemon/bundled_zones.hpp"
#include "host/daemon/command_line.hpp"
#include "host/daemon/config.hpp"
#include "host/daemon/daemon.hpp"
#include "host/daemon/exit_codes.hpp"
#include "host/daemon/init_process.hpp"
#include "host/daemon/open_files.hpp"
#include "host/daemon/start_check.hpp"
#include "host/daemon/suspect_file.hpp"
#include "host/daemon/worker/worker_command.hpp"
#include "host/executors/diagnostics/symbolizer.hpp"
#include "host/executors/plugin_loader/crash_mark.hpp"
#include "host/executors/plugin_loader/probe.hpp"
#include "host/features/backup/errands.hpp"
#include "host/features/connectors/connection_config.hpp"
#include "host/features/downgrade/downgrade.hpp"
#include "host/testing/plugin_checker/workshop_main.hpp"
#include "storage/postgres/connection.hpp"

/// Read by jemalloc: more of what other threads have freed waits for reuse, so that fewer threads
/// meet at one lock. A thread trims its cache a quarter as often as by default.
extern "C" const char* const malloc_conf =
    "tcache_nslots_small_max:1000,tcache_nslots_small_min:200,lg_tcache_nslots_mul:4,"
    "tcache_gc_incr_bytes:262144";

namespace stepd::daemon {

namespace {

constexpr std::size_t restarts_max = 5;
constexpr std::chrono::minutes counts_as_well_after{10};

/// The list ends with a null pointer, as `execve` expects.
std::vector<char*> pointers_to(std::vector<std::string>& texts) {
  std::vector<char*> pointers;
  pointers.reserve(texts.size() + 1);
  for (auto& text : texts) pointers.push_back(text.data());
  pointers.push_back(nullptr);
  return pointers;
}

/// The same program in place of this one; what was opened does not pass on.
[[noreturn]] void begin_anew(std::span<char*> arguments, std::size_t restarts,
                             const ConfigVariables& variables) {
  std::vector<std::string> words(arguments.begin(), arguments.end());
  for (auto at = words.begin(); at != words.end(); ++at) {
    if (*at != "--restarts") continue;
    words.erase(at, at + 2);
    break;
  }
  words.insert(words.end(), {"--restarts", std::to_string(restarts)});
  std::vector<std::string> environment = environment_with(variables);
  ::close_range(3, ~0U, CLOSE_RANGE_CLOEXEC);
  ::execve("/proc/self/exe", pointers_to(words).data(), pointers_to(environment).data());
  std::perror("stepd: cannot restart");
  runtime::exit_blaming_nobody(exit_failed);
}

void tell(const std::vector<ConfigProblem>& problems) {
  for (const auto& problem : problems) std::cerr << "stepd: " << to_text(problem) << "\n";
}

int print(const LoadedConfig& loaded) {
  if (loaded.file.empty()) {
    std::cout << "# no configuration file\n";
  } else {
    std::cout << "# " << loaded.file.string() << "\n";
  }
  Config shown = loaded.config;
  shown.retention = storage::periods_in_force(storage::adopt_periods({}, {.own = shown.retention}));
  for (auto& [id, table] : shown.plugin) table = without_credentials(table);
  std::cout << to_toml(shown);
  return exit_ok;
}

/// On a new machine, or outside of the unit, these files are not there.
bool concerns_serving_alone(const ConfigProblem& problem) {
  return problem.place == "tls" || (problem.place == "listen" && problem.key == "token_file") ||
         problem.place == "sso" || problem.key.ends_with(".credential") ||
         (problem.place == "store" && problem.key == "host_name");
}

/// Also where no daemon could start.
int run_errand(const Run& command, const Config& config) {
  try {
    if (command.doctor) {
      return print_findings(config, shared_settings_hash(config), command.deep) ? exit_ok
                                                                                : exit_failed;
    }
    if (command.downgrade) downgrade(config, command.dry_run);
    if (command.compact) compact_store(config);
    if (command.forget_store) accept_any_store(config);
    if (!command.move_jobs.empty()) move_to_postgres(config, command.move_jobs);
    if (!command.take_back_jobs.empty()) take_back_from_postgres(config, command.take_back_jobs);
    if (!command.restore.empty()) restore(config, command.restore, command.take_over);
    return exit_ok;
  } catch (const std::runtime_error& error) {
    std::cerr << "stepd: " << error.what() << "\n";
    return exit_failed;
  }
}

std::string place_of_store(const Config& config) {
  if (config.store.url.empty()) return "the disk under " + config.state_dir.string();
  return "PostgreSQL at " + storage::postgres::describe(config.store.url);
}

/// Returns only with an exit code; after a failure of the storage it replaces the process.
int run_or_restart(const Run& command, const LoadedConfig& loaded, const Surroundings& surroundings,
                   std::span<char*> arguments) {
  ConfigSource source{.overrides = command.overrides, .surroundings = surroundings};
  // A reload must fail if the file has gone, and not fall back to another file or the defaults.
  if (!loaded.file.empty()) source.overrides.config_file = loaded.file;
  const auto began = std::chrono::steady_clock::now();
  const SuspectFile suspects(loaded.config.state_dir);
  const std::size_t suspects_before = suspects.read().size();
  std::string last_trouble = "the storage broke";
  std::string remedy = "look at " + place_of_store(loaded.config);
  try {
    if (command.moved) {
      take_over_moved(loaded.config, command.take_over);
      return exit_ok;
    }
    const RaisedFileLimit open_files;
    switch (run_daemon(loaded.config, source, open_files, command.skips_time)) {
      case Ended::in_order:
        return exit_ok;
      case Ended::assertion_failed:
        last_trouble = "an assertion failed";
        remedy = "report the bug with the lines of this log";
        break;
      case Ended::storage_broken:
        break;
      case Ended::failed:
        log::flush();
        runtime::exit_blaming_nobody(exit_failed);
    }
  } catch (const std::exception& error) {
    log::error("cannot run reason=" + log::quoted(error.what()));
    log::flush();
    return exit_failed;
  }
  const bool was_well = std::chrono::steady_clock::now() - began > counts_as_well_after;
  // A failure that names a job is no loop: the job fails again only if an operator releases it.
  const bool has_new_suspect = suspects.read().size() > suspects_before;
  const auto restarts = was_well || has_new_suspect ? 1 : command.restarts + 1;
  if (restarts > restarts_max) {
    log::error("gave up: " + last_trouble + " " + std::to_string(restarts_max + 1) +
               " times in a row; " + remedy);
    log::flush();
    runtime::exit_blaming_nobody(exit_failed);
  }
  log::warn("beginning anew restarts=" + std::to_string(restarts));
  log::flush();
  begin_anew(arguments, restarts, surroundings.variables);
}

int run(const Run& command, std::span<char*> arguments) {
  Surroundings surroundings = surroundings_of_process();
  surroundings.variables = take_config_variables();
  auto loaded = load_config(command.overrides, surroundings);
  const bool is_errand = command.doctor || command.forget_store || command.compact ||
                         command.downgrade || !command.restore.empty() ||
                         !command.move_jobs.empty() || !command.take_back_jobs.empty();
  if (is_errand || command.moved) std::erase_if(loaded.problems, concerns_serving_alone);
  tell(loaded.problems);
  if (!loaded.problems.empty()) return exit_usage;
  try {
    continue_under_init();
  } catch (const std::system_error& error) {
    std::cerr << "stepd: " << error.what() << "\n";
    return exit_failed;
  }
  // What stepd makes is its own: jobs carry what others may not read.
  ::umask(077);
  log::set_up({.level = loaded.config.log_level,
               .format = loaded.config.log_format,
               .shows_prints = loaded.config.dev});
  if (is_errand) return run_errand(command, loaded.config);
  auto in_the_way = obstacles(loaded.config, command.moved);
  name_variables(in_the_way, surroundings.variables);
  tell(in_the_way);
  if (!in_the_way.empty()) return exit_failed;
  if (command.check_config) return print(loaded);
  return run_or_restart(command, loaded, surroundings, arguments);
}

}  // namespace

}  // namespace stepd::daemon

int main(int argc, char** argv) {
  using namespace stepd::daemon;
  open_standard_streams();
  fall_back_to_bundled_zones();
  stepd::network::fall_back_to_system_authorities();
  if (argc == 3 && argv[1] == stepd::workshop::workshop_flag) {
    return stepd::workshop::workshop_main(argv[2]);
  }
  if (argc > 1 && argv[1] == stepd::diagnostics::symbolizer_flag) {
    return stepd::diagnostics::symbolizer_main({argv + 2, argv + argc});
  }
  if (argc > 1 && std::string_view(argv[1]) == "worker") return worker_main(argc - 1, argv + 1);
  const auto command = parse_command_line(argc, argv);
  if (const auto* say = std::get_if<Say>(&command)) {
    (say->exit_code == exit_ok ? std::cout : std::cerr) << say->text;
    return say->exit_code;
  }
  if (const auto* probe = std::get_if<Probe>(&command)) stepd::plugin::probe_main(probe->module);
  return run(std::get<Run>(command), {argv, static_cast<std::size_t>(argc)});
}
