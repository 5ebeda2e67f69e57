#include "host/executors/plugin_process/crash/stack_trace.hpp"

#include <algorithm>
#include <initializer_list>
#include <sstream>
#include <string_view>

#include "base/encoding/utf8.hpp"

namespace stepd::contained {
namespace {

std::string binary_name(const StackFrame& frame) {
  if (frame.is_plugin) return "plugin";
  return frame.binary.empty() ? "stepd" : frame.binary.substr(frame.binary.rfind('/') + 1);
}

bool is_in_any(const StackFrame& frame, std::initializer_list<std::string_view> libraries) {
  const std::string name = binary_name(frame);
  return std::ranges::any_of(libraries, [&name](auto start) { return name.starts_with(start); });
}

/// The headers of the SDK and of the system are compiled into the plugin.
bool is_by_author(const StackFrame& frame) {
  const auto is_in = [&frame](const char* folder) {
    return frame.source.find(folder) != std::string::npos;
  };
  return !is_of_runtime(frame) && !is_in("include/stepd/") && !is_in("/include/c++/") &&
         !is_in("/usr/include/");
}

std::string frame_line(const StackFrame& frame) {
  constexpr std::size_t part_bytes_max = 300;
  std::ostringstream line;
  line << text::readable(frame.function, part_bytes_max);
  if (!frame.function.empty()) line << " at ";
  if (frame.source.empty()) {
    line << text::readable(binary_name(frame), part_bytes_max) << "(+0x" << std::hex
         << frame.address << ")";
  } else {
    line << text::readable(frame.source, part_bytes_max);
  }
  return line.str();
}

/// Whoever has the debug information can resolve the remaining addresses with these lines.
void add_build_ids(std::vector<std::string>& lines, const StackTrace& trace) {
  constexpr std::size_t id_line_bytes_max = 300;
  for (const StackFrame& frame : trace) {
    if (!frame.source.empty() || is_of_runtime(frame) || frame.build_id.empty()) continue;
    const std::string line = text::readable(
        "[no debug information for " + binary_name(frame) + ", build id " + frame.build_id + "]",
        id_line_bytes_max);
    if (std::ranges::find(lines, line) == lines.end()) lines.push_back(line);
  }
}

}  // namespace

bool is_of_sanitizer(const StackFrame& frame) {
  return is_in_any(frame, {"libasan.", "libtsan.", "libubsan.", "libclang_rt."});
}

bool is_of_runtime(const StackFrame& frame) {
  return frame.binary.empty() || is_of_sanitizer(frame) ||
         is_in_any(frame, {"libc.so", "libstdc++.", "libgcc_s.", "ld-linux", "linux-vdso"});
}

std::vector<std::string> trace_lines(StackTrace trace) {
  if (std::ranges::any_of(trace, is_by_author)) {
    while (!is_by_author(trace.back())) trace.pop_back();
    // Of the runtime's frames, only those with a name, such as abort, tell the author something.
    std::erase_if(trace, [](const StackFrame& frame) {
      return is_of_sanitizer(frame) || (is_of_runtime(frame) && frame.function.empty());
    });
  }
  // A job's log keeps 8 KiB of a line.
  constexpr std::size_t trace_bytes_max = 6000;
  std::vector<std::string> lines;
  std::size_t bytes = 0;
  auto next = trace.begin();
  while (next != trace.end() && bytes < trace_bytes_max) {
    const std::string line = frame_line(*next);
    const auto other = std::find_if(
        next, trace.end(), [&line](const StackFrame& frame) { return frame_line(frame) != line; });
    const auto times = other - next;
    lines.push_back(times == 1 ? line : line + " [" + std::to_string(times) + " times]");
    bytes += lines.back().size();
    next = other;
  }
  if (next != trace.end()) lines.emplace_back("[more frames]");
  add_build_ids(lines, trace);
  return lines;
}

std::string crash_site(const StackTrace& trace) {
  auto site = std::ranges::find_if(trace, [](const StackFrame& frame) {
    return is_by_author(frame) && (frame.is_plugin || !frame.source.empty());
  });
  if (site == trace.end()) site = std::ranges::find_if_not(trace, is_of_runtime);
  return site == trace.end() ? std::string() : frame_line(*site);
}

}  // namespace stepd::contained
