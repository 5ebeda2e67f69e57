#include "tools/stepctl/dev/dev.hpp"

#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <list>
#include <set>
#include <utility>

#include "base/json/json_value.hpp"
#include "base/schema/schema_example.hpp"
#include "tools/stepctl/client/job_reader.hpp"
#include "tools/stepctl/client/json_text.hpp"
#include "tools/stepctl/client/response.hpp"
#include "tools/stepctl/commands/job_input.hpp"
#include "tools/stepctl/commands/workshop.hpp"
#include "tools/stepctl/dev/child_process.hpp"
#include "tools/stepctl/dev/definition_folder.hpp"
#include "tools/stepctl/dev/discovery.hpp"
#include "tools/stepctl/dev/plugin_report.hpp"
#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;

constexpr auto poll_interval = 250ms;

constexpr std::string_view first_configuration =
    "# This file configures the daemon of `stepctl dev`. Relative paths start at this folder.\n"
    "log_level = \"warn\"\n";

/// Returns our environment without the settings that may lead to another daemon or store.
std::vector<std::string> private_environment(const Address& address) {
  constexpr auto foreign = std::to_array<std::string_view>(
      {"STEPD_SERVER=", "STEPD_TOKEN_FILE=", "STEPD_CA_FILE=", "STEPD_CONFIG_"});
  std::vector<std::string> variables{"STEPD_SERVER=" + to_text(address)};
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view variable = *entry;
    const auto begins = [variable](std::string_view start) { return variable.starts_with(start); };
    if (std::ranges::none_of(foreign, begins)) variables.emplace_back(variable);
  }
  return variables;
}

/// Returns whether another daemon has used the folder, whose definitions the first apply would
/// delete. A folder of `stepctl dev` has a marker file.
bool is_foreign(const fs::path& state) {
  std::error_code missing;
  if (fs::exists(state / "dev", missing)) return false;
  return std::ranges::any_of(fs::directory_iterator(state, missing), [](const auto& entry) {
    const fs::path name = entry.path().filename();
    return name != "stepd.toml" && name != "plugins" && name != ".gitignore" && name != "dev.sock";
  });
}

/// The folder gets a configuration file, because stepd would otherwise read the machine's.
void prepare_state_folder(const fs::path& state) {
  std::error_code error;
  if (fs::create_directories(state, error)) fs::permissions(state, fs::perms::owner_all, error);
  if (error) {
    throw CannotRead("cannot create the state folder " + state.string() + ": " + error.message() +
                     "; give another with --state-dir");
  }
  std::ofstream(state / "dev") << "This state folder belongs to `stepctl dev`.\n";
  if (!fs::exists(state / ".gitignore", error)) std::ofstream(state / ".gitignore") << "*\n";
  if (!fs::exists(state / "stepd.toml", error)) {
    std::ofstream(state / "stepd.toml") << first_configuration;
  }
}

/// Absent: no daemon answers. One that is still starting answers, but is not ready.
std::optional<bool> readiness(const Client& client) try {
  return client.get("/v1/health/ready").is_good();
} catch (const Unreachable&) {
  return std::nullopt;
} catch (const ConnectionLost&) {
  return std::nullopt;
}

/// Keeps the daemon's definitions equal to the folder's, and announces the workflows.
class DefinitionSync final {
 public:
  DefinitionSync(const Session& session, std::string folder)
      : session_(session), folder_(std::move(folder)), scanned_(folder_.scan()) {}

  /// Files are applied once they have been the same in two scans, so a half-saved one is not.
  void poll() {
    const FileStamps before = std::exchange(scanned_, folder_.scan());
    if (before == scanned_ && examined_ != scanned_) {
      examined_ = scanned_;
      const FileStamps files = definitions_among(scanned_);
      if (std::exchange(applied_, files) != files) apply(files);
    }
    // A refused definition may name a workflow function that a worker has only just offered.
    if (announce_workflows() && was_refused_ && applied_) apply(*applied_);
  }

