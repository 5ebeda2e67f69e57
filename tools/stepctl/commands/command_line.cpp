#include "tools/stepctl/commands/command_line.hpp"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <map>
#include <memory>
#include <span>

#include "base/text/spelling.hpp"
#include "base/version/version.hpp"
#include "tools/stepctl/client/json_text.hpp"
#include "tools/stepctl/commands/grouped_help.hpp"
#include "tools/stepctl/commands/operation_options.hpp"
#include "tools/stepctl/commands/plugin_options.hpp"
#include "tools/stepctl/commands/top_options.hpp"
#include "tools/stepctl/commands/workshop_options.hpp"

namespace stepd::stepctl {
namespace {

constexpr int exit_usage = 2;

CLI::App* command(CLI::App* parent, const std::string& name, const std::string& description,
                  const std::string& examples) {
  CLI::App* app = parent->add_subcommand(name, description);
  app->footer("Examples:\n" + examples + "\nFlags for every command: stepctl --help");
  return app;
}

void add_with_bodies(CLI::App* app, bool& with_bodies) {
  app->add_flag("--with-bodies", with_bodies,
                "Include the operations of functions and other bodies");
}

/// The parser and where it puts what it reads. It stays where it is made: the parser points into
/// it.
struct Parser {
  /// Given a command line, the parser omits the flags of the operations that it does not name,
  /// because adding all flags would take most of a short command's time.
  explicit Parser(std::span<char* const> arguments = {});
  Parser(const Parser&) = delete;
  Parser& operator=(const Parser&) = delete;

  CLI::App root{"stepctl is the command-line client of stepd: submit, inspect and control jobs."};
  Global global;
  std::string output_format = "table";
  std::map<CLI::App*, Command> commands;
  std::map<std::string, CLI::App*> groups;
  std::string key;
  std::int64_t priority = 0;

