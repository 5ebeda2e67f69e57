#include <sys/mman.h>

#include <fstream>

#include "tools/stepctl/client/job_fields.hpp"
#include "tools/stepctl/commands/workshop.hpp"
#include "tools/stepctl/terminal/problem.hpp"

namespace stepd::stepctl {
namespace {

/// Returns why the daemon's own plugin file cannot be used, or an empty text.
std::string why_plugin_is_needed(const Session& session, const api::FailedCall& call) {
  if (!call.plugin) {
    return "no loaded plugin offers " + call.type +
           ", and a call of a worker or step server cannot be repeated here";
  }
  // A server on another machine must not choose the code that runs on this one.
  const std::string file = or_empty(call.plugin->file);
  if (session.client.address().kind != Address::Kind::unix_socket || file.empty()) {
    return "the daemon's plugin file is used only over its Unix socket";
  }
  return std::ifstream(file) ? "" : "the plugin " + file + " cannot be read";
}

/// Returns the path of a file that outlasts `exec`. Job data is kept off the disk and out of `ps`.
std::string inherited_file(std::string_view text) {
  std::string path = "/proc/self/fd/" + std::to_string(::memfd_create("recorded call", 0));
  std::ofstream file(path);
  if (!(file << text).flush()) throw std::runtime_error("no memory is left for the recorded call");
  return path;
}

}  // namespace

ExitCode run(const Session& session, const DebugJob& command) {
  const Answer answer = send(session.client, command.asked);
  const auto call = response_in<api::FailedCall>(answer);
  if (!call) return refuse(session, answer);
  Output& output = session.output;
  RunStep step = command.step;
  if (step.file.empty()) {
    if (const std::string why = why_plugin_is_needed(session, *call); !why.empty()) {
      output.say(error_line(why + "; name a plugin's file with --plugin FILE", output.err()));
      return ExitCode::usage;
    }
    const api::FailedCallPlugin plugin = or_empty(call->plugin);
    step.file = or_empty(plugin.file);
    if (!plugin.same_build) {
      output.note("warning: the plugin has been replaced since that call; this is the new build\n");
    }
  }
  if (or_empty(call->succeeded_since)) {
    output.note(
        printable("warning: " + call->phase + " of step " + call->step + " has since succeeded") +
        "; this repeats an earlier, failed call\n");
  }
  step.type = call->type;
  step.phases = {call->phase};
  step.debug = !command.without_debugger;
  step.recorded = "@" + inherited_file(call->input.view());
  output.note(printable("repeating " + step.phases.front() + " of step " + call->step + " in job " +
                        call->job + " (attempt " + std::to_string(call->attempt) + ", " +
                        call->outcome + ") with " + step.file) +
              "\nits side effects are real, and the job does not record them" +
              (step.debug ? "; `kill` in gdb prevents the call, `quit` does not\n" : "\n"));
  return do_here(step, session.json, output);
}

}  // namespace stepd::stepctl
