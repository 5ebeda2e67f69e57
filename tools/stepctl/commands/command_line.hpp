#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "tools/stepctl/client/asked.hpp"
#include "tools/stepctl/client/span_text.hpp"
#include "tools/stepctl/commands/command_tree.hpp"

namespace stepd::stepctl {

/// Flags every command takes, before or after its name.
struct Global {
  std::string server;  // empty: not given; likewise below
  std::string token_file;
  std::string ca_file;
  std::string tenant;
  bool json = false;
  bool quiet = false;
};

/// An operation as it stands in the table, with nothing that is stepctl's own.
struct Ask {
  Asked asked;
  bool with_bodies = false;  // Only `job count` and `job history` have this flag.
};

[[nodiscard]] inline bool counts_jobs(const Asked& asked) {
  return asked.operation->id == "count_jobs" || asked.operation->id == "show_job_history";
}

/// --workflow and --args.
struct WorkflowChoice {
  std::string name{};  // empty: not given; likewise below
  std::string args{};  // a file, "-" for stdin, or a JSON object
};

struct ApplyFiles {
  Asked asked{operations::operation("apply_definitions")};
  std::vector<std::string> paths{};  // files, folders, or "-" for stdin
};

struct PlanJob {
  std::string file;  // "-": stdin
  bool dot = false;
  WorkflowChoice workflow{};
};

struct TestJob {
  std::string file;     // "-": stdin
  std::string path;     // empty: all
  std::string outputs;  // a file; empty: none
  bool all = false;
  bool real = false;
  bool yes = false;
  WorkflowChoice workflow{};
};

/// Whether to wait until a job has settled.
struct Waiting {
  bool wanted = false;
  std::optional<Span> at_most{};
};

/// --queue, --run-at and --delay.
struct StartChoice {
  std::string queue{};  // empty: not given; likewise below
  std::string run_at{};
  std::string delay{};
  std::string deadline{};
};

struct SubmitJobs {
  Asked asked{operations::operation("submit_job")};
  std::string file{};  // "-": stdin
  std::optional<std::string> key{};
  std::string idempotency{};
  std::optional<std::int64_t> priority{};
  Waiting wait{};
  WorkflowChoice workflow{};
  StartChoice start{};
  std::string step_type{};  // It is empty unless --step is given.
};
struct ListJobs {
  Asked asked{operations::operation("list_jobs")};
  bool all = false;
  bool with_bodies = false;
};
struct ExportJobs {
  Asked asked{operations::operation("export_jobs")};
};
struct ImportJobs {
  std::string file;  // "-": stdin
};
struct ShowJob {
  Asked asked{operations::operation("show_job")};
  bool journal = false;
  std::vector<std::string> from;  // iterations at which the pages of loops begin
  [[nodiscard]] std::string id() const { return asked.text("id"); }
};
struct ListChildren {
  Asked asked{operations::operation("list_children")};
  [[nodiscard]] std::string id() const { return asked.text("id"); }
};
struct ShowLogs {
  Asked asked{operations::operation("show_logs")};
  bool follow = false;
  bool json = false;
};
struct WatchJob {
  Asked asked{operations::operation("watch_job")};
  [[nodiscard]] std::string id() const { return asked.text("id"); }
};
/// An operator's verb, on one job or on all that are selected.
struct ActOnJob {
  Asked asked;
  Asked selection{operations::operation("list_jobs")};
  Waiting wait{};  // rerun, undo
  bool yes = false;
  bool even_if_rerun = false;
  bool dry_run = false;
  [[nodiscard]] bool resumes() const { return asked.text("failed") == "true"; }
  [[nodiscard]] std::string verb() const;  // "cancel"
  [[nodiscard]] bool is_on_many() const { return selection.says_something(); }
};
struct ShowPlugin {
  std::string id;
};
struct MakeKeys {
  std::string file;  // the private key; the public one lies beside it
};
struct SignPlugin {
  std::string file;
  std::string key;  // a file
};
struct LockPlugins {};
struct DeployPlugin {
  std::string file;
  bool replay = false;
  bool dry_run = false;
};
struct NewPlugin {
  std::string name;
  bool saga = false;
};
struct NewApplication {
  std::string name;
  std::string language = "python";
};
// Texts of what needs no daemon are JSON, @FILE or - for stdin.
struct RunStep {
  std::string file;
  std::string type;
  std::string args = "{}";
  std::string configuration = "{}";
  std::vector<std::string> phases;  // empty: execute
  std::string message;  // a type that the step type hears; empty: one that it begins with
  std::string state;    // of a message saga; empty: none
  bool debug = false;
  std::string recorded{};              // `job debug` names the file of the call to repeat.
  std::vector<std::string> secrets{};  // Each is NAME=FILE.
};
struct DebugJob {
  Asked asked{operations::operation("show_failed_call")};
  RunStep step{};
  bool without_debugger = false;
};
struct ValidatePlugin {
  std::string file;
  std::string configuration = "{}";
  std::vector<std::string> args;  // TYPE=JSON
  std::optional<std::uint32_t> seed;
  std::string reproduce;  // CHECK[:SEED]; empty: all checks
  bool no_calls = false;
};
struct BenchStep {
  std::string file;
  std::string type;
  std::string args = "{}";
  std::string configuration = "{}";
  std::uint64_t seconds = 3;
  std::optional<std::uint64_t> calls;  // in place of a time
};
/// What is done without a daemon, on this machine.
using WorkHere = std::variant<RunStep, ValidatePlugin, BenchStep>;
struct RunDev {
  std::string folder = ".";
  std::string state_dir{};  // If it is empty, the state is in `.stepd` of the folder.
  std::uint16_t port = 0;   // With 0, the dashboard gets a free port.
  std::vector<std::string> workers{};
  std::vector<std::string> plugins{};
};
struct WatchStepTypes {
  std::string sort = "rate";
  Span interval = std::chrono::seconds(2);
  bool once = false;
};
struct WriteBackup {
  std::string file;             // "-": stdout
  std::size_t keep = 0;         // Unless it is zero, `file` is a folder that keeps so many backups.
  std::optional<Span> every{};  // stepd expects backups at this interval; zero ends that.
  bool once = false;            // A timer repeats the command.