  /// Sets what `app` stands for and gives the place its flags are read into.
  template <class Kind>
  Kind& stands_for(CLI::App* app, Kind kind) {
    return std::get<Kind>(commands.insert_or_assign(app, std::move(kind)).first->second);
  }
  void add_globals();
  CLI::App* group(const std::string& name);
  void add(const operations::Operation& operation, std::span<char* const> arguments);
  void add_flags_of(CLI::App* app, SubmitJobs& submit);
  void add_flags_of(CLI::App* app, PlanJob& plan);
  void add_flags_of(CLI::App* app, ApplyFiles& apply) { add_options(app, apply); }
  void add_flags_of(CLI::App* app, TestJob& test);
  void add_flags_of(CLI::App* app, ListJobs& list);
  void add_flags_of(CLI::App* app, ImportJobs& jobs);
  void add_flags_of(CLI::App* app, ShowJob& show);
  void add_flags_of(CLI::App* app, ShowLogs& logs);
  void add_flags_of(CLI::App* app, DebugJob& debug) {
    add_options(app, debug.asked);
    add_options(app, debug);
  }
  void add_flags_of(CLI::App* app, WriteBackup& backup);
  void add_flags_of(CLI::App* app, EraseData& erase) {
    add_options(app, erase.asked);
    app->add_flag("-y,--yes", erase.yes, "Do not ask for confirmation");
  }
  void add_flags_of(CLI::App* app, DrainHost& drain);
  void add_flags_of(CLI::App* app, DrainWorker& drain);
  void add_flags_of(CLI::App* app, WatchStepTypes& watch) { add_options(app, watch); }
  template <class Kind>
  void add_flags_of(CLI::App* app, Kind& kind) {
    add_options(app, kind.asked);
  }
  template <class Kind>
  void add_own(CLI::App* app) {
    add_flags_of(app, stands_for(app, Kind{}));
  }
  void add_what_asks_nothing();
  void add_worker_wait();
  void add_workshop(CLI::App* plugin, CLI::App* step);
  template <class Work>
  void add_work_here(CLI::App* parent) {
    const CommandWords words = words_for(Work{});
    CLI::App* app = command(parent, words.name, words.description, words.examples);
    add_options(app, std::get<Work>(stands_for(app, WorkHere{Work{}})));
  }
};

Parser::Parser(std::span<char* const> arguments) {
  root.name("stepctl");
  root.fallthrough();
  root.require_subcommand(1);
  root.set_version_flag("--version", "stepctl " + program_version(), "Print the version and exit");
  root.footer(
      "Examples:\n"
      "  stepctl job submit transfer.json --wait\n"
      "  stepctl job list --state parked\n"
      "  stepctl --output json job show ID | jq .state\n"
      "  source <(stepctl completion bash)\n"
      "Default server: the socket in your default state folder, or else in root's.\n"
      "If no daemon runs there: that of `stepctl dev` for the current folder.\n"
      "Exit codes: 0 success · 1 rejected, or a job did not succeed · 2 usage error · 3 no daemon");
  add_globals();
  for (const operations::Operation& operation : operations::all()) {
    if (!operation.command.name.empty()) add(operation, arguments);
  }
  add_what_asks_nothing();
  add_worker_wait();
  group("instance")->alias("saga");
  group_help(root);
  group_help(*group("job"));
}

void Parser::add_globals() {
  root.add_option("--server", global.server,
                  "unix:PATH, tcp:HOST:PORT, tls:HOST:PORT or a URL [$STEPD_SERVER]")
      ->type_name("ADDR");
  root.add_option("--token-file", global.token_file,
                  "A file with the token, for TCP and TLS [$STEPD_TOKEN_FILE]")
      ->type_name("FILE");
  root.add_option("--ca-file", global.ca_file, "CA certificates to trust, for TLS [$STEPD_CA_FILE]")
      ->type_name("FILE");
  root.add_option("--tenant", global.tenant, "The tenant to act on (default: default)")
      ->type_name("NAME");
  root.add_option("--output", output_format, "table for people, json for scripts (stable)")
      ->type_name("FORMAT")
      ->check(CLI::IsMember({"table", "json"}));
  root.add_flag("-q,--quiet", global.quiet, "Print only ids, results and errors");
}

/// A word that has commands below it; made when the first of them is.
CLI::App* Parser::group(const std::string& name) {
  CLI::App*& app = groups[name];
  if (app != nullptr) return app;
  static const std::map<std::string, std::string> abouts{
      {"job", "Submit, watch and control jobs"},
      {"event", "Send and list the events that steps wait for"},
      {"message", "Publish messages, inspect deliveries, replay dead letters"},
      {"workflow", "List, show and delete workflows; `apply` stores them"},
      {"queue", "Inspect, pause and delete queues, which limit jobs; `apply` stores them"},
      {"limit", "Inspect, pause and delete limits on calls of steps; `apply` stores them"},
      {"schedule", "Inspect, pause, run, backfill and delete schedules; `apply` stores them"},
      {"webhook", "Inspect and delete inbound webhooks; `apply` stores them"},
      {"instance", "Inspect and repair instances and their state, and send to them"},
      {"subscription", "Manage message subscriptions"},
      {"database", "List and test application databases"},
      {"broker", "List message brokers, and rewind their sources"},
      {"connection", "List named HTTP connections"},
      {"health", "Check liveness or readiness; the exit code is 0 if the check passes"},
      {"host", "List, drain and bury the hosts that share a PostgreSQL store"},
      {"worker", "List and drain workers, and wait until they serve a build"},
      {"tenant", "List tenants"},
      {"quota", "Show the tenants' quotas and their usage"},
      {"token", "Manage access tokens"},
      {"config", "Reload the configuration of the daemon"},
      {"audit", "Read and verify the audit log"},
      {"plugin", "List loaded and refused plugins; create, validate, sign and deploy plugins"},
      {"step", "List, inspect, run and benchmark step types"}};
  const auto about = abouts.find(name);
  app = root.add_subcommand(name, about == abouts.end() ? "" : about->second);
  app->require_subcommand(1);
  app->footer("Flags for every command: stepctl --help");
  return app;
}

/// What has flags or a course of its own is told apart here; all else follows from the table.
void Parser::add(const operations::Operation& operation, std::span<char* const> arguments) {
  using Add = void (Parser::*)(CLI::App*);
  static const std::map<std::string, Add, std::less<>> own{
      {"submit_job", &Parser::add_own<SubmitJobs>},
      {"apply_definitions", &Parser::add_own<ApplyFiles>},
      {"plan_job", &Parser::add_own<PlanJob>},
      {"test_job", &Parser::add_own<TestJob>},
      {"list_jobs", &Parser::add_own<ListJobs>},
      {"export_jobs", &Parser::add_own<ExportJobs>},
      {"import_jobs", &Parser::add_own<ImportJobs>},
      {"show_job", &Parser::add_own<ShowJob>},
      {"watch_job", &Parser::add_own<WatchJob>},
      {"show_logs", &Parser::add_own<ShowLogs>},
      {"show_failed_call", &Parser::add_own<DebugJob>},
      {"list_children", &Parser::add_own<ListChildren>},
      {"back_up", &Parser::add_own<WriteBackup>},
      {"erase_data", &Parser::add_own<EraseData>},
      {"drain_host", &Parser::add_own<DrainHost>},
      {"drain_worker", &Parser::add_own<DrainWorker>},
      {"show_step_usage", &Parser::add_own<WatchStepTypes>}};
  const std::string& name = operation.command.name;
  const auto blank = name.find(' ');
  CLI::App* parent = blank == std::string::npos ? &root : group(name.substr(0, blank));
  CLI::App* app =
      command(parent, name.substr(blank + 1), operation.command.does, operation.command.examples);
  const auto names_it = [app](std::string_view word) { return word == app->get_name(); };
  if (!arguments.empty() && std::ranges::none_of(arguments, names_it)) return;
  if (const auto found = own.find(operation.id); found != own.end()) {
    (this->*found->second)(app);
  } else if (operation.method != "GET" && operation.path.starts_with("/v1/jobs/{id}")) {
    add_options(app, stands_for(app, ActOnJob{Asked(operation)}));
  } else {
    Ask& ask = stands_for(app, Ask{Asked(operation)});
    add_options(app, ask.asked);
    if (counts_jobs(ask.asked)) add_with_bodies(app, ask.with_bodies);
  }
}

void Parser::add_flags_of(CLI::App* app, SubmitJobs& submit) {
  app->add_option("FILE", submit.file, "YAML, one JSON object, or JSON Lines; - is stdin")
      ->type_name("");
  add_options(app, submit.workflow,
              "Run this stored workflow, NAME or NAME@VERSION, or this workflow function");
  app->add_option("--step", submit.step_type,
                  "Run this task or step type, with the settings that it declares")
      ->type_name("STEP_TYPE");
  add_options(app, submit.wait, "Wait until the jobs settle; exit 0 only if all succeeded");
  app->add_option(
         "--key", key,
         "Idempotency key: resubmitting returns the same job, even if it failed (see: "
         "stepctl job rerun --failed; or \"on_settled\": \"rerun_unsuccessful\" in the job)")
      ->type_name("KEY");
  app->add_option(
         "--idempotency", submit.idempotency,
         "With key, the idempotency keys depend on the job's key alone, and not on its content")
      ->type_name("key");
  app->add_option("--priority", priority, "-100 to 100, higher runs sooner")->type_name("N");
  add_options(app, submit.start);
  add_options(app, submit.asked);
}

void Parser::add_flags_of(CLI::App* app, PlanJob& plan) {
  add_draft_options(app, plan.file, plan.workflow);
  app->add_flag("--dot", plan.dot, "Print only the graph, in Graphviz format");
}

void Parser::add_flags_of(CLI::App* app, TestJob& test) {
  add_draft_options(app, test.file, test.workflow);
  app->add_option("--path", test.path, "Test only this path, and show its journal")
      ->type_name("PATH");
  app->add_option(
         "--outputs", test.outputs,
         "Step outputs, as a JSON object by step id; with --real, these steps are not called")
      ->type_name("FILE");
  app->add_flag("--all", test.all, "Show all paths");
  app->add_flag("--real", test.real,
                "Call the real step code; the daemon must allow it (stepd --real-steps)");
  app->add_flag("-y,--yes", test.yes, "With --real: do not ask for confirmation");
}

void Parser::add_flags_of(CLI::App* app, ListJobs& list) {
  add_options(app, list.asked);
  app->add_flag("--all", list.all, "List all matching jobs, without a limit");
  add_with_bodies(app, list.with_bodies);
}

void Parser::add_flags_of(CLI::App* app, ImportJobs& jobs) {
  app->add_option("FILE", jobs.file, "What job export has written; - is stdin")
      ->required()
      ->type_name("");
}

void Parser::add_flags_of(CLI::App* app, ShowJob& show) {
  add_options(app, show.asked);
  app->add_flag("--journal", show.journal, "Include the job's full history");
  app->add_option("--from", show.from, "Show a loop from this iteration on, such as 'reserve[20]'")
      ->type_name("PATH")
      ->allow_extra_args(false);
}

void Parser::add_flags_of(CLI::App* app, ShowLogs& logs) {
  add_options(app, logs.asked);
  app->add_flag("-f,--follow", logs.follow, "Keep printing new lines until the job settles");
  app->add_flag("--json", logs.json, "Print one JSON object for each line, like --output json");
}

void Parser::add_flags_of(CLI::App* app, WriteBackup& backup) {
  app->add_option("FILE", backup.file, "The file to create (must not exist); - is stdout")
      ->required()
      ->type_name("");
  app->add_option("--keep", backup.keep,
                  "FILE is a folder: add stepd-TIME.backup, and keep the newest N such files")
      ->check(CLI::Range(1, 10'000).description(""))
      ->type_name("N");
  CLI::Option* every =
      app->add_option_function<std::string>(
             "--every", [&backup](const std::string& text) { backup.every = parse_span(text); },
             "With --keep: repeat at this interval; the status reports an overdue backup. 0s ends "
             "that")
          ->type_name("SPAN")
          ->check([](const std::string& text) {
            return parse_span(text) ? std::string() : text + " is not a duration such as 1h";
          });
  app->add_flag("--once", backup.once, "With --every: make one backup, because a timer repeats it")
      ->needs(every);
}

void Parser::add_flags_of(CLI::App* app, DrainHost& drain) {
  add_options(app, drain.asked);
  app->add_flag("--self", drain.self, "Drain the host that answers; on SQLite, do nothing")
      ->excludes(app->get_option("HOST")->required(false));
  add_options(app, drain.wait, "Wait until the host holds no job and runs no call");
  app->get_option("--timeout")
      ->description("With --wait: the longest time to wait; the host keeps draining afterwards");
}

void Parser::add_flags_of(CLI::App* app, DrainWorker& drain) {
  add_options(app, drain.asked);
  add_options(app, drain.wait, "Wait until the worker has no call");
  app->get_option("--timeout")
      ->description("With --wait: the longest time to wait; the worker stays drained afterwards");
}

void Parser::add_worker_wait() {
  CLI::App* app = command(group("worker"), "wait",
                          "Wait until all workers that share a plugin's folder serve this build",
                          "  stepctl worker wait /mnt/plugins/render.so --timeout 5m\n");
  WaitForBuild& wait = stands_for(app, WaitForBuild{});
  app->add_option("FILE", wait.file, "The plugin, or a copy with the same name")
      ->required()
      ->type_name("");
  app->add_option_function<std::string>(
         "--timeout",
         [&wait](const std::string& text) {
           wait.at_most = parse_span(text).value_or(wait.at_most);
         },
         "The longest time to wait (default: 2m)")
      ->type_name("SPAN")
      ->check([](const std::string& text) {
        return parse_span(text) ? std::string() : text + " is not a duration such as 30s";
      });
}

/// What is done with files, or with what another command asks for.
void Parser::add_what_asks_nothing() {
  CLI::App* plugin = group("plugin");
  CLI::App* show = command(plugin, "show", "Show a plugin", "  stepctl plugin show bank\n");
  show->add_option("PLUGIN", stands_for(show, ShowPlugin{}).id, "The plugin's id")
      ->required()
      ->type_name("");
  CLI::App* deploy = command(
      plugin, "deploy", "Copy a build into the local plugin folder, and wait until it takes calls",
      "  stepctl plugin deploy build/bank.so\n"
      "  stepctl plugin deploy build/bank.so --replay\n");
  DeployPlugin& deployed = stands_for(deploy, DeployPlugin{});
  deploy
      ->add_option("FILE", deployed.file, "The plugin; its libraries and signatures are copied too")
      ->required()
      ->type_name("");
  deploy->add_flag("--replay", deployed.replay,
                   "Replay the running functions in the build first, and deploy only if all fit");
  deploy->add_flag("--dry-run", deployed.dry_run, "Check and replay, but do not deploy");
  add_trust_commands(
      [plugin](const std::string& name, const std::string& description,
               const std::string& examples) {
        return command(plugin, name, description, examples);
      },
      commands);
  add_workshop(plugin, group("step"));
  CLI::App* completion = command(&root, "completion", "Print a completion script for a shell",
                                 "  source <(stepctl completion bash)\n"
                                 "  stepctl completion zsh > ~/.zfunc/_stepctl\n"
                                 "  stepctl completion fish > "
                                 "~/.config/fish/completions/stepctl.fish\n");
  completion
      ->add_option("SHELL", stands_for(completion, WriteCompletion{}).shell, "bash, zsh or fish")
      ->required()
      ->type_name("")
      ->check(CLI::IsMember({"bash", "zsh", "fish"}));
}

void Parser::add_workshop(CLI::App* plugin, CLI::App* step) {
  const CommandWords words = words_for(NewPlugin{});
  CLI::App* made = command(plugin, words.name, words.description, words.examples);
  add_options(made, stands_for(made, NewPlugin{}));
  add_work_here<ValidatePlugin>(plugin);
  add_work_here<RunStep>(step);
  add_work_here<BenchStep>(step);
  const CommandWords init_words = words_for(NewApplication{});
  CLI::App* init = command(&root, init_words.name, init_words.description, init_words.examples);
  add_options(init, stands_for(init, NewApplication{}));
  const CommandWords dev_words = words_for(RunDev{});
  CLI::App* dev = command(&root, dev_words.name, dev_words.description, dev_words.examples);
  add_options(dev, stands_for(dev, RunDev{}));
}

/// The last command named; groups of options are parsed like commands but have no name.
CLI::App* deepest(CLI::App* app) {
  for (CLI::App* child : app->get_subcommands()) {
    if (!child->get_name().empty()) return deepest(child);
  }
  return app;
}

std::string path_of(const CLI::App* app) {
  const std::string above = app->get_parent() == nullptr ? "" : path_of(app->get_parent()) + " ";
  return above + app->get_name();
}

std::vector<std::string> words_at(const CLI::App* app, bool flags) {
  std::vector<std::string> words;
  if (!flags) {
    for (const CLI::App* child : app->get_subcommands([](const CLI::App*) { return true; })) {
      words.push_back(child->get_name());
      words.insert(words.end(), child->get_aliases().begin(), child->get_aliases().end());
    }
    return words;
  }
  for (; app != nullptr; app = app->get_parent()) {
    for (const CLI::Option* option : app->get_options()) {
      for (const std::string& name : option->get_lnames()) words.push_back("--" + name);
    }
  }
  return words;
}

std::string similar_to(const std::string& word, const CLI::App* app) {
  const std::vector<std::string> words = words_at(app, word.starts_with("--"));
  const std::vector<std::string_view> candidates(words.begin(), words.end());
  return std::string(text::nearest(word, candidates).value_or(""));
}

Finished usage(const std::string& message, const CLI::App* app, const std::string& hint = "") {
  Finished finished;
  finished.exit_code = exit_usage;
  finished.err = "error: " + message + "\n";
  if (!hint.empty()) finished.err += "  " + hint + "\n";
  finished.err += "  see: " + path_of(app) + " --help\n";
  return finished;
}

Finished explain(Parser& parser, const CLI::ParseError& trouble) {
  CLI::App* app = deepest(&parser.root);
  const std::vector<std::string> left = parser.root.remaining(true);
  if (!left.empty()) {
    const std::string similar = similar_to(left.front(), app);
    return usage("\"" + left.front() + "\" is not a command or flag of " + path_of(app), app,
                 similar.empty() ? "" : "did you mean " + similar + "?");
  }
  const bool group_alone = app->get_require_subcommand_min() > 0;
  if (group_alone) {
    const CLI::App* parent = app->get_parent();
    return {exit_usage, "", app->help(parent == nullptr ? "" : path_of(parent))};
  }
  std::string message = trouble.what();
  std::replace(message.begin(), message.end(), '\n', ' ');
  return usage(message, app);
}

/// What the rules of single flags cannot say; empty when all is well.
std::string complete(Parser& parser, CLI::App* app, Command& command) {
  if (auto* submit = std::get_if<SubmitJobs>(&command)) {
    if (app->get_option("--key")->count() > 0) submit->key = parser.key;
    if (app->get_option("--priority")->count() > 0) submit->priority = parser.priority;
  }
  const Global& global = parser.global;
  if (std::holds_alternative<RunDev>(command) &&
      !(global.server.empty() && global.tenant.empty() && parser.output_format == "table")) {
    return "dev runs its own daemon for the default tenant: omit --server, --tenant and --output";
  }
  if (std::string trouble = job_source_trouble(command); !trouble.empty()) return trouble;
  if (const auto* ask = std::get_if<Ask>(&command)) return trouble_in(ask->asked);
  if (std::holds_alternative<EraseData>(command) &&
      app->count("--tag") + app->count("--correlation") == 0 &&
      (app->count("--all") == 0 || global.tenant.empty())) {
    return "say what to erase: --tag NAME=VALUE, --correlation TEXT, or --tenant NAME --all";
  }
  const auto* backup = std::get_if<WriteBackup>(&command);
  if (backup != nullptr && backup->repeats() && backup->keep == 0) {
    return "--every needs --keep N and a folder, or --once";
  }
  const auto* drain = std::get_if<DrainHost>(&command);
  if (drain != nullptr && !drain->self && drain->asked.text("host").empty()) {
    return "HOST is required, or --self";
  }
  const auto* test = std::get_if<TestJob>(&command);
  if (test != nullptr && test->yes && !test->real) {
    return "--yes requires --real";
  }
  if (test != nullptr && test->file == "-" && test->outputs == "-") {
    return "stdin (-) can be the job or --outputs, not both: give one of them as a file";
  }
  auto* act = std::get_if<ActOnJob>(&command);
  return act == nullptr ? std::string() : complete(*act);
}

/// A value that is there and empty, as an unset variable of a shell leaves it, is never "not
/// given".
std::string empty_value(const CLI::App* app) {
  for (; app != nullptr; app = app->get_parent()) {
    for (const CLI::Option* option : app->get_options()) {
      const auto& given = option->results();
      if (std::find(given.begin(), given.end(), std::string{}) == given.end()) continue;
      return option->get_name(option->get_positional()) + " is empty: give a value" +
             (option->get_required() ? "" : ", or omit it");
    }
  }
  return {};
}

}  // namespace

std::variant<Invocation, Finished> parse_command_line(int argc, char** argv) {
  Parser parser({argv, static_cast<std::size_t>(argc)});
  try {
    parser.root.parse(argc, argv);
  } catch (const CLI::CallForHelp&) {
    return Finished{0, parser.root.help(), ""};
  } catch (const CLI::CallForVersion& version) {
    return Finished{0, std::string(version.what()) + "\n", ""};
  } catch (const CLI::ParseError& trouble) {
    return explain(parser, trouble);
  }
  CLI::App* app = deepest(&parser.root);
  Command command = parser.commands.at(app);
  std::string trouble = empty_value(app);
  if (trouble.empty()) trouble = complete(parser, app, command);
  if (!trouble.empty()) return usage(trouble, app);
  parser.global.json = parser.output_format == "json";
  return Invocation{std::move(parser.global), std::move(command)};
}

std::string ActOnJob::verb() const {
  const std::string& name = asked.operation->command.name;
  return name.substr(name.rfind(' ') + 1);
}

CommandTree command_tree() {
  const Parser parser;
  return tree_of(&parser.root);
}

}  // namespace stepd::stepctl
