#include "host/executors/diagnostics/symbolizer.hpp"

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <iomanip>
#include <iostream>
#include <map>
#include <memory>
#include <mutex>
#include <sstream>
#include <system_error>

#include "base/system/spawn.hpp"
#include "host/executors/diagnostics/debug_info.hpp"

namespace stepd::diagnostics {
namespace {

using contained::StackFrame;
using contained::StackTrace;

constexpr unsigned symbolizer_seconds_max = 10;
constexpr std::size_t frames_printed_max = 256;
constexpr std::size_t name_bytes_max = 400;
constexpr std::size_t traces_remembered_max = 32;

/// Returns nothing if the child fails. Throws std::system_error if there can be no child.
std::string symbolizer_output(const StackTrace& trace) {
  plugin::Pipe pipe = plugin::open_pipe();
  plugin::SpawnPlan plan{.command = {"/proc/self/exe", std::string(symbolizer_flag)},
                         .descriptors = {pipe.writer.number()}};
  for (const StackFrame& frame : trace) {
    plan.command.push_back(frame.binary);
    plan.command.push_back(std::to_string(frame.address));
  }
  const pid_t child = plugin::spawn(plan);
  pipe.writer.close();
  ::fcntl(pipe.reader.number(), F_SETFL, 0);  // The child bounds its own time and output.
  std::string output;
  std::array<char, 4096> block{};
  while (true) {
    const ssize_t length = ::read(pipe.reader.number(), block.data(), block.size());
    if (length < 0 && errno == EINTR) continue;
    if (length <= 0) break;
    output.append(block.data(), static_cast<std::size_t>(length));
  }
  int status = 0;
  while (::waitpid(child, &status, 0) < 0 && errno == EINTR) {
  }
  return status == 0 ? output : std::string();
}

class Symbolizer final {
 public:
  [[nodiscard]] StackTrace resolve(const StackTrace& trace) try {
    const std::scoped_lock lock(mutex_);
    if (const auto known = known_.find(trace); known != known_.end()) return known->second;
    std::istringstream output(symbolizer_output(trace));
    StackTrace resolved;
    StackFrame frame;
    while (output >> std::quoted(frame.binary) >> frame.address >> std::quoted(frame.function) >>
           std::quoted(frame.source) >> std::quoted(frame.build_id)) {
      resolved.push_back(frame);
    }
    if (known_.size() == traces_remembered_max) known_.clear();
    return known_[trace] = resolved.empty() ? trace : resolved;
  } catch (const std::system_error&) {
    return trace;  // The crash is still reported, with addresses.
  }

 private:
  std::mutex mutex_;  // It guards `known_`, and lets only one child take memory at a time.
  std::map<StackTrace, StackTrace> known_;
};

}  // namespace

std::function<StackTrace(const StackTrace&)> make_symbolizer() {
  // The copies of the function own it.
  return [symbolizer = std::make_shared<Symbolizer>()](const StackTrace& trace) {
    return symbolizer->resolve(trace);
  };
}

int symbolizer_main(std::span<char* const> arguments) {
  ::prctl(PR_SET_PDEATHSIG, SIGKILL);
  ::alarm(symbolizer_seconds_max);
  const rlimit no_core{0, 0};
  ::setrlimit(RLIMIT_CORE, &no_core);
  ::unsetenv("DEBUGINFOD_URLS");  // NOLINT(concurrency-mt-unsafe)
  StackTrace trace;
  for (; arguments.size() >= 2; arguments = arguments.subspan(2)) {
    trace.push_back({arguments[0], std::strtoull(arguments[1], nullptr, 10)});
  }
  trace = resolve_frames(trace);
  if (trace.size() > frames_printed_max) trace.resize(frames_printed_max);
  for (const StackFrame& frame : trace) {
    std::cout << std::quoted(frame.binary) << ' ' << frame.address;
    for (const std::string* name : {&frame.function, &frame.source, &frame.build_id}) {
      std::cout << ' ' << std::quoted(name->substr(0, name_bytes_max));
    }
    std::cout << '\n';
  }
  return std::cout.flush() ? 0 : 1;
}

}  // namespace stepd::diagnostics