 private:
  void apply(const FileStamps& files) {
    ApplyFiles command;
    for (const auto& [file, stamp] : files) command.paths.push_back(file);
    command.asked.set("prune", "true");
    command.asked.set("force", "true");
    was_refused_ = true;
    try {
      was_refused_ = run(session_, command) != ExitCode::done;
    } catch (const CannotRead& error) {
      session_.output.say(error_line(error.what(), session_.output.err()));
    } catch (const NotOneJob& error) {
      session_.output.say(error_line(error.what(), session_.output.err()));
    }
  }

  /// Returns the required arguments with sample values.
  [[nodiscard]] std::string example_arguments(const std::string& name) const {
    const Client& client = session_.client;
    const auto workflow = or_empty(response_in<api::Workflow>(client.get("/v1/workflows/" + name)));
    const json::object stated =
        workflow.function == true
            ? object_of(or_empty(response_in<api::StepType>(client.get("/v1/step-types/" + name)))
                            .args_schema)
            : object_at(object_of(workflow.definition), "args_schema");
    // It is parsed again, because the example is computed from the schema's numbers.
    const json::object schema = text::value_of(one_line(stated)).as_object();
    const json::value example = text::example_value(schema, schema);
    return example.is_object() ? text::text_of(example) : "{}";
  }

  /// Returns whether a workflow is new.
  bool announce_workflows() {
    const Answer answer = session_.client.get("/v1/workflows");
    const auto listing = or_empty(response_in<api::Workflows>(answer));
    bool is_any_new = false;
    for (const api::WorkflowsWorkflow& workflow : listing.workflows) {
      const std::string& name = workflow.name;
      if (!announced_.insert(name).second) continue;
      is_any_new = true;
      session_.output.note("Run " + printable(name) + ":  stepctl --server " +
                           for_shell(to_text(session_.client.address())) +
                           " job submit --workflow " + printable(name) + " --args " +
                           for_shell(example_arguments(name)) + " --wait\n");
    }
    return is_any_new;
  }

  const Session& session_;
  DefinitionFolder folder_;
  FileStamps scanned_;
  std::optional<FileStamps> examined_;
  std::optional<FileStamps> applied_;
  bool was_refused_ = false;
  std::set<std::string> announced_;
};

void print_next_steps(const Session& session, const RunDev& dev, const fs::path& state) {
  const Answer link = send(session.client, Asked(operations::operation("show_dashboard")));
  const std::string server = for_shell(to_text(session.client.address()));
  std::string text = "stepd is running on " + state.string() + ". Press Ctrl-C to stop it.\n\n";
  text += "  Dashboard:    " + response_in<api::Dashboard>(link).value_or(api::Dashboard{}).address;
  text +=
      "\n                The link works once, within a minute. For another: stepctl dashboard\n";
  text += "  Other shells: export STEPD_SERVER=" + server + "\n";
  text += "  Definitions:  save a YAML file with `kind: workflow` in " + dev.folder + "\n";
  if (dev.workers.empty() && dev.plugins.empty()) {
    text += "  Your steps:   add --worker 'python3 -m stepd worker MODULE:worker --reload'\n";
    text += "                or --worker 'go run .', or --plugin build/NAME.so\n";
  }
  session.output.print(text + "\n");
}

struct Worker {
  Worker(const std::string& shell_command, const Address& address)
      : command(shell_command),
        process({.command = {"/bin/sh", "-c", shell_command},
                 .environment = private_environment(address)}) {}

  std::string command;
  ChildProcess process;
};

void report_ended(std::list<Worker>& workers, Output& output) {
  workers.remove_if([&output](Worker& worker) {
    const std::optional<std::string>& ending = worker.process.ending();
    if (!ending) return false;
    output.say(error_line("the worker " + for_shell(worker.command) + " ended with " + *ending +
                              "; its steps wait until you start it again",
                          output.err()));
    return true;
  });
}

/// The files need not exist yet. Throws CannotRead.
std::vector<std::string> followed_plugins_of(const RunDev& dev) {
  std::vector<std::string> files;
  for (const std::string& file : dev.plugins) {
    if (!file.ends_with(".so")) {
      throw CannotRead("--plugin " + file +
                       " is not a .so file: give the output of your build, such as build/bank.so");
    }
    files.push_back(fs::absolute(file).lexically_normal().string());
  }
  return files;
}

