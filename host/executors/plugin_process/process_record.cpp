#include "host/executors/plugin_process/process_record.hpp"

#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <fstream>
#include <string>
#include <system_error>
#include <thread>

#include "base/system/process_identity.hpp"

namespace stepd::contained {
namespace {

namespace fs = std::filesystem;

constexpr std::chrono::milliseconds ends_within{5000};
constexpr std::chrono::milliseconds until_next_look{5};

void end(const OneProcess& process) {
  const auto deadline = std::chrono::steady_clock::now() + ends_within;
  while (true) {
    const auto left = kill_with_offspring(process);
    if (left.empty()) {
      // A host that has begun anew in the same process is the parent still.
      static_cast<void>(::waitpid(process.number, nullptr, WNOHANG));
      return;
    }
    if (std::chrono::steady_clock::now() > deadline) {
      throw std::system_error(EBUSY, std::generic_category(),
                              "process " + std::to_string(left.front()) +
                                  ", which a plugin of the stepd before has left, does not end");
    }
    std::this_thread::sleep_for(until_next_look);
  }
}

/// Room for the id of a boot, or for the numbers of a process.
constexpr std::size_t line_bytes = 64;
constexpr std::size_t lines_at_first = 63;  // with the first line, what a disk gives at least

std::string line_of(std::string text) {
  text.resize(line_bytes - 1, ' ');
  return text + '\n';
}

std::string without_blanks(const std::string& line) { return line.substr(0, line.find(' ')); }

}  // namespace

void end_recorded_processes(const fs::path& file) {
  std::ifstream before(file);
  std::string boot;
  if (!std::getline(before, boot) || without_blanks(boot) != plugin::boot_id()) return;
  std::vector<OneProcess> processes;
  for (OneProcess process; before >> process.number >> process.began;) {
    if (process.number > 0) processes.push_back(process);  // A damaged line must not match all.
  }
  // One that takes long to end must not leave the others running.
  for (const OneProcess& process : processes) static_cast<void>(kill_with_offspring(process));
  for (const OneProcess& process : processes) end(process);
}

ProcessRecord::ProcessRecord(const fs::path& file)
    : name_(file.string()),
      file_(::open(file.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600)),
      lines_(lines_at_first) {
  if (!file_.is_open()) {
    throw std::system_error(errno, std::generic_category(), "cannot open " + name_);
  }
  end_recorded_processes(file);
  std::string whole = line_of(plugin::boot_id());
  while (whole.size() < (1 + lines_at_first) * line_bytes) whole += line_of({});
  require_written(0, whole);
  // What is longer has been ended as well.
  [[maybe_unused]] const int cut = ::ftruncate(file_.number(), static_cast<off_t>(whole.size()));
}

void ProcessRecord::add(const OneProcess& process) {
  const std::scoped_lock lock(mutex_);
  auto line = std::ranges::find(lines_, 0, &OneProcess::number);
  if (line == lines_.end()) line = lines_.emplace(line);
  const auto place = static_cast<std::size_t>(line - lines_.begin());
  require_written(1 + place,
                  line_of(std::to_string(process.number) + " " + std::to_string(process.began)));
  *line = process;
}

void ProcessRecord::remove(const OneProcess& process) {
  const std::scoped_lock lock(mutex_);
  const auto line = std::ranges::find(lines_, process);
  if (line == lines_.end()) return;
  // One that stays in the file does no harm: its number tells it apart.
  static_cast<void>(write(1 + static_cast<std::size_t>(line - lines_.begin()), line_of({})));
  *line = {};
}

void ProcessRecord::require_written(std::size_t line, const std::string& text) const {
  if (write(line, text)) return;
  throw std::system_error(errno, std::generic_category(), "cannot write " + name_);
}

/// A kill leaves a line whole or as it was, for none lies in two pages; a power cut leaves no
/// process to end.
bool ProcessRecord::write(std::size_t line, const std::string& text) const {
  const auto at = static_cast<off_t>(line * line_bytes);
  const ssize_t written = ::pwrite(file_.number(), text.data(), text.size(), at);
  if (written >= 0 && static_cast<std::size_t>(written) < text.size()) errno = ENOSPC;
  return written == static_cast<ssize_t>(text.size());
}

}  // namespace stepd::contained
