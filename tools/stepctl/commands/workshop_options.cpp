#include "tools/stepctl/commands/workshop_options.hpp"

#include <CLI/CLI.hpp>

namespace stepd::stepctl {
namespace {

void add_file(CLI::App* app, std::string& file) {
  app->add_option("FILE", file, "The plugin's file, such as ./hello.so")->required()->type_name("");
}

void add_configuration(CLI::App* app, std::string& text) {
  app->add_option("--config", text,
                  "The plugin's configuration: a JSON object, @FILE or - (default: {})")
      ->type_name("JSON");
}

void add_step(CLI::App* app, std::string& type, std::string& args) {
  app->add_option("TYPE", type, "The step type, such as example.greet")->required()->type_name("");
  app->add_option("--args", args, "The arguments: a JSON object, @FILE or - (default: {})")
      ->type_name("JSON");
}

}  // namespace

CommandWords words_for(const NewPlugin&) {
  return {"new", "Create a plugin project with one step and one test",
          "  stepctl plugin new hello\n"
          "  stepctl plugin new shop --saga\n"};
}

CommandWords words_for(const NewApplication&) {
  return {"init", "Create a Python, Node.js or Go project with a saga and its unit tests",
          "  stepctl init shop\n"
          "  stepctl init shop --language node\n"
          "  stepctl init shop --language go\n"};
}

CommandWords words_for(const ValidatePlugin&) {
  return {"validate",
          "Validate a plugin file without a daemon. Calls each step many times with example "
          "arguments, with real side effects (see --no-calls)",
          "  stepctl plugin validate ./hello.so\n"
          "  stepctl plugin validate ./shop.so --no-calls\n"
          "  stepctl plugin validate ./shop.so --reproduce example.reserve/crash:42\n"};
}

CommandWords words_for(const RunStep&) {
  return {"run", "Call one step of a plugin file without a daemon; side effects are real",
          "  stepctl step run ./hello.so example.greet --args '{\"name\": \"Ada\"}'\n"
          "  stepctl step run ./shop.so example.reserve --args @order.json --phase execute "
          "--phase compensate\n"
          "  stepctl step run ./site.so site.registration --message site.mail_sent --state "
          "'{\"name\": \"Ada\"}'\n"
          "  stepctl step run ./hello.so example.greet --args - --debug < args.json\n"};
}

CommandWords words_for(const BenchStep&) {
  return {"bench",
          "Benchmark a step without a daemon, both in a separate process and in the host's "
          "process; side effects are real",
          "  stepctl step bench ./hello.so example.greet --args '{\"name\": \"Ada\"}'\n"
          "  stepctl step bench ./hello.so example.greet --args @args.json --calls 1000\n"};
}

CommandWords words_for(const RunDev&) {
  return {"dev",
          "Run a private daemon with the dashboard, and apply a folder's definitions when they "
          "change",
          "  stepctl dev\n"
          "  stepctl dev --worker 'python3 -m stepd worker shop:worker --reload'\n"
          "  stepctl dev --worker 'go run ./cmd/worker'\n"
          "  stepctl dev --plugin build/bank.so\n"
          "  stepctl dev workflows --port 7711\n"};
}

void add_options(CLI::App* app, RunDev& dev) {
  app->add_option("FOLDER", dev.folder, "The folder of the definitions (default: the current one)")
      ->type_name("");
  app->add_option("--worker", dev.workers, "A shell command that runs a worker; repeatable")
      ->type_name("COMMAND")
      ->allow_extra_args(false);
  app->add_option("--plugin", dev.plugins, "Load this plugin after each build; repeatable")
      ->type_name("FILE")
      ->allow_extra_args(false);
  app->add_option("--port", dev.port, "The dashboard's port on 127.0.0.1 (default: a free one)")
      ->type_name("N")
      ->check(CLI::Range(0, 65535));
  app->add_option("--state-dir", dev.state_dir, "The state folder (default: .stepd in FOLDER)")
      ->type_name("FOLDER");
}

void add_options(CLI::App* app, NewPlugin& plugin) {
  app->add_option("NAME", plugin.name,
                  "The name of the plugin and its folder, and the prefix of its step types")
      ->required()
      ->type_name("");
  app->add_flag("--saga", plugin.saga, "Generate a saga step, which has a compensation");
}

void add_options(CLI::App* app, NewApplication& application) {
  app->add_option("NAME", application.name,
                  "The name of the project's folder, and the prefix of its step types")
      ->required()
      ->type_name("");
  app->add_option("--language", application.language,
                  "python (default), node or go; for C++, see: stepctl plugin new")
      ->type_name("LANGUAGE")
      ->check(CLI::IsMember({"python", "node", "go"}));
}

void add_options(CLI::App* app, RunStep& run) {
  add_file(app, run.file);
  add_step(app, run.type, run.args);
  add_configuration(app, run.configuration);
  app->add_option("--phase", run.phases,
                  "The phase to call; repeat to call several in order (default: execute)")
      ->type_name("PHASE")
      ->allow_extra_args(false)
      ->check(CLI::IsMember({"execute", "probe", "compensate"}));
  app->add_option("--message", run.message,
                  "The message to pass to a message saga, with --args as its body: a type it "
                  "subscribes to, or timeout:NAME (default: a type that starts it)")
      ->type_name("TYPE");
  app->add_option("--state", run.state,
                  "The initial state of a message saga: a JSON object, @FILE or - (default: none)")
      ->type_name("JSON");
  app->add_flag("--debug", run.debug,
                "Attach gdb before the step is called, or wait for a debugger; no time limits");
}

void add_options(CLI::App* app, DebugJob& debug) {
  app->add_option("--plugin", debug.step.file, "The plugin's file (default: the local daemon's)")
      ->type_name("FILE");
  add_configuration(app, debug.step.configuration);
  app->add_option("--secret", debug.step.secrets, "A secret that the call names; repeatable")
      ->type_name("NAME=FILE")
      ->allow_extra_args(false);
  app->add_flag("--no-debugger", debug.without_debugger, "Make the call at once, without gdb");
}

void add_options(CLI::App* app, ValidatePlugin& validate) {
  add_file(app, validate.file);
  add_configuration(app, validate.configuration);
  app->add_option("--args", validate.args,
                  "Arguments for a step type, instead of an example; repeatable")
      ->type_name("TYPE=JSON")
      ->allow_extra_args(false);
  app->add_option("--seed", validate.seed, "The random seed (default: different each run)")
      ->type_name("N");
  app->add_option("--reproduce", validate.reproduce,
                  "Run only this check with this seed, as printed after a failure")
      ->type_name("CHECK[:SEED]");
  app->add_flag("--no-calls", validate.no_calls,
                "Call no steps; check only the file, its description and its startup");
}

void add_options(CLI::App* app, BenchStep& bench) {
  add_file(app, bench.file);
  add_step(app, bench.type, bench.args);
  add_configuration(app, bench.configuration);
  CLI::Option* seconds =
      app->add_option("--seconds", bench.seconds, "Duration of each of the two runs (default: 3)")
          ->type_name("N")
          ->check(CLI::Range(1, 3600));
  app->add_option("--calls", bench.calls, "Number of calls in each of the two runs")
      ->type_name("N")
      ->check(CLI::Range(1, 10'000'000))
      ->excludes(seconds);
}

}  // namespace stepd::stepctl
