#pragma once

#include <filesystem>
#include <mutex>
#include <string>
#include <vector>

#include "base/system/file_descriptor.hpp"
#include "host/executors/plugin_process/offspring.hpp"

namespace stepd::contained {

/// Kills the processes in the file of a ProcessRecord, with all that they have started. Throws
/// std::system_error if one does not end.
void end_recorded_processes(const std::filesystem::path& file);

/// The processes of plugins that this host has started, kept in a file, so that the host after this
/// one can end what this one could not: nothing of an old call runs beside a new one (A8). It is
/// written in place, each process on a line of its own, which takes no room that it has not had
/// before: plugins start on a full disk as well. Any thread.
class ProcessRecord final {
 public:
  /// Ends what is left of the processes that stand in the file, with all that they have started.
  /// Throws std::system_error when one does not end, or the file cannot be written.
  explicit ProcessRecord(const std::filesystem::path& file);

  /// Before any of a plugin's code runs in it. Throws std::system_error.
  void add(const OneProcess& process);
  /// It has ended, and what it has started with it.
  void remove(const OneProcess& process);

 private:
  [[nodiscard]] bool write(std::size_t line, const std::string& text) const;
  void require_written(std::size_t line, const std::string& text) const;

  const std::string name_;
  plugin::FileDescriptor file_;
  std::mutex mutex_;               // guards lines_
  std::vector<OneProcess> lines_;  // number 0: nobody
};

}  // namespace stepd::contained
