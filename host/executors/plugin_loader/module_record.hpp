#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "host/executors/plugin_loader/module_folder.hpp"
#include "model/time.hpp"

namespace stepd::plugin {

/// What is remembered of a build that has run, beside its copy: `<sha-256>.json`.
struct ModuleRecord {
  Module module;
  std::string id;  // the plugin's
  std::string version;
  std::filesystem::path file;                      // where it lay when it was loaded
  std::optional<engine::TimePoint> replaced_at;    // absent: it takes new jobs
  std::string signed_by;                           // the file of the key; empty: by none
  std::string taken_back;                          // why it is not loaded again; empty: it is
  std::vector<std::string> step_types{};           // that it offers
  std::vector<std::string> succeeded{};            // of these: their last executing call ended well
  std::vector<std::string> on_trial{};             // of these: see StepConduct
  std::optional<engine::TimePoint> trial_since{};  // stepd 1.0 did not record it.

  /// New jobs went to it when the process that has written this ended.
  [[nodiscard]] bool took_jobs() const { return !replaced_at && taken_back.empty(); }
};

/// It is whole on disk when this returns, or as it was. Throws std::system_error.
void write_record(const ModuleRecord& record);

/// The file it is written to.
[[nodiscard]] std::filesystem::path record_file_of(std::filesystem::path module);

/// Of all builds in the folder of modules whose copy and record are there and can be read. Throws
/// std::filesystem::filesystem_error when the folder cannot be.
[[nodiscard]] std::vector<ModuleRecord> records_in(const ModuleFolder& folder);

}  // namespace stepd::plugin