  [[nodiscard]] bool repeats() const { return every > Span{} && !once; }
};
struct EraseData {
  Asked asked{operations::operation("erase_data")};
  bool yes = false;
};
struct DrainHost {
  Asked asked{operations::operation("drain_host")};
  Waiting wait{};
  bool self = false;  // the host that answers, instead of a named one
};
struct DrainWorker {
  Asked asked{operations::operation("drain_worker")};
  Waiting wait{};
};
struct WaitForBuild {
  std::string file{};
  Span at_most = std::chrono::minutes(2);
};
struct WriteCompletion {
  std::string shell;
};
using Command =
    std::variant<Ask, ApplyFiles, SubmitJobs, PlanJob, TestJob, ListJobs, ExportJobs, ImportJobs,
                 ShowJob, WatchJob, ShowLogs, DebugJob, ListChildren, ActOnJob, WatchStepTypes,
                 ShowPlugin, MakeKeys, SignPlugin, LockPlugins, DeployPlugin, NewPlugin,
                 NewApplication, WorkHere, RunDev, WriteBackup, EraseData, DrainHost, DrainWorker,
                 WaitForBuild, WriteCompletion>;

struct Invocation {
  Global global;
  Command command;
};

/// The command line was all there was to say: help, the version, or what is wrong with it.
struct Finished {
  int exit_code = 0;
  std::string out;
  std::string err;
};

[[nodiscard]] std::variant<Invocation, Finished> parse_command_line(int argc, char** argv);

/// All commands and flags as the parser knows them; what shells complete from.
[[nodiscard]] CommandTree command_tree();

}  // namespace stepd::stepctl
