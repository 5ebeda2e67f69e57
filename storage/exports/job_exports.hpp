#pragma once

#include <filesystem>
#include <string>

namespace stepd::exports {

/// The files that one job has written outside `job.files`, where other jobs can replace them (J24).
///
/// The records lie in the tenant's `stepd-jobs/exports`. They name a file by its inode and the time
/// of its last change, so a file that another program has changed belongs to no job.
///
///   writers/FILE        holds the id of the job
///   JOB/written/FILE    holds the file's name
///   JOB/replaced/NAME   is the job's file, once another job has replaced it
///
/// Names are relative to the tenant's folder. The functions throw
/// std::filesystem::filesystem_error. Any thread or process.
class JobExports final {
 public:
  JobExports(std::filesystem::path tenant_folder, std::string job);

  /// Renames `draft` to `name`. If another job has written the earlier file, that job keeps it.
  void publish(const std::filesystem::path& draft, const std::filesystem::path& name) const;
  /// Returns where the job's file lies if another job has replaced it. `release` leaves a folder
  /// there.
  [[nodiscard]] std::filesystem::path replaced(const std::filesystem::path& name) const;

  [[nodiscard]] bool has_replaced() const;
  /// Frees the space of the replaced files.
  void release() const;
  /// Deletes the files that are still as the job has written them.
  void erase() const;
  /// Deletes the job's records and its replaced files.
  void forget() const;

 private:
  void keep_for_writer(const std::filesystem::path& name) const;

  std::filesystem::path tenant_folder_;
  std::filesystem::path records_;
  std::string job_;
};

}  // namespace stepd::exports
