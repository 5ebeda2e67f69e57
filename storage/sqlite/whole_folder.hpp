#pragma once

#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "model/time.hpp"
#include "storage/sqlite/disk/commit_count.hpp"
#include "storage/sqlite/disk/file_space.hpp"

/// What is done with a state folder as a whole. Those that read it do so on connections of their
/// own, beside a host that runs. Any thread; failures are StoreErrors.
namespace stepd::storage {

/// Asked again and again during long work, which fails once it says no.
using GoesOn = std::function<bool()>;

/// By their names in the state folder.
using OpenFiles = std::map<std::string, std::ifstream>;

/// Copies the jobs as of one moment into `place`, an empty folder, page by page: the log grows for
/// as long as that takes. The builds of plugins that they may need are opened.
[[nodiscard]] OpenFiles copy_jobs(const std::filesystem::path& folder,
                                  const std::filesystem::path& place, const GoesOn& goes_on);

/// Makes one SQLite file of that copy, and names it: the jobs, and in a table the audit and the
/// builds (X37). It is not synced. `goes_on` may take its time.
[[nodiscard]] std::filesystem::path pack_backup(const std::filesystem::path& folder,
                                                const std::filesystem::path& place, OpenFiles files,
                                                const GoesOn& goes_on);

/// Makes a state folder of one that holds nothing but a backup under the name of the jobs' file. It
/// counts as a copy, and its fencing tokens are above those that the original has reached (X38).
void unpack_backup(const std::filesystem::path& folder);

struct FileFacts {
  std::int64_t schema_version = 0;
  bool has_newest_schema = false;  // The next two are known only for the newest schema.
  bool is_copy = false;            // No stepd has taken this file over yet (D7).
  bool is_from_backup = false;     // This copy was made by `unpack_backup`.
};
/// Describes the jobs' file without changing it.
[[nodiscard]] FileFacts file_facts(const std::filesystem::path& folder);

/// Returns what is wrong with the file of the tokens and the audit log. A folder may have none.
[[nodiscard]] std::vector<std::string> examine_access_file(const std::filesystem::path& folder);

/// Returns the jobs' file to an earlier version of the schema. The caller holds the folder's lock.
void revert_schema(const std::filesystem::path& folder, int version);

struct Examined {
  std::vector<std::string> damage{};
  std::optional<engine::TimePoint> newest_job{};
  std::optional<sqlite::FileSpace> space{};
  sqlite::MissingCommits missing{};
};
/// Reads every page of the jobs' file. A deep examination also compares the indexes with their
/// tables.
[[nodiscard]] Examined examine_jobs(const std::filesystem::path& folder, const GoesOn& goes_on,
                                    bool is_deep = false);

}  // namespace stepd::storage