/// Returns when a stop is requested or the daemon has ended. The workers stop before it returns.
void serve(const Session& session, const RunDev& dev, ChildProcess& daemon) {
  std::list<Worker> workers;
  for (const std::string& command : dev.workers) {
    workers.emplace_back(command, session.client.address());
  }
  DefinitionSync definitions(session, dev.folder);
  PluginReport plugins(session, followed_plugins_of(dev));
  std::chrono::milliseconds pause = 0ms;
  while (!stop_is_requested(pause) && !daemon.ending()) {
    const auto began = std::chrono::steady_clock::now();
    try {
      plugins.poll();
      definitions.poll();
    } catch (const Unreachable&) {
      pause = poll_interval;
      continue;  // The daemon is ending, which the loop's condition will see.
    } catch (const ConnectionLost& lost) {
      session.output.say(error_line(lost.what(), session.output.err()));
    }
    report_ended(workers, session.output);
    // A large folder is scanned less often, which bounds the share of a processor that it takes.
    const auto took = std::chrono::steady_clock::now() - began;
    pause = std::clamp<std::chrono::milliseconds>(
        std::chrono::ceil<std::chrono::milliseconds>(4 * took), poll_interval, 3s);
  }
}

/// Throws CannotRead.
fs::path state_folder_of(const RunDev& dev) {
  std::error_code unreadable;
  if (!fs::is_directory(dev.folder, unreadable)) {
    throw CannotRead(dev.folder + " is not a folder: give the folder of your definitions");
  }
  fs::path state = fs::weakly_canonical(fs::absolute(
      dev.state_dir.empty() ? fs::path(dev.folder) / ".stepd" : fs::path(dev.state_dir)));
  if ((state / "stepd.sock").string().size() >= sizeof(sockaddr_un::sun_path)) {
    throw CannotRead("the path of the state folder " + state.string() +
                     " is too long for a Unix socket: give a shorter one with --state-dir");
  }
  if (is_foreign(state)) {
    throw CannotRead(state.string() + " has files that are not from stepctl dev, which would " +
                     "replace the definitions there: give a new folder with --state-dir");
  }
  return state;
}

}  // namespace

ExitCode develop(const RunDev& dev, Output& output) try {
  const fs::path state = state_folder_of(dev);
  Address address;
  address.path = (state / "stepd.sock").string();
  const Client client(address, {});
  if (readiness(client).has_value()) {
    throw CannotRead("a stepd is already running on " + state.string() +
                     ": stop it, or give another --state-dir");
  }
  const std::optional<std::string> program = find_stepd(output);
  if (!program) return ExitCode::unreachable;
  std::vector<std::string> command({*program, "--state-dir", state.string(), "--config",
                                    (state / "stepd.toml").string(), "--listen", to_text(address),
                                    "--listen", "tcp:127.0.0.1:" + std::to_string(dev.port),
                                    "--dev", "--real-steps"});
  for (const std::string& file : followed_plugins_of(dev)) {
    command.insert(command.end(), {"--follow-plugin", file});
  }
  prepare_state_folder(state);
  link_project_daemon(dev.folder, address);
  block_stop_signals();
  ChildProcess daemon({.command = std::move(command), .environment = private_environment(address)});
  while (!daemon.ending() && !readiness(client).value_or(false)) {
    if (stop_is_requested(20ms)) return ExitCode::done;
  }
  if (!daemon.ending()) {
    const Session session{client, output};
    print_next_steps(session, dev, state);
    serve(session, dev, daemon);
  }
  const std::optional<std::string>& ending = daemon.ending();
  if (!ending) return ExitCode::done;
  output.say(error_line("stepd ended with " + *ending, output.err()));
  return ExitCode::unreachable;
} catch (const CannotRead& error) {
  output.say(error_line(error.what(), output.err()));
  return ExitCode::usage;
}

ExitCode run(const Session& session, const RunDev& command) {
  return develop(command, session.output);
}

}  // namespace stepd::stepctl
